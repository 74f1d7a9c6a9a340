/** Takes the points of one keyspace, and has a feed for each of its shards. A keyspace that fails does not delay the others. */

import { must } from "../../../server/base/assert.ts";
import type { ArchivePoint, FeedState, RecordedKeyspace, TimeSpan } from "../read/format.ts";
import { isoTime, recordedName, spansFrom, spansOf } from "../read/heads.ts";
import { GroupFeed, otherHistory } from "./group-feed.ts";
import { OtherCluster, type GroupSource, type GroupState } from "./ports.ts";
import type { Recording } from "./recording.ts";

/** A keyspace as the cluster has it now. */
export interface CurrentKeyspace extends Pick<RecordedKeyspace, "settings"> {
  readonly groups: readonly number[];
}

/** The newest states of all shards, each at some moment between the two times. */
interface Pass {
  readonly startMs: number;
  readonly endMs: number;
  readonly states: readonly GroupState[];
}

export class KeyspaceRecorder {
  settings: RecordedKeyspace["settings"];
  readonly groups: readonly number[];
  readonly #recording: Recording;
  readonly #sources: readonly GroupSource[];
  /** By shard. A shard has no feed until a pass has found its position. */
  readonly #feeds: (GroupFeed | undefined)[];
  #point: ArchivePoint | null;
  #earlier: TimeSpan[];
  #hasGap: boolean;
  #taking: Promise<void> | null = null;
  #hasEnded = false;

