/**
 * Walks through one index of one kind on one shard, and begins the calls that are due.
 *
 *   done or left      begun        due            later
 *   · · x · · x · · ▪ ▪ ▪ ▪ │ ○ ○ ○ ○ ○ ○ ○ │ ◦ ◦ ◦ ◦ ◦
 *                        position          now
 *
 * A call that cannot run now is *left* behind the position, so it holds up no other. When the kind runner has nothing more to begin, it
 * returns to the start of the index from time to time.
 *
 * While the log leads the time of day (`call-rows.ts`), dates and other calls have different values of "now". Then the index is
 * *split*: a second kind runner runs the dates, and each skips the calls of the other.
 */

import {
  delayKey,
  indexPrefix,
  placeOfIndexKey,
  type CallIndexName,
} from "../../../client/objects/call-rows.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { compareAsNodes } from "../../../client/wire/key-order.ts";
import type { Clock, Timer } from "../../../server/ports.ts";
import type { RunnerLog } from "./runner-log.ts";
import type { CallTries, DueCall } from "./call-tries.ts";
import { begunMax, Duty } from "./duty.ts";
import type { IndexPage, ReplicaView, RunnerShard, TimeOfDay } from "./runner-shard.ts";

export const tickMs = 1_000;
/** Maximum calls that a kind runner begins in one turn of the event loop, because their methods block the node. */
const turnCallsMax = 8;
/** The kind runner returns to the start after this time, or after `outageMs` if an outage has kept a call from running. */
const [returnMs, outageMs] = [60_000, 1_000];
/** Each call that was left delays the return by this time, up to `returnMs`, so that many of them keep no node busy. */
const leftCallMs = 2;
/** A node that leaves a due call to another one looks this often, for `standbyMs`, because it may become the leader. */
const [standbyLookMs, standbyMs] = [25, 2_000];
/** A node without a replica looks this often, unless it stands in. */
const remoteLookMs = 10_000;
/** The kind runner waits for a delay key that expires at most this long after the time of its call. The try of a later one moves the call. */
const delayWaitMsMax = 250;
const delayLookMs = 5;

export interface KindRunnerOptions {
  readonly name: CallIndexName;
  /** Whether this is the second kind runner, which is idle unless the index is split. Default: false. */
  readonly isForDates?: boolean;
  readonly kind: AnyKind;
  readonly shard: RunnerShard;
  readonly clock: Clock;
  readonly timeOfDay: TimeOfDay;
  readonly tries: Pick<CallTries, "run">;
  readonly log: Pick<RunnerLog, "waiting">;
}

interface ReadPage {
  readonly keys: readonly string[];
  readonly limit: number;
  /** The keys whose calls had begun when the page was read. */
  readonly begun: { has(key: string): boolean };
}

export class KindRunner {
  readonly prefix: string;
  readonly #options: KindRunnerOptions;
  readonly #duty = new Duty();
  /** The index keys of the calls that have begun. True if the key has been written again meanwhile. */
  readonly #begun = new Map<string, boolean>();
  /** The next look begins with this key. */
  #position: string;
  /** No call at or after the position is due before this time of day. */
  #nextMs = -Infinity;
  /** Monotonic times of the next return to the start, and of the next look without a replica. */
  #returnAtMs: number;
  #fetchAtMs = -Infinity;
  /** The calls that were left since the last return. */
  #leftCount = 0;
  #timer: Timer | null = null;
  #isLookScheduled = false;
  #isFetching = false;
  #isStopped = false;
  #isSplit = false;

  constructor(options: KindRunnerOptions) {
    this.#options = options;
    this.prefix = indexPrefix(options.kind.name, options.name);
    this.#position = this.prefix;
    this.#returnAtMs = options.clock.monotonicMs() + returnMs;
  }

  get isBusy(): boolean {
    return this.#begun.size > 0 || this.#isFetching;
  }

  /** `isWatched` says whether `written` has got every new key since the last tick. */
  tick(replica: ReplicaView | null, isWatched: boolean): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#duty.notice(replica, nowMs);
    this.#noticeLead(replica);
    if (this.#isIdle) return;
    if (replica === null && !this.#duty.isStandIn && nowMs < this.#fetchAtMs) return;
    // Without a watch, a key may have been written anywhere.
    if (!isWatched) this.#returnWithin(0);
    const isNear = replica === null || this.#nextMs - this.#nowMs(replica) < 2 * tickMs;
    if (isNear || this.#isReturnDue) this.#look();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  written(key: string): void {
    if (this.#begun.has(key)) this.#begun.set(key, true);
    else if (!this.#isIdle && !this.#skips(key)) this.#include(key);
  }

  #noticeLead(replica: ReplicaView | null): void {
    const isSplit = replica !== null && replica.leadMs > 0;
    if (isSplit === this.#isSplit) return;
    this.#isSplit = isSplit;
    this.#position = this.prefix;
    this.#nextMs = -Infinity;
  }

  get #isIdle(): boolean {
    return this.#options.isForDates === true && !this.#isSplit;
  }

  /** Whether the call belongs to the other kind runner of a split index. */
  #skips(key: string): boolean {
    const { isForDates = false, kind, log, shard } = this.#options;
    const place = this.#isSplit ? placeOfIndexKey(key) : null;
    try {
      return place !== null && (shard.replica()?.call(place)?.isDate === true) !== isForDates;
    } catch (error) {
      log.waiting(kind.name, error);
      return isForDates;
    }
  }

  #nowMs(replica: ReplicaView | null): number {
    return (replica?.nowMs ?? this.#options.timeOfDay.nowMs()) - this.#leadMs(replica);
  }

  #leadMs(replica: ReplicaView | null): number {
    return this.#options.isForDates === true ? (replica?.leadMs ?? 0) : 0;
  }

  #returnWithin(ms: number): void {
    this.#returnAtMs = Math.min(this.#returnAtMs, this.#options.clock.monotonicMs() + ms);
  }

