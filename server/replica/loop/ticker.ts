/**
 * Calls `tick` at a steady rate while the node has work. An idle node *rests*: several ticks pass, and then one
 * call makes up for all of them, because each wake-up costs more than the work that an idle node does.
 *
 * A rest ends early when the node hears a message or gets a request. The ticks that have passed by then count.
 * Ticks that a hanging process misses beyond its rest do not count. Otherwise the node would start an election
 * before it reads the heartbeats that have arrived meanwhile.
 */

import type { Histogram } from "../../base/histogram.ts";
import type { Clock, Timer } from "../../ports.ts";

export interface TickerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  /** `count` ticks have passed; at least one. */
  readonly tick: (count: number) => void;
  /** Number of ticks that may pass before the next call of `tick`. 1 while the node has work. */
  readonly restTicks: () => number;
  /**
   * A rest of this length ends at a multiple of it on the clock, so that the replicas of a node wake up together. The first such
   * rest is shorter. Default: null, which moves no rest.
   */
  readonly commonRestMs?: () => number | null;
  /** Gets the delays of timers, because the event loop was busy. */
  readonly lag: Histogram;
}

/** A longer time without a tick is a pause of the process. */
const pauseMsMin = 60_000;
/** After a pause, the node has read the requests that waited in its sockets within this time. */
export const backlogMs = 2_000;

/** A timer may fire this much before its time. */
const earlyMs = 2;

export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | null = null;
  /** Time at which the remaining ticks of the rest began. Null if the node does not rest. */
  #sinceMs: number | null = null;
  /** Ticks of the rest that have not been counted yet. */
  #left = 0;
  /** Time at which the timer has to fire. Null if the clock may choose the time. */
  #dueMs: number | null = null;

  /** Time of the last tick. */
  #tickedMs: number;
  /** Time of the first tick after the last pause. */
  #resumedMs = -Infinity;

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#tickedMs = options.clock.monotonicMs();
  }

  /** Whether the process has just continued after a long pause. A request that arrives now may be as old as the pause. */
  get isAfterPause(): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    return nowMs - this.#tickedMs > pauseMsMin || nowMs - this.#resumedMs < backlogMs;
  }

  start(): void {
    const { clock, tickMs } = this.#options;
    this.#dueMs = null;
    this.#timer = clock.every(tickMs, () => {
      this.#noteLag();
      this.#run(1);
    });
  }

  /**
   * Ticks of the rest that have passed and were not counted yet. The caller counts them. The last tick of the
   * rest is never among them: the timer counts it.
   */
  takePassed(): number {
    if (this.#sinceMs === null || this.#left === 1) return 0;
    const { clock, tickMs } = this.#options;
    const passed = Math.max(0, Math.floor((clock.monotonicMs() - this.#sinceMs) / tickMs));
    const taken = Math.min(passed, this.#left - 1);
    this.#left -= taken;
    this.#sinceMs += taken * tickMs;
    return taken;
  }

  /**
   * Call when the process is awake and no request waits. Ticks now for the part of the rest that has passed, and
   * starts another rest. This saves the wake-up at the end of the rest. Returns false if no tick has passed.
   */
  tickEarly(): boolean {
    if (this.#sinceMs === null) return false;
    const { clock, tickMs } = this.#options;
    const nowMs = clock.monotonicMs();
    const count = Math.min(Math.floor((nowMs - this.#sinceMs) / tickMs), this.#left);
    if (count <= 0) return false;
    this.#timer?.cancel();
    // The started tick counts for the next rest. After a stall at most one tick does.
    this.#run(count, Math.max(this.#sinceMs + count * tickMs, nowMs - tickMs));
    return true;
  }

  /** The node has work again: the next tick comes after the usual time. */
  wake(): void {
    if (this.#sinceMs === null || this.#left === 1) return;
    const { clock, tickMs } = this.#options;
    this.#left = 1;
    this.#timer?.cancel();
    const nowMs = clock.monotonicMs();
    this.#dueMs = Math.max(this.#sinceMs + tickMs, nowMs);
    this.#timer = clock.after(this.#dueMs - nowMs, () => this.#endRest());
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#sinceMs = null;
  }

  /** `sinceMs` is the start of the rest that may follow. Default: now. */
  #run(count: number, sinceMs?: number): void {
    const timer = this.#timer;
    const hasRested = this.#sinceMs !== null;
    this.#sinceMs = null;
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#tickedMs > pauseMsMin) this.#resumedMs = nowMs;
    this.#tickedMs = nowMs;
    this.#options.tick(count);
    // `tick` may have called `cancel`.
    if (this.#timer !== timer) return;
    const restTicks = this.#options.restTicks();
    if (restTicks > 1) this.#rest(restTicks, sinceMs);
    else if (hasRested) this.start();
  }

  #noteLag(): void {
    const { clock, tickMs, lag } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#dueMs !== null) lag.add(Math.max(0, nowMs - this.#dueMs));
    this.#dueMs = nowMs + tickMs;
  }

  #endRest(): void {
    this.#noteLag();
    this.#run(this.#left);
  }

  #rest(ticks: number, sinceMs = this.#options.clock.monotonicMs()): void {
    const { clock, tickMs } = this.#options;
    this.cancel();
    this.#left = ticks;
    const restMs = ticks * tickMs;
    const isCommon = restMs === this.#options.commonRestMs?.();
    this.#sinceMs = isCommon ? Math.floor((sinceMs + earlyMs) / restMs) * restMs : sinceMs;
    const nowMs = clock.monotonicMs();
    this.#dueMs = Math.max(this.#sinceMs + restMs, nowMs);
    this.#timer = clock.after(this.#dueMs - nowMs, () => this.#endRest());
  }
}
