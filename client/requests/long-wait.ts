/**
 * Waits that are longer than a node holds one request. A connection can die without a sign, and only an answer shows that
 * it has not. So a long wait consists of short requests.
 */

import type { Call } from "./call.ts";

/** The maximum time for which a node is asked to hold a request. */
export const holdMsMax = 10_000;
/** A wait fails if no node has answered for this time and that of a call. */
export const outageMsMax = 240_000;

/** The times of one request. The node has to be told `holdMs`. */
export type WaitPart = Required<Pick<Call, "waitMs" | "holdMs">>;

export const waitPartOf = (leftMs: number, holdMs = holdMsMax): WaitPart => ({
  waitMs: Math.min(outageMsMax, leftMs),
  holdMs: Math.min(holdMs, leftMs),
});

/** Calls `ask` until it finds something, or until `waitMs` are over. Resolves to undefined if there is nothing in time. */
export async function waitInParts<T>(
  waitMs: number,
  ask: (part: WaitPart) => Promise<T | undefined>,
  firstHoldMs = holdMsMax,
): Promise<T | undefined> {
  const endMs = performance.now() + waitMs;
  for (let leftMs = waitMs, holdMs = firstHoldMs; ; holdMs = holdMsMax) {
    const found = await ask(waitPartOf(leftMs, holdMs));
    leftMs = Math.min(leftMs - holdMs, Math.ceil(endMs - performance.now()));
    if (found !== undefined || leftMs <= 0) return found;
  }
}
