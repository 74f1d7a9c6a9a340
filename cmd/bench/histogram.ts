/** Counts durations in the runtime's histogram, so memory does not grow with a measurement. */

import { createHistogram } from "node:perf_hooks";

/** Durations in whole microseconds, from 1. Every figure is 0 if nothing was recorded. */
export class LatencyHistogram {
  readonly #histogram = createHistogram();
  /** The exact maximum. Node.js and Deno round theirs up. */
  maxUs = 0;

  record(us: number): void {
    const whole = Math.max(1, Math.round(us));
    this.#histogram.record(whole);
    this.maxUs = Math.max(this.maxUs, whole);
  }

  get count(): number {
    return this.#histogram.count;
  }

  get meanUs(): number {
    return this.count === 0 ? 0 : Math.min(this.#histogram.mean, this.maxUs);
  }

  /** The quantile for `share` (0 to 1). It is at most 0.1 % too high, and never too low. */
  quantileUs(share: number): number {
    if (this.count === 0) return 0;
    // The runtime may round a rank down, which would hide the slowest request of a short measurement.
    const rank = Math.max(1, Math.ceil(share * this.count));
    return Math.min(this.#histogram.percentile((100 * (rank - 0.25)) / this.count), this.maxUs);
  }

  clear(): void {
    this.#histogram.reset();
    this.maxUs = 0;
  }
}
