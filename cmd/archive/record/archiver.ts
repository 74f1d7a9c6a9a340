/**
 * The process of `kv archive run`. It applies no entry, so its memory does not depend on the data.
 *
 * Feeds add the entries of all groups to the open segment (`group-feed.ts`). A *turn* has these steps:
 *
 *   1. Each keyspace takes a point, and waits for its entries (`keyspace-recorder.ts`). A slow one joins a later turn.
 *   2. The recorders follow the keyspaces that the cluster has now.
 *   3. If a point has new writes, or a minute has passed, the segment is sealed, and waits for the store (`spool.ts`).
 *
 * Beside the turns, bases are made (`base-maker.ts`), old objects are deleted (`retention.ts`), lost ones are noticed, and the cluster is told the
 * lag (`lag-report.ts`). The archiver keeps no state of its own: a new process continues from the newest head in the store.
 */

import { join } from "node:path";
import { pause } from "../../../client/values/time.ts";
import { StartError } from "../../../node/process/exit.ts";
import type { Log } from "../../../node/process/log.ts";
import { archiveReportMs, type SourceState } from "../../../server/store/archive.ts";
import { counted } from "../../../server/store/format/counted.ts";
import type { Archive } from "../read/archive.ts";
import {
  encodeEntryRun,
  encodeSegment,
  type EntryRun,
  type RecordedKeyspace,
  type SegmentHead,
} from "../read/format.ts";
import {
  basesOf,
  isoTime,
  oldestNeededBy,
  recordedId,
  recordedName,
  spansFrom,
  spansOf,
} from "../read/heads.ts";
import { BaseMaker } from "./base-maker.ts";
import { GroupSource } from "./group-source.ts";
import { KeyspaceRecorder } from "./keyspace-recorder.ts";
import { LagReport } from "./lag-report.ts";
import type { Recording } from "./recording.ts";
import { firstToKeep, removeBefore } from "./retention.ts";
import { Spool } from "./spool.ts";
import { Troubles } from "./troubles.ts";

const turnMs = 750;
/** A little more than a minute, so that with its rare bases an idle archive gets at most one object a minute. */
const idleMs = 61_000;
const segmentBytes = 2 << 20;
const retentionMsMax = 600_000;
/** A stop waits this long for the last points, and then twice as long for the store. */
const stopMs = 3_000;

export interface ArchiverOptions extends Pick<Recording, "keepMs" | "baseEveryMs"> {
  /** Whether all bases are replaced at the start. */
  readonly makesNewBases: boolean;
  readonly archive: Archive;
  readonly endpoints: readonly string[];
  readonly spoolBytes: number;
  /** An empty temporary directory. */
  readonly directory: string;
  readonly log: Log;
  /** The head before the first segment of this process. */
  readonly start: SegmentHead;
  readonly keyspaces: SourceState["keyspaces"];
}

export class Archiver {
  readonly #options: ArchiverOptions;
  readonly #recording: Recording;
  readonly #spool: Spool;
  readonly #report: LagReport;
  readonly #ended = new AbortController();
  #failure: { readonly error: unknown } | null = null;
  /** The first one has `default`. */
  #recorders: KeyspaceRecorder[] = [];
  #deleted: SegmentHead["deleted"];
  #first: SegmentHead["first"];
  #open: { readonly sequence: number; readonly runs: Uint8Array[]; bytes: number };
  #sealed = { content: "", atMs: -Infinity };
  /** The last segment that this process has stored, or 0. The store has all writes before `coveredMs`. */
  #stored: { readonly sequence: number; readonly coveredMs: number };
  #nowMs: number;
  #basesSinceMs: number;

