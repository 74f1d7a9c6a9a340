/**
 * Valid JSON of a megabyte can take a fifth of a second to parse. If many such bodies arrive together, a leader that parses them
 * all at once sends no heartbeat for seconds, and loses its term. So large bodies wait in a queue, and the node does its other work
 * after each one.
 */

import { defaultLimits } from "../../limits.ts";
import type { Clock } from "../../ports.ts";

/** A body of at most this size does not wait. */
export const unqueuedBodyBytesMax: number = 64 << 10;

const { tickMs, heartbeatMs } = defaultLimits;

export class BodyQueue {
  readonly #clock: Clock;
  #free: Promise<void> = Promise.resolve();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `parse` after the earlier bodies. `parse` must be an async function, and the next body does not wait for its promise. */
  async run<T>(parse: () => Promise<T>): Promise<T> {
    const earlier = this.#free;
    let free!: () => void;
    this.#free = new Promise((resolve) => (free = resolve));
    await earlier;
    const startMs = this.#clock.monotonicMs();
    const answer = parse();
    const tookMs = this.#clock.monotonicMs() - startMs;
    // A heartbeat is due after several ticks, so one turn of the event loop is too little after a long parse.
    if (tookMs < tickMs) this.#clock.soon(free);
    else this.#clock.after(Math.min(tookMs, 2 * heartbeatMs), free);
    return answer;
  }
}
