/** Measures the time since a reading of the clocks, including any time for which the machine was suspended. */

import type { Clock } from "../../ports.ts";

/** A time by both clocks. */
export interface ClockReading {
  readonly ms: number;
  readonly wallMs: number;
}

type Clocks = Pick<Clock, "monotonicMs" | "wallMs">;

export const readClocks = (clock: Clocks): ClockReading => ({
  ms: clock.monotonicMs(),
  wallMs: clock.wallMs(),
});

/** While the machine is suspended, only the wall clock goes on. If that clock is set forward, the result is too large. */
export const elapsedSince = ({ ms, wallMs }: ClockReading, clock: Clocks): number =>
  Math.max(clock.monotonicMs() - ms, clock.wallMs() - wallMs);
