/**
 * Corrects the times that a wall clock has put too far into the future. The index is sorted by the clock of the process that
 * has written a call. If that clock was an hour ahead, a kind runner would reach the call an hour late.
 *
 * Two kinds of calls are due without a look at any clock: a call whose delay key has expired, and a message without a delay.
 * If the time of such a call is still ahead, it becomes now. The leader does that at once, and other nodes with their next tick.
 *
 * Only the watch reports these calls, because a search would read all pending calls. A call that no process has seen keeps
 * its time.
 */

import {
  commitPlan,
  delayKey,
  placeOfDelayKey,
  placeOfIndexKey,
  recordKey,
  replacingCall,
  type CallPlace,
  type PendingCall,
  type PlanClient,
} from "../../../client/objects/call-rows.ts";
import type { ChangeEvent } from "../../../server/store/watching.ts";
import type { RunnerLog } from "./runner-log.ts";
import type { ReplicaView, RunnerShard } from "./runner-shard.ts";

/** A smaller error is not worth a write. */
const toleranceMs = 1_000;
const notedMax = 100_000;
const writesAtOnceMax = 64;

export interface WrongTimesOptions {
  readonly kv: PlanClient;
  readonly shard: RunnerShard;
  readonly log: Pick<RunnerLog, "waiting">;
}

export class WrongTimes {
  readonly #options: WrongTimesOptions;
  /** By the key of the record. Empty while the clocks agree. */
  readonly #noted = new Map<string, CallPlace>();
  #isBusy = false;

  constructor(options: WrongTimesOptions) {
    this.#options = options;
  }

  get isBusy(): boolean {
    return this.#isBusy;
  }

  /** Notes the calls with a wrong time among these changes. Never throws. */
  check(changes: readonly ChangeEvent[]): void {
    const replica = this.#options.shard.replica();
    if (replica === null) return;
    for (const change of changes) {
      const place = suspectOf(change, replica.nowMs);
      if (place === null || this.#noted.size >= notedMax) continue;
      const call = this.#wrongCall(place, replica);
      // An import writes a record before its delay key, so only an expiry proves that a delay has passed.
      if (call === null || (call.hasDelay && change.type !== "expire")) continue;
      this.#noted.set(recordKey(place), place);
    }
    if (replica.isLeader) void this.correct();
  }

  /** Never rejects. After an error, the next call continues. */
  async correct(): Promise<void> {
    if (this.#isBusy || this.#noted.size === 0) return;
    this.#isBusy = true;
    const places = this.#noted.values();
    const work = async (): Promise<void> => {
      for (const place of places) if (!(await this.#correctOne(place))) return;
    };
    await Promise.all(Array.from({ length: writesAtOnceMax }, work));
    this.#isBusy = false;
  }

  forget(): void {
    this.#noted.clear();
  }

  /** Resolves to false after an error. */
  async #correctOne(place: CallPlace): Promise<boolean> {
    const { kv, log, shard } = this.#options;
    const replica = shard.replica();
    this.#noted.delete(recordKey(place));
    const call = replica && this.#wrongCall(place, replica);
    if (replica === null || call === null) return true;
    try {
      await commitPlan(kv, replacingCall(call, { ...call, at: Math.floor(replica.nowMs) }));
      return true;
    } catch (error) {
      this.#noted.set(recordKey(place), place);
      log.waiting(place.kind, error);
      return false;
    }
  }

  /** Null unless the call is due, and has a later time. The time of a call that was tried is that of its next try. */
  #wrongCall(place: CallPlace, replica: ReplicaView): PendingCall | null {
    try {
      const call = replica.remainingMs(delayKey(place)) === null ? replica.call(place) : null;
      if (call === null || call.isDate || call.error !== undefined) return null;
      const isDue = call.hasDelay === true || isMessage(call);
      return isDue && call.at > replica.nowMs + toleranceMs ? call : null;
    } catch (error) {
      this.#options.log.waiting(place.kind, error);
      return null;
    }
  }
}

const isMessage = ({ type }: CallPlace): boolean => type === "message" || type === "outgoing";

function suspectOf({ type, key }: ChangeEvent, nowMs: number): CallPlace | null {
  if (type === "expire") return placeOfDelayKey(key);
  const place = type === "put" ? placeOfIndexKey(key) : null;
  return place !== null && isMessage(place) && place.at > nowMs + toleranceMs ? place : null;
}
