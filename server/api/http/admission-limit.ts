/**
 * How many requests a node executes at once. The number needs no configuration: it follows from how long
 * requests take. This class has no clock: its callers pass the time.
 *
 * A node that gets more requests than it can execute has a queue, and the queue delays all of them. The
 * delay of a single request says little, because one slow disk write can cause it. But if there is a queue
 * that never empties, even the fastest request of an interval has waited in it (CoDel, RFC 8289 §3). So:
 *
 *   1. Measure the shortest delay in each interval of `admissionIntervalMs`.
 *   2. With few requests in flight there is no queue. Their delay is the *service time*.
 *   3. If the delay exceeds the service time by more than `admissionDelayMs` in two intervals in a row, there
 *      is a queue. Lower the limit to the number of requests that the throughput so far completes within the
 *      allowed delay (Little's law). The queue becomes shorter and the throughput stays.
 *   4. If the throughput falls instead, twice in a row, the delay had another cause: a slow disk, or a distant
 *      majority. Remove the limit and count that delay as service time.
 *   5. While requests are rejected and the delay is short, raise the limit slowly. After enough intervals
 *      without a rejection, remove it.
 */

import { assert } from "../../base/assert.ts";

const defaults = {
  /** Maximum time that requests wait in a queue. If they wait longer, the node admits fewer. */
  admissionDelayMs: 250,
  /** Minimum time between two decisions about overload. */
  admissionIntervalMs: 250,
  /** This number of requests in flight is always accepted. */
  admissionInFlightMin: 64,
};

export type AdmissionLimits = Readonly<typeof defaults>;
export const admissionLimits: AdmissionLimits = defaults;

/** Up to this number of requests in flight there is no queue. */
const calmInFlight = 16;
/** An interval lasts until it has this number of measured answers. */
const answersMin = 8;
/** Intervals in a row with a long delay before the limit is lowered. A single one may be a hiccup. */
const lateIntervals = 2;
/** Intervals in a row without a rejection before the limit is removed. */
const quietIntervals = 20;
/** The limit rises by this factor in an interval. */
const riseFactor = 1.1;
/** The limit rises only while the delay is below this share of the allowed delay. */
const roomShare = 0.75;
/** A lower limit is costly if it leaves less than this share of the throughput. */
const keptShare = 0.75;
/** Costly limits in a row before the delay counts as service time. */
const costlyTrials = 2;

/** Measurements since the last decision. */
class Interval {
  readonly beganMs: number;
  inFlightMost: number;
  rejected = 0;
  answers = 0;
  /** Answers with a delay that says something about the queue. */
  measured = 0;
  shortestMs = Infinity;

  constructor(beganMs: number, inFlight: number) {
    this.beganMs = beganMs;
    this.inFlightMost = inFlight;
  }
}

export class AdmissionLimit {
  readonly #limits: AdmissionLimits;
  /** Infinity if every request is admitted. */
  #limit = Infinity;
  #inFlight = 0;
  #serviceMs = 0;
  /** The throughput before the limit was lowered. Null if the lower limit has shortened the delay. */
  #perMsBefore: number | null = null;
  /** Costly limits in a row. */
  #costly = 0;
  /** Intervals in a row with a long delay. */
  #late = 0;
  /** Intervals in a row without a rejection. */
  #quiet = 0;
  #rejectedTotal = 0;
  /** The most requests in flight since the last `takeSpare`. */
  #mostSinceSpare = 0;
  #lastDelayMs = 0;

  /** The limit was lowered, and more requests than it allows are still in flight. */
  #isSettling = false;
  /** Requests that began earlier are not measured. */
  #countsFromMs = -Infinity;

  #interval: Interval;

  constructor(limits: AdmissionLimits, nowMs: number) {
    this.#limits = limits;
    this.#interval = new Interval(nowMs, 0);
  }

  /** The maximum number of requests in flight. Infinity if there is no limit. */
  get limit(): number {
    return this.#limit;
  }

  get inFlight(): number {
    return this.#inFlight;
  }

