/** The argument of a transaction's function. It reads through `tx-reads.ts`, and collects the writes for the commit. */

import { withOnlyKeys } from "./only-keys.ts";
import type { OutputOptions } from "../requests/new-job.ts";
import type { AddOptions, GroupOptions, JobId } from "../wire/job-options.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { bytesOf } from "../values/bytes.ts";
import type { ExpiryDate } from "../values/date.ts";
import type { Entry } from "../values/entry.ts";
import { badArgument, type KvError } from "../values/error.ts";
import type { NotInferred } from "../values/json-types.ts";
import type { Duration } from "../values/time.ts";
import type { FindQuery } from "../filters/query-types.ts";
import { checkListLimit } from "./listing.ts";
import {
  partsOfCommit,
  type AnyOperation,
  type Condition,
  type PreparableCommit,
  type TouchOperation,
  type Transaction,
} from "./transaction.ts";
import { changes, changesUnder, isDeletion, type Read } from "./tx-overwrites.ts";
import type { TxListing } from "./tx-reads.ts";
import { onBehalfOf } from "./own-writes.ts";
import type { TxRun } from "./tx-run.ts";

/** Names the methods by which `Tx` uses a store or an index. */
export const storeOfTx: unique symbol = Symbol("storeOfTx");
export const listingOfTx: unique symbol = Symbol("listingOfTx");

/** Names the member by which `updateMany` reads stored bytes. */
export const runOfTx: unique symbol = Symbol("runOfTx");

export interface TxStore<T> {
  /** The key with the prefix of the store. */
  readonly keyOf: (key: string) => string;
  /** Throws `undecodable`. */
  readonly decode: (key: string, bytes: Uint8Array) => T;
  /** Undefined if the entry is the data of a queue. */
  readonly ifKey: (entry: Entry) => Entry | undefined | Promise<Entry | undefined>;
  /** The fields of a put that replaces `old`. That is undefined unless the function has read it, and "none" if it has deleted it. */
  putOf(key: string, value: T, old: Entry | "none" | undefined): { value: Uint8Array };
  /** Resolves to the whole keys and the stored bytes of the matches. */
  readonly matches: (run: TxRun, query: QueryOfRun) => Promise<Pick<Entry, "key" | "value">[]>;
  readonly txn: OfClient;
}

export interface QueryOfRun {
  /** The query of the program. */
  readonly given: object;
  /** Replaces the limit of `given`. */
  readonly limit?: number;
  /** Null if the function gets no values, so that it can overwrite none of them. */
  readonly read: Read | null;
}

/** An empty transaction of the client that a store or an index belongs to. */
type OfClient = Pick<Transaction, typeof partsOfCommit>;

/** A store from `kv.typed`. */
export interface StoreInTx<T> {
  [storeOfTx](): TxStore<T>;
}

export type TxQuery<T> = Pick<FindQuery<T>, "where" | "flat" | "orderBy" | "limit">;

/** It has no revision, because the transaction may have written it. */
export interface TxItem<T> {
  /** The key without the prefix of the store. */
  readonly key: string;
  readonly value: T;
}

/** A store from `kv.typed`, or an index. */
export interface ListInTx<Item, Query> {
  [listingOfTx](query: Query & TxListOptions): TxSource<Item>;
}

/** A queue from `kv.jobs`. */
export interface QueueInTx<Value> {
  adding(
    value: Value,
    options?: AddOptions & GroupOptions & OutputOptions,
  ): PreparableCommit<unknown>;
}

/** A queue from `kv.jobs`, with values of any type. */
export interface JobsInTx {
  signalling(id: JobId, name: string, value?: unknown): PreparableCommit<unknown>;
  cancelling(id: JobId, options?: { readonly children?: boolean }): PreparableCommit<unknown>;
}

/** A stream from `kv.stream`. */
export interface StreamInTx<Message> {
  appending(message: Message): PreparableCommit<unknown>;
}

export interface TxSource<Item> extends TxListing {
  readonly txn: OfClient;
  /** Replaces the one list of this source. A query of an index may need several. */
  readonly entries?: (
    list: (listing: TxListing, limit?: number) => Promise<Entry[]>,
  ) => Promise<Entry[]>;
  /** Null leaves the entry out. */
  readonly itemOf: (entry: Entry) => Item | Promise<Item | null>;
}

export interface TxListOptions {
  readonly reverse?: boolean | undefined;
  /** Maximum number of items. Default: all. A transaction lists at most 1,000 keys. */
  readonly limit?: number | undefined;
}

/** Without one of the first three, a key that the transaction has read keeps its deadline or its lease. */
export interface TxPutOptions {
  /** Null removes the deadline or the lease. */
  readonly ttl?: Duration | null | undefined;
  readonly expiresAt?: ExpiryDate | null | undefined;
  readonly lease?: number | undefined;
  readonly contentType?: string | undefined;
}

/** A function that returns its `tx`, as `(tx) => tx.do(…)` does, has no result. */
export type ResultOf<R> = Awaited<R> extends Tx ? undefined : Awaited<R>;

