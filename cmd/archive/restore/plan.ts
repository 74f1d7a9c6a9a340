/**
 * Finds the points around the target of a restore, and the entries between them that belong to it.
 *
 * An entry has the time of its log, which is not the wall clock: it stands still while a cluster is down. But it never runs
 * faster. So an entry that is 5 s of log time older than the next point was made at least 5 s before that point.
 */

import { StartError } from "../../../node/process/exit.ts";
import { must } from "../../../server/base/assert.ts";
import { indexesOfShard } from "../../../server/state/catalog/catalog.ts";
import { damagedAdvice, type Archive } from "../read/archive.ts";
import type {
  ArchivePoint,
  RecordedKeyspace,
  SegmentHead,
  ShardPoint,
  TimeSpan,
} from "../read/format.ts";
import { isoTime, recordedId, recordedName, restorableTimes, spanText } from "../read/heads.ts";
import type { KeyspaceLost } from "./keyspace-lost.ts";
import type { RestoreTarget } from "./target.ts";

export interface ShardPlan {
  /** The point before the target. */
  readonly point: ShardPoint;
  /** The point after the target. It is `point` if no later entry is wanted. */
  readonly next: ShardPoint;
  /** The target ends at this revision, or before the first entry after `point` that is not older than `logMs`. */
  readonly revision: number;
  readonly logMs: number;
  /** An entry with a later log time is certainly after the target. Between `logMs` and this time, the archive cannot tell. */
  readonly doubtLogMs: number;
  /** The segments up to this one have the entries of `next`. */
  readonly lastSequence: number;
  /** No entry of the target is later than this wall clock time. */
  readonly madeMs: number;
}

export interface KeyspacePlan extends Pick<RecordedKeyspace, "settings"> {
  /** With a revision as the target, only its shard. */
  readonly shards: readonly ShardPlan[];
  /** The number of all shards of the keyspace. */
  readonly shardCount: number;
  /** The result has every write that was acknowledged before this time. */
  readonly reachedMs: number;
  /** The time from `reachedMs` to the wanted time. */
  readonly shortfallMs: number;
  /** Called if the keyspace cannot be rebuilt, while the others go on. Default: the restore fails. */
  readonly ifLost?: ((loss: KeyspaceLost) => void) | undefined;
}

export interface RestoreWish extends Pick<KeyspacePlan, "ifLost"> {
  readonly target: RestoreTarget;
  /** The target must be among the times of this keyspace. */
  readonly keyspace: string;
  /** Whether the other keyspaces of that time are restored too. */
  readonly withOthers: boolean;
  /** What is already known to be lost, such as a damaged end of the archive. Default: nothing. */
  readonly losses?: readonly string[];
  /** With `withOthers`: whether `losses` are accepted, and another keyspace may be missing, or older than the target. Default: false. */
  readonly acceptsLoss?: boolean | undefined;
  readonly warn: (text: string) => void;
}

interface Neighbours {
  readonly head: SegmentHead;
  readonly keyspace: RecordedKeyspace;
  readonly point: ArchivePoint;
  /** Null if a gap, the deletion of the keyspace or the end of the archive follows `point`. */
  readonly next: ArchivePoint | null;
}

/** Times are whole milliseconds, on both clocks. */
const roundingMs = 2;
/** The points of two keyspaces in one segment are usually closer than this. */
export const usualDistanceMs = 2_000;

export class RestorePlanner {
  readonly #archive: Archive;
  readonly #newest: SegmentHead;

  constructor(archive: Archive, newest: SegmentHead) {
    this.#archive = archive;
    this.#newest = newest;
  }

