/** The clock of one simulated machine. It has its own rate and its own time of day. */

import type { Clock, Timer } from "../../server/ports.ts";
import type { SimTime } from "./time.ts";

export interface ClockOptions {
  readonly time: SimTime;
  /** Simulated time of the machine's current operation. Later than `time.nowMs` if a slow disk delays it. */
  readonly nowMs: () => number;
}

export class SimClock {
  readonly #options: ClockOptions;
  #rate = 1;
  #base = { simMs: 0, localMs: 0 };
  wallOffsetMs = 1_700_000_000_000;

  constructor(options: ClockOptions) {
    this.#options = options;
  }

  set rate(rate: number) {
    this.#base = { simMs: this.#options.time.nowMs, localMs: this.#localMs() };
    this.#rate = rate;
  }

  /**
   * Moves the monotonic time and the time of day forward by `ms`, as if the machine had slept. Timers that are
   * already set are not affected.
   */
  leap(ms: number): void {
    this.#base = { simMs: this.#options.nowMs(), localMs: this.#localMs() + ms };
  }

  /** Stops the monotonic time for `ms`, as if the machine were suspended. The time of day goes on. */
  suspend(ms: number): void {
    this.#base = { simMs: this.#options.nowMs() + ms, localMs: this.#localMs() };
    this.wallOffsetMs += ms;
  }

  /** The time of day. */
  get wallMs(): number {
    return Math.max(0, Math.floor(this.#localMs() + this.wallOffsetMs - this.#suspendedMs()));
  }

  /** Time until the monotonic clock runs again. */
  #suspendedMs(): number {
    return Math.max(0, this.#base.simMs - this.#options.nowMs());
  }

  #localMs(): number {
    const ranMs = Math.max(0, this.#options.nowMs() - this.#base.simMs);
    return this.#base.localMs + ranMs * this.#rate;
  }

  /**
   * The clock that one process uses. When a timer is due, its function is passed to `enter`, which must run it
   * only if that process has not ended. The monotonic time of a clock for ticks does not count the leaps of `SimTime`.
   */
  port(enter: (run: () => void) => void, owner: "node" | "tick" = "node"): Clock {
    const { time } = this.#options;
    const at = (ms: number, run: () => void): Timer => {
      const task = time.at(time.nowMs + ms / this.#rate, () => enter(run), owner);
      return {
        cancel: () => {
          task.run = null;
        },
      };
    };
    const every = (ms: number, run: () => void): Timer => {
      let timer: Timer | null = null;
      const next = (): void => {
        timer = at(ms, () => {
          next();
          run();
        });
      };
      next();
      return { cancel: () => timer?.cancel() };
    };
    return {
      monotonicMs: () => this.#localMs() - (owner === "tick" ? time.leaptMs * this.#rate : 0),
      wallMs: () => this.wallMs,
      after: at,
      every,
      soon: (run) => void time.after(0, () => enter(run)),
    };
  }
}