const wrongUse = (detail: string, field = "tx"): KvError =>
  badArgument(detail, field, { outcome: "not_applied" });

/**
 * Reads and writes that take effect at one instant. An error of a method fails the whole transaction, even if the function
 * catches it. For untyped keys, use the stores `kv.typed(text)` and `kv.typed(bytes)`.
 */
export class Tx {
  readonly #run: TxRun;

  constructor(run: TxRun) {
    this.#run = run;
  }

  get [runOfTx](): TxRun {
    return this.#run;
  }

  /** Resolves to the value, or to undefined. It sees the puts and deletes of this transaction. */
  get<T>(store: StoreInTx<T>, key: string): Promise<T | undefined> {
    return this.#run.reading(async (read) => {
      const { keyOf, decode, ifKey } = this.#storeOf(store);
      const whole = keyOf(key);
      const { writes, overwrites } = this.#run;
      overwrites.noteRead(read, whole, writes);
      const own = writes.findLast((operation) => changes(operation, whole));
      if (own?.op === "delete") return undefined;
      if (own?.op === "put") return decode(whole, bytesOf(own.value));
      if (own !== undefined)
        throw wrongUse(`\`get\` cannot show the result of \`${own.op}\`; read before you write`);
      const found = await this.#run.reads.get(whole);
      const shown = found && ifKey(found);
      const entry = shown instanceof Promise ? await shown : shown;
      return entry && decode(whole, entry.value);
    });
  }

  /** Resolves to the entries of a store, or the items of an index. If a key enters, leaves or changes the list, that is a conflict. */
  list<Item, Query>(
    source: ListInTx<Item, Query>,
    query = {} as NotInferred<Query & TxListOptions>,
  ): Promise<Item[]> {
    return this.#run.reading(async (read) => {
      if (typeof (source as Partial<typeof source> | null)?.[listingOfTx] !== "function")
        throw wrongUse("`list` takes a store or an index, as in `tx.list(users)`", "store");
      const listing = source[listingOfTx](query);
      this.#run.checkClientOf(listing.txn);
      const { limit = Infinity } = query;
      checkListLimit(limit);
      if (this.#run.writes.some((operation) => changesUnder(operation, listing.prefix)))
        throw wrongUse("`list` cannot show the writes of its transaction; list before you write");
      const items: Item[] = [];
      const list = (each: TxListing, max = limit) => this.#run.reads.list(each, max);
      // An index may read samples, which decide nothing that the function sees.
      const entries = onBehalfOf(undefined, () => listing.entries?.(list) ?? list(listing));
      for (const entry of await entries) {
        this.#run.overwrites.noteRead(read, entry.key, []);
        const item = await listing.itemOf(entry);
        if (item !== null) items.push(item);
      }
      return items;
    });
  }

  /**
   * Resolves to the matches, with the puts and deletes of this transaction. A change of any key that the node has scanned is a
   * conflict. The lists and queries of a transaction scan at most 1,000 keys, so a large store needs an index.
   */
  findMany<T>(store: StoreInTx<T>, query: TxQuery<NotInferred<T>> = {}): Promise<TxItem<T>[]> {
    return this.#run.reading(async (read) =>
      this.#find(store, { given: checkOptions("tx.findMany", query), read }),
    );
  }

  /** The first item that `findMany` would return, or undefined. */
  findFirst<T>(
    store: StoreInTx<T>,
    query: Omit<TxQuery<NotInferred<T>>, "limit">,
  ): Promise<TxItem<T> | undefined> {
    return this.#run.reading(async (read) => {
      const given = checkOptions("tx.findFirst", query);
      return (await this.#find(store, { given, read, limit: 1 }))[0];
    });
  }

  /** The number of items that `findMany` would return. */
  count<T>(
    store: StoreInTx<T>,
    query: Pick<TxQuery<NotInferred<T>>, "where" | "flat"> = {},
  ): Promise<number> {
    return this.#run.reading(async () => {
      const given = checkOptions("tx.count", query);
      return (await this.#storeOf(store).matches(this.#run, { given, read: null })).length;
    });
  }

  async #find<T>(store: StoreInTx<T>, query: QueryOfRun): Promise<TxItem<T>[]> {
    const { decode, keyOf, matches } = this.#storeOf(store);
    const cut = keyOf("").length;
    return (await matches(this.#run, query)).map(({ key, value }) => ({
      key: key.slice(cut),
      value: decode(key, value),
    }));
  }

  /**
   * A key that the transaction has read keeps the stored parts that the schema hides, as in `update`. Throws `bad_request` for a
   * put that may undo another write of the function, as if two parallel parts change one key.
   */
  put<T>(
    store: StoreInTx<T>,
    key: string,
    value: NotInferred<T>,
    options: TxPutOptions = {},
  ): void {
    this.#run.adding((txn) => {
      const parts = this.#storeOf(store);
      const { ttl, expiresAt, lease, contentType } = checkOptions("tx.put", options);
      const whole = parts.keyOf(key);
      const { reads, overwrites } = this.#run;
      const old = reads.seen(whole);
      const wasRead =
        old !== undefined || overwrites.hasRead(whole) || reads.countOfReadsPast(whole) > 0;
      const isNew = this.#run.writes.some((each) => isDeletion(each) && changes(each, whole));
      const given = Object.entries({ ttl, expiresAt, lease, contentType });
      const keeps = wasRead && ttl === undefined && (expiresAt ?? lease ?? null) === null;
      txn.do({
        op: "put",
        key: whole,
        ...parts.putOf(whole, value, isNew ? "none" : old),
        ...Object.fromEntries(given.filter(([, option]) => (option ?? null) !== null)),
        ...(keeps && { ttl: "keep" }),
      });
    });
  }

  delete<T>(store: StoreInTx<T>, key: string): void {
    this.#run.adding((txn) =>
      txn.do(withOnlyKeys({ op: "delete", key: this.#storeOf(store).keyOf(key) } as const)),
    );
  }

  /** Adds a job. It counts as two operations. */
  add<Value>(
    queue: QueueInTx<Value>,
    value: NotInferred<Value>,
    options?: AddOptions & GroupOptions & OutputOptions,
  ): void {
    this.#run.adding((txn) => {
      if (typeof (queue as Partial<typeof queue> | null)?.adding !== "function")
        throw wrongUse("`add` takes a queue, as in `tx.add(kv.jobs(name), value)`", "queue");
      txn.and(queue.adding(value, options) as Transaction);
    });
  }

  /**
   * Sends a job a signal, as `signal` of its queue does. The whole transaction rejects with `not_found` unless the job waits, runs
   * or has failed, and with `conflict` if its wait has timed out.
   */
  signal(queue: JobsInTx, id: JobId, name: string, value?: unknown): void {
    this.#run.adding((txn) => {
      if (typeof (queue as Partial<typeof queue> | null)?.signalling !== "function")
        throw wrongUse("`signal` takes a queue, as in `tx.signal(orders, id, name)`", "queue");
      txn.and(queue.signalling(id, name, value) as Transaction);
    });
  }

  /**
   * Cancels a job that waits, runs or has failed, and frees its id. A missing job is no error. The nodes cancel its descendants
   * after the commit, unless `children` is false.
   */
  cancel(queue: JobsInTx, id: JobId, options?: { readonly children?: boolean }): void {
    this.#run.adding((txn) => {
      if (typeof (queue as Partial<typeof queue> | null)?.cancelling !== "function")
        throw wrongUse("`cancel` takes a queue, as in `tx.cancel(orders, id)`", "queue");
      txn.and(queue.cancelling(id, options) as Transaction);
    });
  }

  /** Appends a message to a stream, and creates the stream if it is missing. */
  append<Message>(stream: StreamInTx<Message>, message: NotInferred<Message>): void {
    this.#run.adding((txn) => {
      if (typeof (stream as Partial<typeof stream> | null)?.appending !== "function")
        throw wrongUse(
          "`append` takes a stream, as in `tx.append(kv.stream(name), message)`",
          "stream",
        );
      txn.and(stream.appending(message) as Transaction);
    });
  }

  /** Adds conditions, such as the token of a lock. If they fail in two runs, the transaction rejects with `conflict`. */
  when(...conditions: readonly Condition[]): this {
    this.#run.adding((txn) => txn.when(...conditions));
    return this;
  }

  /** Adds operations on whole keys, such as `incr`. */
  do(...operations: readonly (AnyOperation | TouchOperation)[]): this {
    this.#run.adding((txn) => txn.do(...(operations as readonly AnyOperation[])));
    return this;
  }

  /** Appends the conditions and operations of a transaction, such as one of a typed store. */
  and(part: PreparableCommit<unknown>): this;
  and(...parts: unknown[]): this {
    this.#run.adding((txn) => {
      txn.and(...(parts as [Transaction]));
      if (txn[partsOfCommit].hasOtherwise) throw wrongUse(noOtherwise, "part");
    });
    return this;
  }

  /** For programs that no compiler has checked. */
  protected commit(): void {
    this.#run.adding(() => {
      throw wrongUse("the transaction commits when its function returns; leave out `commit`");
    });
  }

  protected otherwise(): void {
    this.#run.adding(() => {
      throw wrongUse(noOtherwise);
    });
  }

  #storeOf<T>(store: StoreInTx<T>): TxStore<T> {
    if (typeof (store as Partial<typeof store> | null)?.[storeOfTx] !== "function") {
      const example = "`tx.get(users, key)`; for untyped keys, use `kv.typed(text)`";
      throw wrongUse(`the first argument is a store, as in ${example}`, "store");
    }
    const parts = store[storeOfTx]();
    this.#run.checkClientOf(parts.txn);
    return parts;
  }
}

const noOtherwise =
  "a function's transaction has no `otherwise`, because the function runs again if a condition is not met";
