/**
 * Keeps the timed flushes of the nodes apart. A flush blocks its node for a moment, and a write waits while a majority is blocked.
 *
 * The time of day is divided into cycles of half of `flushMs`. Each replica has one *flush time* in a cycle, at its *phase*.
 * After any flush, the next one is due at the last flush time within `flushMs`. So the nodes return to their phases after a common start
 * or a common checkpoint. Different periods would not do, because they meet again and again.
 *
 *   cycle   |----node 3------node 1----------node 2-------|----node 3---…
 *
 * The replicas of a node share its thread, so they stay within a short part of the cycle.
 *
 * Only the phase depends on the system clock. If that clock is wrong or jumps, nodes may flush together, but never later than `flushMs`.
 */

import { scattered } from "../../limits.ts";

/** The part of a cycle for the replicas of one node. The phases of five successive ids differ by more. */
const nodePart = 1 / 8;

/** A number from 0 to less than 1. Group 0 is `default`. */
export const flushPhaseOf = (node: number, group: number): number =>
  (scattered(node) + nodePart * scattered(group)) % 1;

/** The time since the last flush time of `phase`. It is less than half of `flushMs`. */
export function sinceFlushTimeMs(wallMs: number, phase: number, flushMs: number): number {
  const cycleMs = flushMs / 2;
  return Math.abs((wallMs + phase * cycleMs) % cycleMs) || 0;
}
