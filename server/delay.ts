/** A timer of a `Clock` as a promise. */

import type { Clock } from "./ports.ts";

/** Resolves after at least `ms`. With 0, the node does its other work first. */
export const delay = (clock: Pick<Clock, "after">, ms: number): Promise<void> =>
  new Promise((resolve) => void clock.after(ms, resolve));
