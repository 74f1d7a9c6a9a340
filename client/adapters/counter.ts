/** Counters that begin again when their time to live is over, for rate limits. */

import type { Client } from "../client.ts";
import { anyRevision } from "../requests/options.ts";
import { asOneWrite, type CallEffect } from "../values/call-effect.ts";
import { ttlWithin } from "../values/time.ts";
import { unexpired } from "./unexpired.ts";

export interface Addition {
  readonly key: string;
  readonly by: number;
  /** The time to live of a new counter. If it is 0 or less, the counter stays. */
  readonly durationMs: number;
}

export interface Counter {
  readonly count: number;
  /** The rest of the time to live. Undefined if the counter stays. */
  readonly ttlMs: number | undefined;
  /** Whether this addition has begun the counter. */
  readonly isNew: boolean;
}

export const lifetimeOf = (durationMs: number): { readonly ttl?: number } =>
  durationMs > 0 ? { ttl: ttlWithin(durationMs) } : {};

/** Adds atomically. An existing counter keeps its time to live. */
export const addToCounter = (kv: Client, addition: Addition): Promise<Counter> =>
  asOneWrite((effect) => addOrRestart(kv, addition, effect));

async function addOrRestart(
  kv: Client,
  { key, by, durationMs }: Addition,
  effect: CallEffect,
): Promise<Counter> {
  const lives = lifetimeOf(durationMs);
  for (;;) {
    const { results } = await kv
      .txn()
      .do({ op: "get", key }, { op: "incr", key, by, ...lives }, { op: "get", key })
      .commit(anyRevision);
    effect.mark();
    const [{ entry: before }, , { entry }] = results;
    if (entry === undefined) continue;
    const { revision, ttlMs } = entry;
    if (unexpired(entry) !== undefined) {
      return { count: Number(entry.text()), ttlMs, isNew: before === undefined };
    }
    const value = String(by);
    const { succeeded } = await kv
      .txn()
      .when({ key, revision })
      .do({ op: "put", key, value, ...lives })
      .commit(anyRevision);
    if (succeeded) return { count: Number(value), ttlMs: lives.ttl, isNew: true };
  }
}