  /** The first plan is for `wish.keyspace`. Rejects with a `StartError` if the archive lacks the target. */
  async plan(wish: RestoreWish): Promise<KeyspacePlan[]> {
    const { target, keyspace: name, withOthers, warn, ifLost } = wish;
    const found = await this.#find(name, target);
    if (found === null) throw await this.#outside(name, target);
    const isDeleted = !this.#newest.keyspaces.some(
      (each) => recordedId(each) === recordedId(found.keyspace),
    );
    if (isDeleted && target.kind === "newest")
      warn(
        `keyspace ${name} was deleted after ${isoTime(found.point.startMs)}; its writes between that time and the deletion may be missing`,
      );
    const ms =
      target.kind === "time"
        ? target.ms
        : target.kind === "newest"
          ? Infinity
          : found.point.startMs;
    const main =
      target.kind === "revision" ? planOfRevision(found, target.revision) : planOfTime(found, ms);
    const plans = [main];
    const losses = [...(wish.losses ?? [])];
    for (const other of withOthers
      ? found.head.keyspaces.filter((each) => each !== found.keyspace)
      : []) {
      const around = await this.#around(found.head, other, ({ endMs }) => endMs > ms);
      const lacks = `the archive lacks keyspace ${recordedName(other)}`;
      if (around === null) losses.push(`${lacks} at that time, because it had no base yet`);
      else plans.push(planOfTime(around, ms));
      if (around?.next === null && around.point.endMs < main.reachedMs - usualDistanceMs)
        losses.push(
          `${lacks} from ${isoTime(around.point.endMs)} to that time, so it gets an earlier state`,
        );
    }
    // The restore of one shard always needs --accept-loss, so that flag must not accept the loss of the newest writes too.
    if (losses.length > 0 && !withOthers)
      throw new StartError(
        `${losses.join("; ")}; to restore the state before that, add --at ${isoTime(found.point.endMs)}`,
      );
    if (losses.length > 0 && wish.acceptsLoss !== true)
      throw new StartError(`${losses.join("; ")}; to restore nevertheless, add --accept-loss`);
    for (const loss of losses) warn(loss);
    return plans.map((plan) => ({ ...plan, ifLost }));
  }

  async #find(name: string, target: RestoreTarget): Promise<Neighbours | null> {
    if (target.kind === "time") {
      const found = await this.#aroundTime(name, target.ms);
      return found?.next === null && found.point.endMs < target.ms ? null : found;
    }
    const spans = this.#spansOf(name);
    if (target.kind === "newest") {
      // The newest state needs no older head, which may be in a cold storage class.
      const present = this.#newest.keyspaces.find((each) => recordedName(each) === name);
      if (present?.point) return this.#around(this.#newest, present, () => false);
      return this.#aroundTime(name, spans.at(-1)?.toMs ?? Infinity);
    }
    const { revision } = target;
    // The spans may belong to several keyspaces of this name.
    for (const { toMs } of spans.toReversed()) {
      const last = await this.#aroundTime(name, toMs);
      const found =
        last &&
        (await this.#around(
          last.head,
          last.keyspace,
          (each) => revisionAt(each, revision) > revision,
        ));
      if (found && (found.next !== null || revisionAt(found.point, revision) === revision))
        return found;
    }
    return null;
  }

  /** A name can belong to one keyspace after the other, so the heads near the time say which one is meant. */
  async #aroundTime(name: string, ms: number): Promise<Neighbours | null> {
    const { before, after } = await this.#archive.search(this.#newest, ({ timeMs }) => timeMs > ms);
    for (const head of [after, before]) {
      const keyspace = head?.keyspaces.find((each) => recordedName(each) === name);
      const found =
        head && keyspace && (await this.#around(head, keyspace, ({ endMs }) => endMs > ms));
      if (found) return found;
    }
    return null;
  }

  /** `known` is a head that has the keyspace. Null if the keyspace has no point before the target. */
  async #around(
    known: SegmentHead,
    wanted: RecordedKeyspace,
    isAfter: (point: ArchivePoint) => boolean,
  ): Promise<Neighbours | null> {
    const keyspaceIn = (head: SegmentHead | null) =>
      head?.keyspaces.find((each) => recordedId(each) === recordedId(wanted));
    const { before: head, after } = await this.#archive.search(this.#newest, (each) => {
      const point = keyspaceIn(each)?.point;
      return point === undefined
        ? each.sequence > known.sequence
        : point !== null && isAfter(point);
    });
    const [keyspace, next] = [keyspaceIn(head), keyspaceIn(after)?.point];
    if (head === null || !keyspace?.point) return null;
    const { point } = keyspace;
    return { head, keyspace, point, next: next?.sinceMs === point.sinceMs ? next : null };
  }

  #spansOf(name: string) {
    const all = restorableTimes(this.#newest).flatMap((each) =>
      each.name === name ? each.spans : [],
    );
    return all.sort((a, b) => a.fromMs - b.fromMs);
  }

  async #outside(name: string, target: RestoreTarget): Promise<StartError> {
    const [{ location }, spans] = [this.#archive.store, this.#spansOf(name).slice(-5)];
    if (spans.length === 0 || target.kind === "newest")
      return new StartError(
        `${location} has no base of keyspace ${name}; kv archive list shows what it has`,
      );
    const ms = target.kind === "time" ? target.ms : NaN;
    if (this.#spansOf(name).some(({ fromMs, toMs }) => fromMs <= ms && ms <= toMs))
      return new StartError(
        `${location} has lost the segments of keyspace ${name} at ${isoTime(ms)}; ${damagedAdvice}`,
      );
    const [wanted, flag, present] =
      target.kind === "time"
        ? [isoTime(target.ms), "--at", spans.map(spanText)]
        : [
            `revision ${target.revision}`,
            "--revision",
            await this.#revisionsOf(name, spans, target.revision),
          ];
    return new StartError(
      `${location} does not have keyspace ${name} at ${wanted}; it has ${present.join(", ")}; without ${flag}, the newest state is restored`,
    );
  }

  /** The revisions of each span, in the shard of `near` or else in shard 0. */
  #revisionsOf(name: string, spans: readonly TimeSpan[], near: number): Promise<string[]> {
    const textAt = async (ms: number): Promise<number | string> => {
      const point = (await this.#aroundTime(name, ms))?.point;
      return point ? revisionAt(point, near) || revisionAt(point, 0) : isoTime(ms);
    };
    return Promise.all(
      spans.map(async ({ fromMs, toMs }) => `${await textAt(fromMs)} to ${await textAt(toMs)}`),
    );
  }
}

