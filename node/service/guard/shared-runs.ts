/**
 * Runs the batches of many objects under one time limit, because setting a limit costs more than most methods. After a run that has
 * blocked the node, all methods pause, so that the node can send its heartbeats.
 */

import { delay } from "../../../server/base/delay.ts";
import type { Clock } from "../../../server/ports.ts";
import { readMarginMs, runWithin } from "./interruption.ts";

/** No further batch begins under a limit after this time. So each batch has nearly the whole limit. */
const sharedMsMax = 5;
const pauseMs = 100;

/** A batch is `skipped` if another one has blocked the node before it began. */
export type RunEnd = "done" | "ended" | "skipped";

interface Waiting {
  readonly ms: number;
  readonly fill: () => void;
  readonly resolve: (end: RunEnd) => void;
}

export class SharedRuns {
  readonly #clock: Clock;
  #waiting: Waiting[] = [];
  #pause: Promise<void> | null = null;
  /** The time of the short runs that were ended since the last pause. */
  #lostMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Null unless the methods pause. */
  get pause(): Promise<void> | null {
    return this.#pause;
  }

  /** Counts a short run that was ended. Many of them block the node like a long one. */
  lost(ms: number): void {
    this.#lostMs += ms;
    if (this.#lostMs >= pauseMs) this.beginPause();
  }

  beginPause(): void {
    this.#lostMs = 0;
    this.#pause ??= delay(this.#clock, pauseMs).then(() => void (this.#pause = null));
  }

  /** `fill` must not throw. */
  run(ms: number, fill: () => void): Promise<RunEnd> {
    if (this.#waiting.length === 0) void Promise.resolve().then(() => this.#runWaiting());
    return new Promise((resolve) => this.#waiting.push({ ms, fill, resolve }));
  }

  #runWaiting(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    let [doneCount, settledCount] = [0, 0];
    for (let first = waiting[0]; first !== undefined; first = waiting[settledCount]) {
      if (this.#pause !== null) break;
      const { ms } = first;
      const endMs = this.#clock.monotonicMs() + sharedMsMax;
      const ran = runWithin(ms + readMarginMs, () => {
        do {
          waiting[doneCount]?.fill();
          doneCount++;
        } while (waiting[doneCount]?.ms === ms && this.#clock.monotonicMs() < endMs);
      });
      while (settledCount < doneCount) waiting[settledCount++]?.resolve("done");
      if (typeof ran !== "string") continue;
      this.beginPause();
      // The limit may have passed between two batches. The next one then has no method to blame, and runs again.
      waiting[settledCount++]?.resolve("ended");
    }
    for (const { resolve } of waiting.slice(settledCount)) resolve("skipped");
  }
}
