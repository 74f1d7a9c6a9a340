/**
 * Deno KV over all nodes of a cluster, with queues:
 *
 *   import * as library from "@deno/kv";
 *   const db = await openKv(library, connect(["10.0.0.1:8001", "10.0.0.2:8001", "10.0.0.3:8001"]));
 *
 * `db` behaves as `Deno.Kv` does (`client/deno/database.ts`). The library gives it only its types and the class `KvU64`.
 * Differences from Deno's own client of a database on a server:
 *
 *   - Requests go to another node if one does not answer. The cluster recognizes a repeated write by its idempotency
 *     key, so a `sum` counts once.
 *   - `enqueue` and `listenQueue` work.
 *   - Values are in the format of V8 on every runtime, so that programs on Bun, Node.js and Deno can share them.
 */

import type { Client } from "../client.ts";
import { DenoConnection } from "../deno/connection.ts";
import { DenoDatabase } from "../deno/database.ts";
import type { EnqueueOptions } from "../deno/enqueued.ts";
import { DenoValues, type U64Class } from "../deno/stored-value.ts";
import { usesDates, type ExpiryOptions } from "./expiry.ts";
import { checkOptions } from "../requests/option-checks.ts";

export type { EnqueueOptions } from "../deno/enqueued.ts";
export { fetcherOf } from "../deno/library-fetcher.ts";

/** The part of `@deno/kv` that is used here. The caller passes it, so there is no dependency. */
export interface DenoKvLibrary<Kv> {
  readonly openKv: (path: string, options: Readonly<Record<string, unknown>>) => Promise<Kv>;
  readonly KvU64?: U64Class;
}

/** The methods whose types in the library lack options of Deno. */
interface Queue {
  enqueue(value: unknown, options?: EnqueueOptions): Promise<unknown>;
  listenQueue(handler: (value: unknown) => unknown): Promise<void>;
}

export interface DenoKvOptions extends ExpiryOptions {
  /** The database, as in the URL `/deno/NAME`. Default: the one at `/`. */
  readonly database?: string;
}

/** Opens a database. Rejects if no node answers. */
export async function openKv<Kv>(
  library: DenoKvLibrary<Kv>,
  kv: Client,
  options: DenoKvOptions = {},
): Promise<Kv & Queue> {
  const { database = "", expiry } = checkOptions("openKv", options);
  const ofLibrary = library.KvU64 ?? (await u64ClassOf(library));
  // Deno has the class only if it runs with `--unstable-kv`.
  const ofDeno = (globalThis as { Deno?: { KvU64?: U64Class } }).Deno?.KvU64;
  const values = new DenoValues(ofDeno === undefined ? [ofLibrary] : [ofDeno, ofLibrary]);
  const connection = new DenoConnection(
    kv,
    { name: database, usesDates: usesDates(expiry) },
    values,
  );
  await connection.greet();
  return new DenoDatabase(connection) as unknown as Kv & Queue;
}

/** If the caller has passed only the function `openKv`, a sum in the library's memory shows the class. */
async function u64ClassOf(library: DenoKvLibrary<unknown>): Promise<U64Class> {
  const db = (await library.openKv("", { implementation: "in-memory" })) as DenoDatabase;
  await db.atomic().sum(["sum"], 0n).commit();
  const { value } = await db.get(["sum"]);
  db.close();
  return (value as object).constructor as U64Class;
}
