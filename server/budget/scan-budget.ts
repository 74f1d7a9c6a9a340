/**
 * The time and the memory for all long scans of a node that evaluate rows, however many run. They take turns with one slice each,
 * and the node does its other work between two slices.
 */

import { TimeShare } from "../base/time-share.ts";
import type { Failure } from "../store/failure.ts";

/** It is below one half, because the collection of garbage is not measured. */
const timeShare = 0.4;
/** Other reads lose more than the time of a slice, because it also stalls their rounds and displaces their cached data. */
const timeShareBesideReads = 0.25;
/** After a quiet time, scans of some ten thousand rows need no pause. */
const creditMs = 100;
/** Each write informs each running scan. */
const runningMax = 64;

interface ScanClock {
  monotonicMs(): number;
  after(ms: number, run: () => void): unknown;
  soon(run: () => void): void;
}

export interface ScanBudgetOptions {
  readonly clock: ScanClock;
  readonly bytesMax: number;
  /** Counts the bytes of one scan as a part of a response. */
  readonly collect: () => { set(bytes: number): Failure | null };
  readonly onSpend: (ms: number) => void;
}

/** The part of the budget that one scan uses. */
export interface ScanShare extends Disposable {
  /** Replaces the number of bytes that the scan holds. Returns the failure of the request if they have no room. */
  hold(bytes: number): Failure | null;
  /** Waits until the next slice may run. Measure that slice with `time`. */
  nextSlice(): Promise<Failure | null>;
}

const tooManyScans: Failure = {
  ok: false,
  code: "overloaded",
  detail: "too many long scans run on this node; retry, and create indexes for frequent queries",
  retryAfterSeconds: 1,
};

export class ScanBudget {
  /** The scans that have needed more than their first slices. */
  runningCount = 0;
  /** The keys that all scans have read, also short ones. */
  scannedTotal = 0;
  readonly #options: ScanBudgetOptions;
  readonly #time: TimeShare;
  readonly #waiting: (() => void)[] = [];
  #isScheduled = false;
  #bytes = 0;
  /** The node has served a read since the end of the last slice. */
  #hasRead = false;

  constructor(options: ScanBudgetOptions) {
    this.#options = options;
    this.#time = new TimeShare(options.clock, timeShare, options.onSpend, creditMs);
  }

  open(): ScanShare {
    const parts = this.#options.collect();
    let [held, isRunning] = [0, false];
    const hold = (bytes: number): Failure | null => {
      const isGrowing = bytes > held;
      this.#bytes += bytes - held;
      held = bytes;
      const lacksRoom = isGrowing && isRunning && this.#bytes - held > this.#options.bytesMax;
      return parts.set(bytes) ?? (lacksRoom ? tooManyScans : null);
    };
    return {
      hold,
      nextSlice: async () => {
        if (!isRunning && this.runningCount >= runningMax) return tooManyScans;
        if (!isRunning) this.runningCount++;
        isRunning = true;
        await new Promise<void>((resolve) => {
          this.#waiting.push(resolve);
          this.#schedule();
        });
        return null;
      },
      [Symbol.dispose]: () => {
        hold(0);
        if (isRunning) this.runningCount--;
      },
    };
  }

  /** Begins to time a slice. Call the result at its end. If the slice has waited, as for the disk, it counts as at most `msMax`. */
  time(): (msMax: number) => void {
    const { clock } = this.#options;
    const startMs = clock.monotonicMs();
    let hasWaited = false;
    clock.soon(() => void (hasWaited = true));
    const weight = this.#hasRead ? timeShare / timeShareBesideReads : 1;
    return (msMax) => {
      const ms = Math.min(clock.monotonicMs() - startMs, hasWaited ? msMax : Infinity);
      this.#time.spend(weight * ms);
      this.#hasRead = false;
    };
  }

  /** Call it for each read of the node. Reads during a slice do not count. */
  noteRead(): void {
    this.#hasRead = true;
  }

  /** A slice runs after its promise has resolved. So only a later turn of the event loop knows the pause that follows from it. */
  #schedule(): void {
    if (this.#isScheduled || this.#waiting.length === 0) return;
    this.#isScheduled = true;
    const release = (): void => {
      this.#isScheduled = false;
      this.#waiting.shift()?.();
      this.#schedule();
    };
    this.#options.clock.soon(() => (this.#time.isSpent ? this.#time.schedule(release) : release()));
  }
}
