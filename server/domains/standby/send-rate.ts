/** Spreads messages over time, so that a connection carries at most a number of bytes in each second. */

import type { Clock } from "../../ports.ts";

export class SendRate {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** Null: no limit. */
  bytesPerSecond: number | null;
  /** Time from which the next message may be sent. */
  #freeMs = -Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">, bytesPerSecond: number | null) {
    this.#clock = clock;
    this.bytesPerSecond = bytesPerSecond;
  }

  /** Milliseconds until the next message may be sent. 0: now. */
  get waitMs(): number {
    return Math.max(0, this.#freeMs - this.#clock.monotonicMs());
  }

  sent(bytes: number): void {
    if (this.bytesPerSecond === null) return;
    const fromMs = Math.max(this.#freeMs, this.#clock.monotonicMs());
    this.#freeMs = fromMs + (1_000 * bytes) / this.bytesPerSecond;
  }
}
