/**
 * Deno KV databases: keys are lists of values, which the clients encode as bytes. The types follow the messages of the
 * clients (`server/domains/deno/store/messages.ts`).
 */

import type { DenoWriteResult } from "../state/deno-write.ts";
import type { Row } from "../../../state/commands/row.ts";
import { badRequest, type Result } from "../../../store/failure.ts";
import type { WriteOptions } from "../../../store/options.ts";

/** It is no 501, because the clients would try again for ever. */
export const noDenoOnShards = badRequest(
  "this keyspace has shards, but a write of Deno KV may span any keys; use a keyspace without shards",
);

export interface DenoWriteOptions extends Pick<
  WriteOptions,
  "idempotencyKey" | "fingerprint" | "signal"
> {
  /** Stores `expireAtMs` as a date, not as a time to live. */
  readonly usesDates?: boolean;
}

export interface DenoPort {
  /** Writes all or nothing. Checks that do not hold, and rejected mutations, are in the result. */
  write(
    database: string,
    write: AtomicWrite,
    options?: DenoWriteOptions,
  ): Promise<Result<{ readonly result: DenoWriteResult }>>;
  /**
   * Executes the writes in their order, each with a log entry of its own. `options` needs an idempotency key and a fingerprint. A
   * failure concerns all writes.
   */
  writeEach(
    database: string,
    writes: readonly AtomicWrite[],
    options: DenoWriteOptions,
  ): Promise<Result<{ readonly results: readonly DenoWriteResult[] }>>;
  /** Reads all ranges at one moment, linearizably. The rows of each range are complete up to its limit. */
  read(
    database: string,
    ranges: readonly ReadRange[],
  ): Promise<Result<{ readonly ranges: readonly (readonly Row[])[] }>>;
  /** Whether a database has keys, and `deno/NAME/` begins with `prefix`. The prefix itself begins with `deno/`. */
  exists(prefix: string): Promise<Result<{ readonly exists: boolean }>>;
  /** Follows the rows of some keys. */
  watch(
    database: string,
    keys: readonly Uint8Array[],
    options: { readonly signal: AbortSignal },
  ): Promise<Result<{ readonly states: WatchedStates }>>;
}

/**
 * All watched rows, whenever one has changed. The first item comes at once. Null is a sign of life. The items end with the
 * watch, for any reason.
 */
export type WatchedStates = AsyncIterable<readonly (Row | null)[] | null>;

export interface ReadRange {
  readonly start: Uint8Array;
  /** The end of the range, which is not part of it. */
  readonly end: Uint8Array;
  readonly limit: number;
  /** Begins with the greatest key. */
  readonly reverse: boolean;
}

export interface AtomicWrite {
  readonly checks: readonly { readonly key: Uint8Array; readonly versionstamp: Uint8Array }[];
  readonly mutations: readonly Mutation[];
  /** Messages `Enqueue`: values for the queue of the database. */
  readonly enqueues: readonly Uint8Array[];
}

/** The content types of values. The position is the number in the message. */
export const encodings = [undefined, null, "u64", "bytes"] as const;

export interface Mutation {
  readonly key: Uint8Array;
  readonly value?: { readonly data: Uint8Array; readonly encoding: number };
  readonly mutationType: number;
  /** By the wall clock. 0 or less: never. */
  readonly expireAtMs: bigint;
  readonly sumMin: Uint8Array;
  readonly sumMax: Uint8Array;
  readonly sumClamp: boolean;
}
