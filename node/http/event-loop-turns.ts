/**
 * Lets the event loop run while a program asks its own node in a loop. Reads with `level=local` or `level=lease` wait for
 * no event, so their promises alone would keep the node from sending heartbeats.
 */

import { nextTurn, realTime } from "../process/real-time.ts";

/** Maximum time for which requests follow each other without a turn of the event loop. */
const busyMsMax = 10;

/** The first request since the event loop has last turned. */
let busy: { readonly sinceMs: number; readonly turn: Promise<void> } | null = null;

/** Resolves to the answer: at once, or after the next turn of the event loop if that is overdue. */
export async function withTurns<T>(answering: T | Promise<T>): Promise<T> {
  const answer = await answering;
  const nowMs = realTime.monotonicMs();
  busy ??= { sinceMs: nowMs, turn: nextTurn().then(() => void (busy = null)) };
  if (nowMs - busy.sinceMs >= busyMsMax) await busy.turn;
  return answer;
}