  constructor(options: ArchiverOptions) {
    const { archive, directory, endpoints, log, start } = options;
    const [{ store }, { clusterId }] = [archive, start];
    this.#options = options;
    this.#deleted = start.deleted;
    this.#first = start.first;
    this.#nowMs = start.timeMs;
    this.#basesSinceMs = options.makesNewBases ? Date.now() : 0;
    this.#open = { sequence: start.sequence + 1, runs: [], bytes: 0 };
    const shared = {
      log,
      troubles: new Troubles(log),
      nowMs: () => (this.#nowMs = Math.max(this.#nowMs, Date.now())),
      sequence: () => this.#open.sequence,
      fatal: (error: unknown) => this.#fail(error),
    };
    this.#spool = new Spool({
      ...shared,
      store,
      directory,
      bytesMax: options.spoolBytes,
      stored: (segment) => (this.#stored = segment),
    });
    this.#report = new LagReport(endpoints, { clusterId, location: store.location });
    this.#recording = {
      ...options,
      ...shared,
      basesSinceMs: () => this.#basesSinceMs,
      cluster: GroupSource.ofCluster(endpoints, clusterId),
      bases: new BaseMaker({ ...shared, store, clusterId, path: join(directory, "base.sqlite") }),
      add: (run) => this.#add(run),
      seal: () => this.#seal(),
      isFull: () => this.#spool.isFull,
    };
    this.#follow(options.keyspaces, start.keyspaces);
    this.#stored = { sequence: 0, coveredMs: this.#coveredMs };
  }

  stop(): void {
    this.#ended.abort();
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.stop();
  }

  /** Resolves after `stop`, when the store has everything. Otherwise rejects. */
  async run(): Promise<void> {
    const { signal } = this.#ended;
    const retentionMs = Math.max(turnMs, Math.min(retentionMsMax, this.#options.keepMs / 4));
    await this.#turn();
    this.#repeat("the report to the cluster", archiveReportMs, () => this.#sendReport());
    this.#repeat("deleting old objects", retentionMs, () => this.#removeOld());
    this.#repeat("looking for lost objects", retentionMs, () => this.#replaceLost());
    while (!signal.aborted) await Promise.all([this.#turn(), pause(turnMs, signal)]);
    // A point in progress may have begun before the last writes.
    if (this.#failure === null)
      await within(
        stopMs,
        this.#takePoints().then(() => this.#takePoints()),
      );
    this.#seal();
    for (const recorder of this.#recorders) recorder.end();
    await within(2 * stopMs, this.#spool.drained);
    if (this.#failure !== null) throw this.#failure.error;
    const reached =
      this.#lastStored === 0
        ? "nothing is stored yet"
        : `the archive reaches ${isoTime(this.#stored.coveredMs)}`;
    if (!this.#spool.isEmpty)
      throw new StartError(
        `the store lacks the last writes: ${reached}; start the archiver again soon`,
      );
    const isWhole = this.#recorded.every(({ point }) => point !== null);
    this.#options.log.info(`stopped; ${isWhole ? reached : "some keyspaces have no base yet"}`);
  }

  #repeat(subject: string, pauseMs: number, work: () => Promise<void>): void {
    const { signal } = this.#ended;
    const repeat = async (): Promise<void> => {
      while (!signal.aborted) {
        await this.#recording.troubles.retry(subject, signal, work);
        await pause(pauseMs, signal);
      }
    };
    repeat().catch(this.#recording.fatal);
  }

  // ------------------------------------------------------------------ turns

  async #turn(): Promise<void> {
    await within(turnMs, this.#takePoints());
    const keyspaces = this.#recorders[0]?.newest?.state.keyspaces;
    if (keyspaces !== undefined) this.#follow(keyspaces, this.#recorded);
    const isIdle = this.#content === this.#sealed.content;
    if (isIdle && this.#spool.isEmpty)
      this.#stored = { ...this.#stored, coveredMs: this.#coveredMs };
    if (!this.#spool.isFull && (!isIdle || performance.now() - this.#sealed.atMs >= idleMs))
      this.#seal();
  }

  #takePoints(): Promise<unknown> {
    return Promise.all(this.#recorders.map((recorder) => recorder.takePoint()));
  }

  /** A keyspace with a restored shard gets a new recorder, which continues from its part of `before`. */
  #follow(keyspaces: SourceState["keyspaces"], before: readonly RecordedKeyspace[]): void {
    const current = [{ settings: null, groups: [0] }, ...keyspaces];
    const gone = before.filter(
      (old) => !current.some((each) => recordedId(each) === recordedId(old)),
    );
    // The last point of a deleted keyspace may be in no segment yet.
    if (gone.length > 0 && this.#recorders.length > 0) this.#seal();
    for (const old of gone) {
      const [name, spans] = [recordedName(old), spansOf(old)];
      const last = spans.at(-1);
      const kept = last ? `has it up to ${isoTime(last.toMs)}` : "has no base of it";
      this.#options.log.info(`keyspace ${name} was deleted; the archive ${kept}`);
      this.#deleted = [...this.#deleted, { name, spans }];
    }
    const recorders = current.map((keyspace) => {
      const running = this.#recorders.find(
        ({ groups }) => groups.join() === keyspace.groups.join(),
      );
      if (running !== undefined) running.settings = keyspace.settings;
      const stored = before.find((old) => recordedId(old) === recordedId(keyspace));
      return running ?? new KeyspaceRecorder(this.#recording, keyspace, stored);
    });
    for (const old of this.#recorders) if (!recorders.includes(old)) old.end();
    this.#recorders = recorders;
  }

  get #recorded(): RecordedKeyspace[] {
    return this.#recorders.map((recorder) => recorder.recorded(this.#first.timeMs));
  }

  get #content(): string {
    return JSON.stringify(this.#recorders.map(({ content }) => content));
  }

  get #coveredMs(): number {
    return Math.min(...this.#recorders.map(({ coveredMs }) => coveredMs));
  }

  // ------------------------------------------------------------------ segments

  #add(run: EntryRun): void {
    const bytes = encodeEntryRun(run);
    this.#open.runs.push(bytes);
    this.#open.bytes += bytes.length;
    if (this.#open.bytes >= segmentBytes) this.#seal();
  }

  #seal(): void {
    const [{ sequence, runs }, first] = [this.#open, this.#first];
    const kept = this.#deleted.map(({ name, spans }) => ({
      name,
      spans: spansFrom(spans, first.timeMs),
    }));
    this.#deleted = kept.filter(({ spans }) => spans.length > 0);
    const { clusterId } = this.#options.start;
    const timeMs = this.#recording.nowMs();
    const head = {
      clusterId,
      sequence,
      timeMs,
      first,
      keyspaces: this.#recorded,
      deleted: this.#deleted,
    };
    this.#open = { sequence: sequence + 1, runs: [], bytes: 0 };
    this.#sealed = { content: this.#content, atMs: performance.now() };
    this.#spool.add({ sequence, coveredMs: this.#coveredMs }, encodeSegment(head, runs));
  }

  // ------------------------------------------------------------------ beside the turns

  /** The last segment in the store, or 0. */
  get #lastStored(): number {
    return this.#stored.sequence || this.#options.start.sequence;
  }

  async #removeOld(): Promise<void> {
    const { archive, keepMs } = this.#options;
    const { isStuck } = this.#spool;
    if ((isStuck ? this.#lastStored : this.#stored.sequence) === 0) return;
    const newest = await archive.head(this.#lastStored);
    const first = await firstToKeep(archive, newest, Date.now() - keepMs);
    if (first.sequence > this.#first.sequence) this.#first = first;
    // A full store takes no head that announces the deletion.
    await removeBefore(archive, (isStuck ? first : newest.first).sequence);
  }

  /** If the store has lost an object that the newest points need, no later time could be restored either. */
  async #replaceLost(): Promise<void> {
    const { archive, log } = this.#options;
    const head = { keyspaces: this.#recorded, sequence: this.#lastStored };
    const bases = basesOf(head);
    if (bases.length === 0 || bases.some(({ madeMs }) => madeMs < this.#basesSinceMs)) return;
    const first = Math.max(1, oldestNeededBy(head));
    const count = await archive.missingCount(bases, first, head.sequence);
    if (count === 0) return;
    this.#basesSinceMs = this.#recording.nowMs();
    log.warn(
      `the store has lost ${counted(count, "object", "objects")} of the newest state, so new bases begin; kv archive verify shows the times that are lost`,
    );
  }

  async #sendReport(): Promise<void> {
    const { cluster, nowMs, troubles } = this.#recording;
    const { logMs } = (await cluster.state()).state;
    await this.#report.send({
      logMs,
      lagMs: nowMs() - this.#stored.coveredMs,
      problem: troubles.oldest,
    });
  }
}

/** Waits for `work`, for at most `ms`. */
async function within(ms: number, work: Promise<unknown>): Promise<void> {
  const done = new AbortController();
  await Promise.race([work, pause(ms, done.signal)]).finally(() => done.abort());
}
