/**
 * Better Auth in this store: `betterAuth({ database: database(kv) })`. The optional `secondaryStorage(kv)` takes sessions, codes and
 * rate limits. It holds no users, so it needs a database too.
 */

import type { Client } from "../client.ts";
import { anyRevision } from "../requests/options.ts";
import { millisecondsOf, ttlWithin } from "../values/time.ts";
import { addToCounter } from "./counter.ts";
import { lifetimesOf, type ExpiryOptions } from "./expiry.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { wellFormed } from "../requests/request-parts.ts";
import { takeUnexpired, unexpired } from "./unexpired.ts";

export { database, type Database, type DatabaseOptions } from "./better-auth/database.ts";

/** `expiry` concerns `set`. The counters of rate limits always have a time to live. */
export interface SecondaryStorageOptions extends ExpiryOptions {
  /** The prefix of all keys. Default: `better-auth/`. */
  readonly prefix?: string;
}

/** The interface `SecondaryStorage` of Better Auth. Times to live are in seconds. */
export interface SecondaryStorage {
  get(key: string): Promise<string | null>;
  /** Atomic: if several callers ask at the same time, only one of them gets the value. */
  getAndDelete(key: string): Promise<string | null>;
  /** The first increment starts the time to live. Later increments do not renew it. */
  increment(key: string, ttl: number): Promise<number>;
  /** Without `ttl` the value stays. If `ttl` is 0 or less, the value has expired already. */
  set(key: string, value: string, ttl?: number | null): Promise<void>;
  delete(key: string): Promise<void>;
}

export function secondaryStorage(
  kv: Client,
  options: SecondaryStorageOptions = {},
): SecondaryStorage {
  const { prefix = "better-auth/", expiry } = checkOptions("secondaryStorage", options);
  const keyOf = (key: string): string => prefix + wellFormed(key, "key", "not_applied");
  const lifetimeOf = lifetimesOf(expiry);
  return {
    get: async (key) => unexpired(await kv.get(keyOf(key)))?.text() ?? null,
    getAndDelete: async (key) => (await takeUnexpired(kv, keyOf(key)))?.text() ?? null,
    async increment(key, ttl) {
      if (ttl <= 0) return incrementExpired(kv, keyOf(key));
      const durationMs = millisecondsOf(ttlWithin(ttl * 1_000), "ttl", "not_applied");
      return (await addToCounter(kv, { key: keyOf(key), by: 1, durationMs })).count;
    },
    async set(key, value, ttl) {
      // Better Auth rounds the rest of a session's life down, so that a session in its last second has 0.
      if (typeof ttl === "number" && ttl <= 0) await kv.delete(keyOf(key));
      else await kv.put(keyOf(key), value, typeof ttl === "number" ? lifetimeOf(ttl * 1_000) : {});
    },
    async delete(key) {
      await kv.delete(keyOf(key));
    },
  };
}

/** A new counter would expire at once, so none is stored. An existing counter keeps its own time. */
async function incrementExpired(kv: Client, key: string): Promise<number> {
  const { results } = await kv
    .txn()
    .when({ key, exists: true })
    .do({ op: "incr", key })
    .commit(anyRevision);
  return results[0]?.op === "incr" ? Number(results[0].value) : 1;
}
