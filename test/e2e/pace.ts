/**
 * The rate of a background load. The load is fast while its test waits for its progress, and for a moment longer, so that the
 * next fault meets requests in flight. Otherwise it is slow, because a node that starts needs the cores, and so do other tests.
 */

import { pauseFor } from "./wait.ts";

/** The time for which a load stays fast after `hurry`. */
const hurryMs = 300;
const lookEveryMs = 20;

/** The pauses between two cycles of a client. */
interface Pauses {
  readonly fastMs: number;
  readonly slowMs: number;
}

export class Pace {
  readonly #pauses: Pauses;
  #fastUntilMs = -Infinity;

  constructor(pauses: Pauses) {
    this.#pauses = pauses;
  }

  /** Call it at each look at the progress of the load. It also ends the long pauses that have begun. */
  hurry(): void {
    this.#fastUntilMs = Math.max(this.#fastUntilMs, performance.now() + hurryMs);
  }

  /** The load never slows down again. */
  stayFast(): void {
    this.#fastUntilMs = Infinity;
  }

  async pause(): Promise<void> {
    const { fastMs, slowMs } = this.#pauses;
    const startMs = performance.now();
    await pauseFor(fastMs);
    while (this.#fastUntilMs < startMs && performance.now() < startMs + slowMs)
      await pauseFor(lookEveryMs);
  }
}