  get #isReturnDue(): boolean {
    const pauseMs = Math.min(returnMs, this.#leftCount * leftCallMs);
    return this.#options.clock.monotonicMs() >= this.#returnAtMs + pauseMs;
  }

  /** Makes sure that the kind runner looks at this key in time. */
  #include(key: string): void {
    const isBehind = compareAsNodes(key, this.#position) < 0;
    if (isBehind) this.#position = key;
    if (isBehind || (placeOfIndexKey(key)?.at ?? Infinity) < this.#nextMs) this.#lookSoon();
  }

  // ------------------------------------------------------------------ looking

  #lookSoon(): void {
    if (this.#isLookScheduled || this.#isStopped) return;
    this.#isLookScheduled = true;
    this.#options.clock.soon(() => {
      this.#isLookScheduled = false;
      this.#look();
    });
  }

  #lookAfter(ms: number): void {
    // A later tick sets the timer, because the wall clock may jump until then.
    if (ms < 2 * tickMs) this.#timer = this.#options.clock.after(ms, () => this.#look());
  }

  #look(): void {
    const { kind, log, shard } = this.#options;
    if (this.#isStopped || this.#isIdle || this.#isFetching) return;
    this.#timer?.cancel();
    this.#nextMs = -Infinity;
    const limit = Math.min(turnCallsMax, begunMax - this.#begun.size);
    if (limit === 0) return;
    const page = { prefix: this.prefix, start: this.#position, limit };
    const failed = (error: unknown): void => log.waiting(kind.name, error);
    try {
      const replica = shard.replica();
      if (replica === null) this.#fetch(page).catch(failed);
      else this.#walk({ keys: replica.keys(page), limit, begun: this.#begun }, replica);
    } catch (error) {
      failed(error);
    }
  }

  async #fetch(page: IndexPage): Promise<void> {
    const { clock, shard } = this.#options;
    if (shard.fetchKeys === null) return;
    this.#fetchAtMs = clock.monotonicMs() + remoteLookMs;
    this.#isFetching = true;
    const begun = new Set(this.#begun.keys());
    const keys = await shard.fetchKeys(page).finally(() => (this.#isFetching = false));
    if (this.#isStopped || this.#position !== page.start) return;
    this.#walk({ keys, limit: page.limit, begun }, null);
  }

  /** Begins the due calls among the next keys, and plans the next look. */
  #walk({ keys, limit, begun }: ReadPage, replica: ReplicaView | null): void {
    const nowMs = this.#nowMs(replica);
    for (const key of keys) {
      // A program may have written any key here.
      const place = begun.has(key) ? null : placeOfIndexKey(key);
      if (place !== null && place.at > nowMs) return this.#rest(place.at, nowMs);
      if (place !== null && !this.#skips(key)) {
        const waitMs = this.#waitMsFor({ key, place }, replica, nowMs);
        if (waitMs > 0) return this.#lookAfter(waitMs);
        const dueMs = this.#options.clock.monotonicMs() - (nowMs - place.at);
        const isDoubted = this.#duty.doubts(key, dueMs);
        void this.#run({ key, place, isDoubted, leadMs: this.#leadMs(replica) });
      }
      this.#position = `${key}\u0001`;
    }
    if (keys.length < limit) this.#rest(Infinity, nowMs);
    else this.#lookSoon();
  }

  /** The time for which a call does not begin yet, although its time has come. */
  #waitMsFor({ key, place }: DueCall, replica: ReplicaView | null, nowMs: number): number {
    if (this.#options.timeOfDay.isAwaited()) return replica === null ? Infinity : standbyLookMs;
    if (!this.#duty.has(key, replica, this.#options.clock.monotonicMs())) {
      this.#fetchAtMs = -Infinity;
      return replica !== null && nowMs - place.at < standbyMs ? standbyLookMs : Infinity;
    }
    // A delay begins with its commit, so its key outlives the time of the call by some milliseconds.
    const leftMs = replica?.remainingMs(delayKey(place)) ?? Infinity;
    const isSoon = nowMs + leftMs - place.at <= delayWaitMsMax && leftMs > -tickMs;
    return isSoon ? Math.max(0, leftMs) + delayLookMs : 0;
  }

  /** Nothing is due before `nextMs`, except for calls that were left. */
  #rest(nextMs: number, nowMs: number): void {
    if (this.#isReturnDue) {
      this.#returnAtMs = this.#options.clock.monotonicMs() + returnMs;
      this.#leftCount = 0;
      if (this.#position !== this.prefix) return this.#include(this.prefix);
    }
    this.#nextMs = nextMs;
    this.#lookAfter(nextMs - nowMs);
  }

  async #run(call: DueCall): Promise<void> {
    const { kind, shard, tries } = this.#options;
    this.#begun.set(call.key, false);
    const tried = await tries.run(kind, call, shard);
    const wasFull = this.#begun.size === begunMax;
    const isWrittenAgain = this.#begun.get(call.key) === true;
    this.#begun.delete(call.key);
    if (tried === "lost") this.#duty.resign();
    if (tried === "left" || tried === "postponed") this.#leftCount++;
    if (tried === "postponed") this.#returnWithin(outageMs);
    else this.#duty.settled(call.key);
    if (isWrittenAgain) this.#include(call.key);
    if (wasFull) this.#lookSoon();
  }
}