const shardOf = ({ shards }: ArchivePoint, revision: number): number =>
  shards.length === 1 ? 0 : Math.floor(revision / indexesOfShard);

/** The revision of the shard to which `near` belongs, or 0. */
const revisionAt = (point: ArchivePoint, near: number): number =>
  point.shards[shardOf(point, near)]?.revision ?? 0;

function planOfRevision({ keyspace, point, next }: Neighbours, revision: number): KeyspacePlan {
  const shardIn = (each: ArchivePoint) =>
    must(each.shards[shardOf(point, revision)], "the revision was found");
  const last = next === null || shardIn(point).revision === revision ? point : next;
  const shard = {
    point: shardIn(point),
    next: shardIn(last),
    revision,
    logMs: Infinity,
    doubtLogMs: Infinity,
    lastSequence: last.sequence,
    madeMs: last.endMs,
  };
  return {
    settings: keyspace.settings,
    shards: [shard],
    shardCount: point.shards.length,
    reachedMs: point.startMs,
    shortfallMs: 0,
  };
}

export function planOfTime(
  { keyspace, point, next }: Omit<Neighbours, "head">,
  ms: number,
): KeyspacePlan {
  // At the time of a point, the segments after it are not needed, and may be damaged.
  const last = next === null || ms === point.endMs ? point : next;
  const shards = point.shards.map((shard, at): ShardPlan => {
    const later = must(last.shards[at], "the number of shards never changes");
    const logMs = later.logMs - (last.endMs - ms) - roundingMs;
    return {
      point: shard,
      next: later,
      revision: later.revision,
      logMs,
      doubtLogMs: shard.isOfLeader ? shard.logMs + (ms - point.startMs) + roundingMs : Infinity,
      lastSequence: last.sequence,
      madeMs: Math.min(ms, last.endMs),
    };
  });
  // An entry that is left out is this much log time after the first point, and so at least as much real time.
  const reached = shards.map((each) =>
    each.point.isOfLeader ? point.startMs + each.logMs - each.point.logMs - roundingMs : 0,
  );
  const reachedMs = Math.max(point.startMs, Math.min(ms, last.startMs, ...reached));
  return {
    settings: keyspace.settings,
    shards,
    shardCount: shards.length,
    reachedMs,
    shortfallMs: ms - reachedMs,
  };
}
