/** The simulated time of `lab`, for tests that run it themselves. All users of its clock share one machine. */

import { SimClock } from "../lab/world/clock.ts";
import { SimTime } from "../lab/world/time.ts";
import type { Clock } from "../server/ports.ts";

export class TestTime extends SimTime {
  readonly #clock = new SimClock({ time: this, nowMs: () => this.nowMs });

  constructor() {
    super();
    this.wallOffsetMs = 0;
  }

  /** The time of day is ahead of the monotonic time by this. */
  get wallOffsetMs(): number {
    return this.#clock.wallOffsetMs;
  }

  set wallOffsetMs(ms: number) {
    this.#clock.wallOffsetMs = ms;
  }

  clock(): Clock {
    return this.#clock.port((run) => run());
  }

  /** Runs tasks until `isDone` returns true. Throws after `limitMs` of simulated time. */
  until(isDone: () => boolean, limitMs: number): void {
    const endMs = this.nowMs + limitMs;
    while (!isDone()) {
      if (!this.step(endMs)) throw new Error(`not within ${limitMs} ms: ${isDone.toString()}`);
    }
  }

  /** Runs the tasks of the next `ms`. A task that is added meanwhile for the last moment does not run yet. */
  run(ms: number): void {
    const end = this.after(ms, () => {});
    this.until(() => end.run === null, ms);
  }
}
