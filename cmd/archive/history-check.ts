/**
 * The part of `kv archive verify` that applies the log, and compares the state with the hashes of every point. Checksums cannot
 * show that an archiver has joined two histories, and the chain of entries includes results, so the entries must be applied.
 *
 * Each group has one replay, which begins again with each base, as a restore does. A point arrives after its entries, and maybe
 * after later ones. So a replay remembers two checksums of the state for each entry since the last point.
 */

import type { LogEntry } from "../../server/raft/entry.ts";
import { StateHash, stateChecksumOf } from "../../storage/tables/state-hash.ts";
import { ArchiveDamaged, asDamageResult } from "./read/archive.ts";
import type { ArchiveSegment, ShardPoint } from "./read/format.ts";
import { ShardReplay, type ReplayPlace } from "./restore/shard-replay.ts";

/** A new point of a shard, with the base at which its restore begins. */
export interface CheckedPoint {
  readonly point: ShardPoint;
  /** Points with an equal value have no gap between them. */
  readonly sinceMs: number;
  /** The last segment that can have entries which continue the point. */
  readonly lastSequence: number;
}

export interface HistoryFault {
  readonly detail: string;
  /** False if a new base leads to the point, so that only the times since the point before it are lost. */
  readonly isPointLost: boolean;
}

/** The states of one group from one base on. */
class GroupHistory {
  readonly start: CheckedPoint;
  /** Once it is set, it holds for all later points. */
  #fault: string | null = null;
  #replay: ShardReplay | null = null;
  /** The two checksums of each state, from the revision `#firstRevision` on. */
  #checksums: number[] = [];
  #firstRevision = 0;

  constructor(start: CheckedPoint) {
    this.start = start;
  }

  /** The first segment that may have the next entry. */
  get sequence(): number {
    return this.#replay?.sequence ?? Infinity;
  }

  get revision(): number {
    return this.#replay?.revision ?? Infinity;
  }

  async open(place: ReplayPlace): Promise<void> {
    // The replay itself compares no hashes, because it never has this revision.
    const point = { ...this.start.point, revision: -1 };
    const ends = {
      revision: Infinity,
      logMs: Infinity,
      doubtLogMs: Infinity,
      lastSequence: Infinity,
      madeMs: Infinity,
    };
    const replay = await ShardReplay.ofBase(place, { point, next: point, ...ends }).catch(
      asDamageResult,
    );
    if (replay instanceof ArchiveDamaged) return this.fail(replay.detail);
    this.#replay = replay;
    this.#firstRevision = replay.revision;
    this.#noteChecksums(replay);
    await replay.verifyRows().catch((error: unknown) => this.fail(asDamageResult(error).detail));
  }

  apply(entries: readonly LogEntry[]): void {
    const replay = this.#replay;
    if (replay === null) return;
    for (const entry of entries) {
      if (entry.index !== replay.revision + 1) continue;
      replay.apply(entry);
      this.#noteChecksums(replay);
    }
  }

  #noteChecksums({ machine }: ShardReplay): void {
    this.#checksums.push(machine.stateChecksum, machine.entryChainChecksum);
  }

  /** Null if the entries lead to the state of the point. */
  faultAt({ revision, hashes }: ShardPoint): string | null {
    if (this.#replay === null) return this.#fault;
    const at = 2 * (revision - this.#firstRevision);
    if (revision > this.#replay.revision) this.fail(this.#replay.lacking().detail);
    else if (at < 0 || this.#checksums.slice(at, at + 2).join() !== checksumsOf(hashes).join())
      this.fail(`the state at revision ${revision} does not have the hash that the cluster had`);
    else [this.#checksums, this.#firstRevision] = [this.#checksums.slice(at), revision];
    return this.#fault;
  }

  fail(detail: string): void {
    this.#fault ??= detail;
    this.end();
  }

  end(): void {
    this.#replay?.remove();
    this.#replay = null;
  }
}

/** The checksums that stand for a result of `hashesText`. Empty for any other text. */
function checksumsOf(hashes: string): number[] {
  const [, rows, book, chain] = /^([0-9a-f]{16}) ([0-9a-f]{16}) ([0-9a-f]{8})$/.exec(hashes) ?? [];
  if (rows === undefined || book === undefined || chain === undefined) return [];
  return [
    stateChecksumOf(StateHash.parse(rows), StateHash.parse(book)),
    Number.parseInt(chain, 16),
  ];
}

export class HistoryCheck {
  readonly #place: ReplayPlace;
  readonly #groups = new Map<number, GroupHistory>();

  constructor(place: ReplayPlace) {
    this.#place = place;
  }

  /** Call it for each whole segment in order, before `check` gets the points of its head. */
  add({ runs }: ArchiveSegment): void {
    for (const { group, entries } of runs) this.#groups.get(group)?.apply(entries);
  }

  /** Ends the replays of all other groups. */
  keep(groups: readonly number[]): void {
    for (const [group, history] of this.#groups) {
      if (groups.includes(group)) continue;
      history.end();
      this.#groups.delete(group);
    }
  }

  /** Returns the faults by group. */
  async check(points: readonly CheckedPoint[]): Promise<Map<number, HistoryFault>> {
    const faults = new Map<number, HistoryFault>();
    const opened: GroupHistory[] = [];
    for (const checked of points) {
      const { point, sinceMs } = checked;
      const old = this.#groups.get(point.group);
      if (old?.start.sinceMs === sinceMs) {
        if (old.start.point.base.name === point.base.name) continue;
        // The times just before the point still begin with the old base.
        const detail = old.faultAt(point);
        if (detail !== null) faults.set(point.group, { detail, isPointLost: false });
      }
      old?.end();
      const history = new GroupHistory(checked);
      this.#groups.set(point.group, history);
      opened.push(history);
      await history.open(this.#place);
    }
    await this.#catchUp(opened);
    for (const { point } of points) {
      const detail = this.#groups.get(point.group)?.faultAt(point) ?? null;
      if (detail !== null) faults.set(point.group, { detail, isPointLost: true });
    }
    return faults;
  }

  /** A base is named in a head only some segments after its beginning. One pass serves all new replays. */
  async #catchUp(histories: readonly GroupHistory[]): Promise<void> {
    const { archive, progress } = this.#place;
    const first = Math.min(...histories.map(({ sequence }) => sequence));
    const last = Math.max(...histories.map(({ start }) => start.lastSequence));
    if (first > last) return;
    for await (const [sequence, segment] of archive.segments(first, last)) {
      await progress(`applying the log: segment ${sequence - first + 1} of ${last - first + 1}`);
      for (const history of histories) {
        const { point, lastSequence } = history.start;
        if (sequence < history.sequence || sequence > lastSequence) continue;
        if (!(segment instanceof ArchiveDamaged)) {
          for (const run of segment.runs) if (run.group === point.group) history.apply(run.entries);
        } else if (history.revision < point.through) history.fail(segment.detail);
      }
    }
  }
}
