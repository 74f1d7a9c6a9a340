/**
 * Walks through one index of one kind on one shard, and begins the calls that are due.
 *
 *   done or left      begun        due            later
 *   · · x · · x · · ▪ ▪ ▪ ▪ │ ○ ○ ○ ○ ○ ○ ○ │ ◦ ◦ ◦ ◦ ◦
 *                        position          now
 *
 * A call that cannot run now is *left* behind the position, so it holds up no other. When the lane has nothing more to begin, it
 * returns to the start of the index from time to time.
 */

import {
  delayKey,
  indexPrefix,
  placeOfIndexKey,
  type CallLane,
} from "../../../client/objects/call-rows.ts";
import type { AnyKind } from "../../../client/objects/object-run.ts";
import { compareAsNodes } from "../../../client/values/key-order.ts";
import type { Clock, Timer } from "../../../server/ports.ts";
import type { CallTries, DueCall } from "./call-tries.ts";
import { Duty } from "./duty.ts";
import { IndexWatch } from "./index-watch.ts";
import type { IndexPage, ReplicaView, RunnerShard } from "./runner-shard.ts";

export const tickMs = 1_000;
/** Maximum calls of a lane that have begun and not ended. */
const begunMax = 256;
/** Maximum calls that a lane begins in one turn of the event loop, because their methods block the node. */
const turnCallsMax = 8;
/** The lane returns to the start after this time, or after `outageMs` if an outage has kept a call from running. */
const [returnMs, outageMs] = [60_000, 1_000];
/** A node that leaves a due call to another one looks this often, for `standbyMs`, because it may become the leader. */
const [standbyLookMs, standbyMs] = [25, 2_000];
/** A node without a replica looks this often, unless it stands in. */
const remoteLookMs = 10_000;
/** The lane waits for a delay key that expires within this time. The try of a later one moves its call. */
const delayWaitMsMax = 100;
const delayLookMs = 5;

export interface LaneOptions {
  readonly name: CallLane;
  readonly kind: AnyKind;
  readonly shard: RunnerShard;
  readonly clock: Clock;
  readonly tries: Pick<CallTries, "run" | "report">;
}

interface ReadPage {
  readonly keys: readonly string[];
  readonly limit: number;
  /** The keys whose calls had begun when the page was read. */
  readonly begun: { has(key: string): boolean };
}

export class IndexLane {
  readonly #options: LaneOptions;
  readonly #prefix: string;
  readonly #watch: IndexWatch;
  readonly #duty = new Duty();
  /** The index keys of the calls that have begun. True if the key has been written again meanwhile. */
  readonly #begun = new Map<string, boolean>();
  /** The next look begins with this key. */
  #position: string;
  /** No call at or after the position is due before this time of day. */
  #nextMs = -Infinity;
  /** Monotonic times of the next return to the start, and of the next look without a replica. */
  #returnAtMs = -Infinity;
  #fetchAtMs = -Infinity;
  #timer: Timer | null = null;
  #isLookScheduled = false;
  #isFetching = false;
  #isStopped = false;

  constructor(options: LaneOptions) {
    this.#options = options;
    this.#prefix = indexPrefix(options.kind.name, options.name);
    this.#position = this.#prefix;
    this.#watch = new IndexWatch(this.#prefix, (keys) => this.#written(keys));
  }

  get isBusy(): boolean {
    return this.#begun.size > 0 || this.#isFetching;
  }

  tick(): void {
    const { clock, shard } = this.#options;
    const replica = shard.replica();
    const nowMs = clock.monotonicMs();
    const isWatched = this.#watch.follow(replica?.watches ?? null);
    if (replica === null && !this.#duty.isStandIn && nowMs < this.#fetchAtMs) return;
    // Without a watch, a key may have been written anywhere.
    if (!isWatched) this.#returnAtMs = nowMs;
    const isNear = replica === null || this.#nextMs - replica.nowMs < 2 * tickMs;
    if (isNear || nowMs >= this.#returnAtMs) this.#look();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#watch.follow(null);
  }

  #written(keys: readonly string[]): void {
    for (const key of keys) {
      if (this.#begun.has(key)) this.#begun.set(key, true);
      else this.#include(key);
    }
  }

  /** Makes sure that the lane looks at this key in time. */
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
    const { kind, shard, tries } = this.#options;
    if (this.#isStopped || this.#isFetching) return;
    this.#timer?.cancel();
    this.#nextMs = -Infinity;
    const limit = Math.min(turnCallsMax, begunMax - this.#begun.size);
    if (limit === 0) return;
    const page = { prefix: this.#prefix, start: this.#position, limit };
    const failed = (error: unknown): void => tries.report(kind, error);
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
    const nowMs = replica?.nowMs ?? this.#options.clock.wallMs();
    for (const key of keys) {
      // A program may have written any key here.
      const place = begun.has(key) ? null : placeOfIndexKey(key);
      if (place !== null) {
        if (place.at > nowMs) return this.#rest(place.at, nowMs);
        const waitMs = this.#waitMsFor({ key, place }, replica, nowMs);
        if (waitMs > 0) return this.#lookAfter(waitMs);
        void this.#run({ key, place });
      }
      this.#position = `${key}\u0001`;
    }
    if (keys.length < limit) this.#rest(Infinity, nowMs);
    else this.#lookSoon();
  }

  /** The time for which a call does not begin yet, although its time has come. */
  #waitMsFor({ key, place }: DueCall, replica: ReplicaView | null, nowMs: number): number {
    if (!this.#duty.has(key, replica, this.#options.clock.monotonicMs())) {
      this.#fetchAtMs = -Infinity;
      return replica !== null && nowMs - place.at < standbyMs ? standbyLookMs : Infinity;
    }
    // A delay begins with its commit, so its key outlives the time of the call by some milliseconds.
    const leftMs = replica?.remainingMs(delayKey(place)) ?? Infinity;
    return leftMs <= delayWaitMsMax && leftMs > -tickMs ? Math.max(0, leftMs) + delayLookMs : 0;
  }

  /** Nothing is due before `nextMs`, except for calls that were left. */
  #rest(nextMs: number, nowMs: number): void {
    const monotonicMs = this.#options.clock.monotonicMs();
    if (monotonicMs >= this.#returnAtMs) {
      this.#returnAtMs = monotonicMs + returnMs;
      if (this.#position !== this.#prefix) return this.#include(this.#prefix);
    }
    this.#nextMs = nextMs;
    this.#lookAfter(nextMs - nowMs);
  }

  async #run(call: DueCall): Promise<void> {
    const { clock, kind, shard, tries } = this.#options;
    this.#begun.set(call.key, false);
    const tried = await tries.run(kind, call, shard);
    const wasFull = this.#begun.size === begunMax;
    const isWrittenAgain = this.#begun.get(call.key) === true;
    this.#begun.delete(call.key);
    if (tried === "lost") this.#duty.resign();
    if (tried === "postponed") {
      this.#returnAtMs = Math.min(this.#returnAtMs, clock.monotonicMs() + outageMs);
    }
    if (isWrittenAgain) this.#include(call.key);
    if (wasFull) this.#lookSoon();
  }
}
