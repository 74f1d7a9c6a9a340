/** The calls of kv that are measured beside plain puts: those that caches, logins and rate limiters make. */

import type { Client } from "../../../client/client.ts";

const hotKey = "hot";

type Case = (kv: Client, key: string, value: string) => Promise<unknown>;

export const kvCases = {
  "put-ttl": (kv, key, value) => kv.put(key, value, { ttl: "1h" }),
  "put-if": (kv, key, value) => kv.put(key, value, { ifMatch: "*" }),
  "put-signal": (kv, key, value) => kv.put(key, value, { signal: new AbortController().signal }),
  incr: (kv, key) => kv.incr(`count/${key}`),
  /** Reads a key, and replaces it if it exists. */
  txn: (kv, key, value) =>
    kv.txn().when({ key, exists: true }).do({ op: "get", key }, { op: "put", key, value }).commit(),
  "incr-hot": (kv) => kv.incr(`count/${hotKey}`),
  "put-hot": (kv, _, value) => kv.put(hotKey, value),
} as const satisfies Record<string, Case>;

export type KvCase = keyof typeof kvCases;
export type CaseName = "put" | "get" | KvCase;

export const caseNames = ["put", "get", ...Object.keys(kvCases)] as readonly CaseName[];

export const isKvCase = (name: string): name is KvCase => Object.hasOwn(kvCases, name);
