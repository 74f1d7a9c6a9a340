/** The option `expiry` of the adapters, which says how a library's duration is stored. */

import type { PutOptions } from "../client.ts";
import { anyRevision } from "../requests/options.ts";
import { badArgument } from "../values/error.ts";
import { millisecondsOf, ttlWithin } from "../values/time.ts";

export interface ExpiryOptions {
  /**
   * `ttl`: a value never expires early, but its time pauses while the cluster is stopped, and in a backup. `date`: a value expires
   * at a date, which the clock of this program computes. Default: `date`.
   */
  readonly expiry?: "ttl" | "date";
}

/** Throws `bad_request` if the option is invalid. */
export function usesDates(expiry: unknown): boolean {
  if (expiry === undefined) return true;
  if (expiry === "ttl" || expiry === "date") return expiry === "date";
  throw badArgument('`expiry` is invalid; use "ttl" or "date"', "expiry");
}

/** Returns the function that makes the options of a put whose value lives for `lifeMs`. */
export function lifetimesOf(expiry: ExpiryOptions["expiry"]): (lifeMs: number) => PutOptions {
  if (!usesDates(expiry)) return (lifeMs) => ({ ...anyRevision, ttl: ttlWithin(lifeMs) });
  return (lifeMs) => {
    const ttlMs = millisecondsOf(ttlWithin(lifeMs), "ttl", "not_applied");
    return { ...anyRevision, expiresAt: Date.now() + ttlMs };
  };
}