  /** `stored` is the state from which the keyspace continues. */
  constructor(
    recording: Recording,
    { settings, groups }: CurrentKeyspace,
    stored?: RecordedKeyspace,
  ) {
    const { cluster } = recording;
    this.settings = settings;
    this.groups = groups;
    this.#recording = recording;
    this.#point = stored?.point ?? null;
    this.#earlier = stored?.earlier ?? [];
    this.#hasGap = stored?.hasGap ?? true;
    this.#sources = groups.map((group, number) =>
      settings === null
        ? cluster
        : cluster.ofShard({ group, number, keyspace: settings.id, name: settings.name }),
    );
    this.#feeds = groups.map((group, shard) => {
      const state = stored?.feeds.find((each) => each.group === group);
      if (state === undefined) this.#beginGap(shard, "the archive cannot continue its log");
      return state && this.#feedOf(shard, state);
    });
  }

  /** The part of a head. It leaves out the times before `firstMs`. */
  recorded(firstMs: number): RecordedKeyspace {
    const feeds = this.#feeds.flatMap((feed) => feed?.state ?? []);
    const earlier = spansFrom(this.#earlier, firstMs);
    return { settings: this.settings, feeds, point: this.#point, hasGap: this.#hasGap, earlier };
  }

  /** A value that changes if a segment with the newest point would add more than time and housekeeping. */
  get content(): unknown {
    const shards = this.#point?.shards.map(({ base, revision, through }, at) => {
      const lastWrite = this.#feeds[at]?.lastWrite ?? 0;
      return [base.name, Math.min(revision, lastWrite), Math.min(through, lastWrite)];
    });
    return [this.settings, this.#hasGap, shards];
  }

  end(): void {
    this.#hasEnded = true;
    for (const feed of this.#feeds) feed?.end();
    this.#recording.troubles.forget(this.#subject);
  }

  get #subject(): string {
    return `archiving keyspace ${recordedName(this)}`;
  }

  /** Joins the attempt in progress, if there is one. Never rejects. */
  takePoint(): Promise<void> {
    const { troubles, fatal } = this.#recording;
    const failed = (error: unknown): void => {
      if (error instanceof OtherCluster) throw error;
      if (!this.#hasEnded) troubles.failed(this.#subject, error);
    };
    return (this.#taking ??= this.#take()
      .then(() => troubles.succeeded(this.#subject), failed)
      .catch(fatal)
      .finally(() => (this.#taking = null)));
  }

  async #take(): Promise<void> {
    // The bases come first, so that no base is newer than the point.
    const ready = this.#feeds.flatMap((feed) => {
      const base = feed?.currentBase();
      return feed && base ? [{ feed, base }] : [];
    });
    const first = await this.#firstPass();
    if (ready.length < this.groups.length) return;
    const isUnchanged = first.states.every(
      ({ revision }, at) => revision === this.#point?.shards[at]?.through,
    );
    // Revisions that have not moved since the last point were all the newest ones at one instant.
    const isCut = ready.length === 1 || isUnchanged;
    const middle = isCut ? first : await this.#pass();
    const last = isCut ? first : await this.#pass();
    const stateIn = ({ states }: Pass, at: number) => must(states[at], "a pass has each shard");
    const reached = await Promise.all(
      ready.map(({ feed }, at) => feed.reach(stateIn(last, at).revision)),
    );
    const isUsable = ready.every(
      ({ feed, base }, at) =>
        !feed.hasEnded && feed.state.base !== null && base.revision <= stateIn(first, at).revision,
    );
    if (reached.includes(false) || !isUsable) return;
    const shards = ready.map(({ feed, base }, at) => {
      const { revision, isLeader: isOfLeader, state } = stateIn(middle, at);
      const [from, through] = [stateIn(first, at).revision, stateIn(last, at).revision];
      return {
        group: feed.state.group,
        base,
        revision,
        hashes: state.hashes,
        from,
        through,
        logMs: state.logMs,
        isOfLeader,
      };
    });
    this.#keep(middle, shards);
  }

  #keep({ startMs, endMs }: Pass, shards: ArchivePoint["shards"]): void {
    const { log, seal, sequence } = this.#recording;
    const isFirst = this.#hasGap;
    if (isFirst) {
      this.#earlier = spansOf({ earlier: this.#earlier, point: this.#point });
      log.info(`keyspace ${recordedName(this)} is recorded from ${isoTime(endMs)} on`);
    }
    const sinceMs = isFirst ? endMs : (this.#point?.sinceMs ?? endMs);
    this.#point = { startMs, endMs, sinceMs, sequence: sequence(), shards };
    this.#hasGap = false;
    // A segment keeps only its last points, and the times of a span begin with this one.
    if (isFirst) seal();
  }

  async #pass(): Promise<Pass> {
    const { clock, clusterState } = this.#recording;
    const askedMs = clock.wallMs;
    const states = await Promise.all(
      this.#sources.map((source) => (source.group === 0 ? clusterState() : source.state())),
    );
    // The clock may have been set back meanwhile.
    return { startMs: Math.min(askedMs, clock.wallMs), endMs: clock.stampMs, states };
  }

  /** Also starts the missing feeds, and notices a cluster whose directories were replaced by older copies. */
  async #firstPass(): Promise<Pass> {
    const known = this.#feeds.map((feed) => feed?.state.through ?? 0);
    const pass = await this.#pass();
    if (this.#hasEnded) return pass;
    for (const [shard, { revision, state }] of pass.states.entries()) {
      const last = this.#hasGap ? undefined : this.#point?.shards[shard];
      if (revision < (known[shard] ?? 0))
        this.#break(shard, `the cluster is back at revision ${revision}`);
      else if (revision === last?.revision && state.hashes !== last.hashes)
        this.#break(shard, otherHistory);
      const group = must(this.groups[shard], "each shard has a group");
      this.#feeds[shard] ??= this.#feedOf(shard, {
        group,
        through: revision,
        term: state.term,
        base: null,
        logBytes: 0,
      });
    }
    return pass;
  }

  #feedOf(shard: number, state: FeedState): GroupFeed {
    return new GroupFeed(state, {
      recording: this.#recording,
      source: must(this.#sources[shard], "each shard has a source"),
      label: this.#labelOf(shard),
      broken: (detail) => this.#break(shard, detail),
    });
  }

  #break(shard: number, detail: string): void {
    this.#feeds[shard]?.end();
    this.#feeds[shard] = undefined;
    this.#beginGap(shard, detail);
    // The entries of the next feed may repeat indexes, so they must be in later segments.
    this.#recording.seal();
  }

  #beginGap(shard: number, detail: string): void {
    if (!this.#hasGap && this.#point !== null) {
      const gap = `${this.#labelOf(shard)} has a gap after ${isoTime(this.#point.endMs)}`;
      this.#recording.log.warn(`${gap}, so a new base begins: ${detail}`);
    }
    this.#hasGap = true;
  }

  #labelOf(shard: number): string {
    return `keyspace ${recordedName(this)}${this.groups.length > 1 ? `, shard ${shard}` : ""}`;
  }
}
