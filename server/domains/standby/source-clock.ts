/** Compares the wall clock of a standby with the agreed time of day of its source. */

import type { Clock } from "../../ports.ts";
import { clockSkewMsMax } from "../../replica/condition/wall-clocks.ts";

export class SourceClock {
  readonly #clock: Pick<Clock, "monotonicMs" | "wallMs">;
  readonly #warn: (text: string) => void;
  /** By how much this node was at least ahead, or at least behind, and its `#offsetMs` at that time. */
  #last = { aheadMs: 0, behindMs: 0, offsetMs: 0 };
  #isLogged = false;
  /** Whether the source has told its time since this process has started. */
  isCompared = false;

  constructor(clock: Pick<Clock, "monotonicMs" | "wallMs">, warn: (text: string) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  /** Call it before a request, and its result with the time in the response. Travel time never counts as a difference. */
  asking(): (sourceMs: number) => void {
    const askedMs = this.#clock.wallMs();
    return (sourceMs) => {
      const nowMs = this.#clock.wallMs();
      const aheadMs = Math.min(askedMs, nowMs) - sourceMs;
      this.#last = { aheadMs, behindMs: sourceMs - nowMs, offsetMs: this.#offsetMs };
      this.isCompared = true;
      // A difference near the limit must not fill the log.
      if (Math.abs(aheadMs) < clockSkewMsMax / 2) this.#isLogged = false;
      const { warning } = this;
      if (warning === null || this.#isLogged) return;
      this.#isLogged = true;
      this.#warn(warning);
    };
  }

  /** A later jump of the clock can only end a difference, because a suspended machine looks like a jump too. */
  get side(): "ahead of" | "behind" | null {
    const { aheadMs, behindMs, offsetMs } = this.#last;
    const jumpMs = this.#offsetMs - offsetMs;
    if (aheadMs + Math.min(0, jumpMs) > clockSkewMsMax) return "ahead of";
    return behindMs - Math.max(0, jumpMs) > clockSkewMsMax ? "behind" : null;
  }

  get warning(): string | null {
    const { side } = this;
    if (side === null) return null;
    return `the clock of this standby is more than ${clockSkewMsMax / 1_000} s ${side} its source; synchronize the clocks, for example with NTP`;
  }

  get #offsetMs(): number {
    return this.#clock.wallMs() - this.#clock.monotonicMs();
  }
}
