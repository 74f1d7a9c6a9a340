/** Every kind of read at its largest size, and the data that it reads. */

import { encodeProtobuf } from "../../../server/domains/deno/store/protobuf.ts";
import { keyBytesMax, valueBytesMax } from "../../../server/state/commands/row.ts";
import { denoValueBytesMax } from "../../../server/domains/deno/state/deno-write.ts";
import type { CrowdRequest } from "./crowd.ts";

/** Sends a request below the prefix of a keyspace, and throws unless it succeeds. */
export type Send = (method: string, request: CrowdRequest) => Promise<void>;

export interface ReadKind {
  readonly request: CrowdRequest;
  /** It can concern all shards of a keyspace. */
  readonly isMerged?: boolean;
  /** It concerns the whole cluster. */
  readonly isOfCluster?: boolean;
  /** The values are written again while the clients wait. */
  readonly needsWrites?: boolean;
}

const json = { "content-type": "application/json" };
const lines = { accept: "application/x-ndjson; shards=all" };
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

const bigKeys = upTo(8).map((at) => `big/${at}`);
const range = (prefix: string) => ({ op: "range", prefix, limit: 10_000 });
const transaction = (then: object[]): CrowdRequest => ({
  path: "/v1/txn",
  headers: json,
  body: JSON.stringify({ then }),
});
const batch = (path: string, items: unknown[]): CrowdRequest => ({
  path,
  body: `${JSON.stringify(items)}\n`,
});
const gets = bigKeys.map((key) => ({ op: "get", key }));
const denoKey = (at: number): Uint8Array => Uint8Array.of(1, 1 + (at >> 7), 1 + (at & 127), 0);
const deno = (action: string, name: string, message: object): CrowdRequest => ({
  path: `/v2/${action}`,
  body: encodeProtobuf(name, message),
});

/** `revision` has all data, and later revisions overwrite the large values. */
export const readKinds = (revision: number): Record<string, ReadKind> => ({
  get: { request: { path: "/v1/kv/big/0" } },
  "get-past": { request: { path: `/v1/kv/big/0?revision=${revision}` } },
  poll: { request: { path: "/v1/kv/big/0?wait=5s" }, needsWrites: true },
  list: { request: { path: "/v1/kv?prefix=big/" }, isMerged: true },
  "list-past": { request: { path: `/v1/kv?prefix=big/&revision=${revision}` } },
  "list-lines": { request: { path: "/v1/kv?prefix=big/", headers: lines }, isMerged: true },
  folder: { request: { path: "/v1/kv/long/:" }, isMerged: true },
  history: { request: { path: "/v1/history?key=big/0" } },
  "txn-range": { request: transaction([range("big/")]) },
  "txn-gets": { request: transaction(gets) },
  "txn-keys": { request: transaction([range("long/"), ...gets]) },
  "txn-write": { request: transaction([{ op: "put", key: "mark", value: "" }, range("big/")]) },
  batch: { request: batch("/v1/batch/read", bigKeys) },
  "batch-local": { request: batch("/v1/batch/read?level=local", bigKeys) },
  queries: { request: batch("/v1/batch/queries", [["txn", { then: gets }]]) },
  watch: {
    request: { path: "/v1/watch?prefix=big/&prev", headers: lines },
    isMerged: true,
    needsWrites: true,
  },
  "watch-past": { request: { path: `/v1/watch?prefix=big/&prev&since=${revision}` } },
  elections: { request: { path: "/v1/elections" }, isMerged: true },
  series: { request: { path: "/v1/series?prefix=cpu/&points=200&from=-2000s" } },
  "deno-read": {
    request: deno("snapshot_read", "SnapshotRead", {
      ranges: [{ start: Uint8Array.of(0), end: Uint8Array.of(255), limit: 1_000 }],
    }),
  },
  backup: { request: { path: "/v1/backup" }, isOfCluster: true },
});

/** `fill` is the character of all values and long keys. */
export async function writeLargeValues(send: Send, fill: string): Promise<void> {
  const body = fill.repeat(valueBytesMax);
  for (const key of bigKeys) await send("PUT", { path: `/v1/kv/${key}`, body });
}

/** Writes the data that a keyspace with shards can have too. */
export async function writeMergedData(send: Send, fill: string): Promise<void> {
  await writeLargeValues(send, fill);
  for (const at of upTo(8)) {
    const body = JSON.stringify({ value: fill.repeat(valueBytesMax), ttl: "1d" });
    await send("POST", { path: `/v1/elections/e${at}`, headers: json, body });
  }
  // A shard key in braces keeps the keys of one transaction together.
  for (const group of upTo(100)) {
    const keyOf = (at: number) => `long/{${group}}${at}`.padEnd(keyBytesMax, fill);
    await send(
      "POST",
      transaction(upTo(100).map((at) => ({ op: "put", key: keyOf(at), value: "" }))),
    );
  }
}

export async function writeOtherData(send: Send): Promise<void> {
  const value = { data: new Uint8Array(denoValueBytesMax), encoding: 3 };
  for (const group of upTo(100)) {
    const mutations = upTo(10).map((at) => ({
      key: denoKey(10 * group + at),
      value,
      mutationType: 1,
    }));
    await send("POST", deno("atomic_write", "AtomicWrite", { mutations }));
  }
  for (const name of upTo(100)) {
    const values = upTo(200).map((at) => ({
      name: `cpu/${name}`,
      value: Math.PI * at,
      time: Date.now() - 10_000 * at,
    }));
    await send("POST", { path: "/v1/series", headers: json, body: JSON.stringify({ values }) });
  }
}