  /** Number of requests that could have been admitted in addition at any time since the last call. */
  takeSpare(): number {
    const spare = this.#limit - this.#mostSinceSpare;
    this.#mostSinceSpare = this.#inFlight;
    return spare;
  }

  get rejectedTotal(): number {
    return this.#rejectedTotal;
  }

  /** The shortest delay in the last complete interval. */
  get delayMs(): number {
    return this.#lastDelayMs;
  }

  /** Whether a new request must be rejected. Counts the rejection. */
  rejects(): boolean {
    if (this.#inFlight < this.#limit) return false;
    this.#interval.rejected++;
    this.#rejectedTotal++;
    return true;
  }

  /** A request is executed. `ended` must follow. */
  began(): void {
    this.#inFlight++;
    const interval = this.#interval;
    if (this.#inFlight > interval.inFlightMost) interval.inFlightMost = this.#inFlight;
    if (this.#inFlight > this.#mostSinceSpare) this.#mostSinceSpare = this.#inFlight;
  }

  /** `delayMs` is the time since `began`. Null if it says nothing about the queue. */
  ended(nowMs: number, delayMs: number | null): void {
    assert(this.#inFlight > 0, "only a request in progress can end");
    this.#inFlight--;
    if (this.#isSettling) {
      // Requests from before the limit was lowered do not show its effect.
      if (this.#inFlight > this.#limit) return;
      this.#isSettling = false;
      this.#interval = new Interval(nowMs, this.#inFlight);
      this.#countsFromMs = nowMs;
      return;
    }
    const interval = this.#interval;
    interval.answers++;
    if (delayMs !== null && nowMs - delayMs >= this.#countsFromMs) {
      interval.measured++;
      if (delayMs < interval.shortestMs) interval.shortestMs = delayMs;
    }
    const elapsedMs = nowMs - interval.beganMs;
    if (elapsedMs < this.#limits.admissionIntervalMs || interval.measured < answersMin) return;
    this.#judge(interval, elapsedMs);
    this.#interval = new Interval(nowMs, this.#inFlight);
  }

  #judge(
    { shortestMs: delayMs, inFlightMost, answers, rejected }: Interval,
    elapsedMs: number,
  ): void {
    const { admissionDelayMs } = this.#limits;
    this.#lastDelayMs = delayMs;
    if (inFlightMost <= calmInFlight) this.#serviceMs = delayMs;
    else this.#serviceMs = Math.min(this.#serviceMs, delayMs);
    const allowedMs = this.#serviceMs + admissionDelayMs;
    if (delayMs > allowedMs) {
      this.#late++;
      this.#quiet = 0;
      if (this.#late >= lateIntervals) this.#lower(delayMs, answers / elapsedMs);
      return;
    }
    this.#late = 0;
    this.#perMsBefore = null;
    this.#costly = 0;
    if (this.#limit === Infinity) return;
    this.#quiet = rejected === 0 ? this.#quiet + 1 : 0;
    if (this.#quiet >= quietIntervals) this.#limit = Infinity;
    else if (rejected > 0 && delayMs < roomShare * allowedMs) {
      this.#limit = Math.ceil(this.#limit * riseFactor);
    }
  }

  #lower(delayMs: number, perMs: number): void {
    this.#late = 0;
    const { admissionDelayMs, admissionInFlightMin } = this.#limits;
    const isCostly = this.#perMsBefore !== null && perMs < keptShare * this.#perMsBefore;
    this.#costly = isCostly ? this.#costly + 1 : 0;
    if (this.#costly >= costlyTrials) {
      this.#perMsBefore = null;
      this.#costly = 0;
      this.#serviceMs = delayMs;
      this.#limit = Infinity;
      return;
    }
    this.#perMsBefore = perMs;
    const allowed = Math.ceil(perMs * (this.#serviceMs + admissionDelayMs));
    this.#limit = Math.max(admissionInFlightMin, Math.min(this.#limit, allowed));
    this.#isSettling = true;
  }
}
