/** Stores the keys and results of idempotent requests, so that a repeated request gets the first result. */

import { must } from "../../server/base/assert.ts";
import { compareKeys } from "../../server/state/commands/key-range.ts";
import { resultLimits } from "../../server/state/keys/once.ts";
import {
  dayLife,
  queueIdOf,
  requestBytes,
  requestQueues,
  shortLife,
  type RequestPosition,
  type RequestQueue,
  type RequestRecord,
  type RequestStore,
  type ResultLimits,
} from "../../server/state/port/stored-requests.ts";
import type { SqliteDatabase } from "../sqlite/port.ts";
import { QueueKeys } from "./queue-keys.ts";
import {
  checkedRequest,
  prepareRequestStatements,
  requestRowOf,
  type RequestRow,
  type RequestStatements,
} from "./request-row.ts";
import type { StateHash } from "./state-hash.ts";
import { StoredQueue } from "./stored-queue.ts";
import type { TwinIndexes } from "./twin-indexes.ts";

/** A deleted row counts as this many written bytes, because a flush has to remove it. */
const droppedBytes = 256;

/** The state of the table in memory. A roll-back replaces it as a whole. */
interface Held {
  /** By the id of the queue. */
  readonly queues: readonly StoredQueue[];
  /** One for each queue of keys. They save a query for nearly every new request. */
  readonly filters: readonly QueueKeys[];
  /** For each key, its newest request if that is not in the table yet. */
  addedByKey: Map<string, RequestRow>;
  /**
   * The last search has found no key in this range of the table. So a chain needs one query even if the filters cannot answer,
   * because the keys of its entries are neighbours. `end` is null after the last key.
   */
  gap: { readonly start: string; readonly end: string | null } | null;
  readonly hash: StateHash;
}

/**
 * New requests wait in memory until a flush writes them, like the rows (`storage/rows/row-table.ts`).
 * Invariant: after a flush, the table has the requests that existed at the time of its `freeze`.
 */
export class RequestTable implements RequestStore {
  readonly #path: string;
  readonly #statements: RequestStatements;
  #held: Held;
  readonly limits: ResultLimits = resultLimits;
  /** Bytes of all records that were ever added or deleted. */
  writtenBytes = 0;

  constructor(database: SqliteDatabase, twins: TwinIndexes, hash: StateHash) {
    this.#path = database.path;
    this.#statements = prepareRequestStatements(database, twins);
    this.#held = this.#read(hash);
  }

  /** Hash of all stored requests. Their order does not matter. */
  get hash(): StateHash {
    return this.#held.hash;
  }

  oldest({ id }: RequestQueue): RequestPosition | null {
    return this.#queue(id).oldest;
  }

  newest({ id }: RequestQueue): RequestPosition | null {
    return this.#queue(id).newest;
  }

  find(key: string): RequestRecord | null {
    const row = this.#held.addedByKey.get(key) ?? this.#findStored(key);
    return row === null || this.#queueWith(row.number).isDropped(row.number) ? null : row;
  }

  /** The row of the table with this key and the highest number. */
  #findStored(key: string): RequestRow | null {
    if (this.#held.filters.every((filter) => filter.isNew(key)) || this.#isInGap(key)) return null;
    const end = this.#statements.keyFrom.get(key)?.["key"] ?? null;
    if (end === null || (typeof end === "string" && end !== key)) {
      this.#held.gap = { start: key, end };
      return null;
    }
    const found = this.#statements.find.get(key);
    return found && checkedRequest(this.#path, found);
  }

  #isInGap(key: string): boolean {
    const { gap } = this.#held;
    if (gap === null || compareKeys(key, gap.start) < 0) return false;
    return gap.end === null || compareKeys(key, gap.end) < 0;
  }

  at(number: number): RequestRecord | null {
    const queue = this.#queueWith(number);
    return queue.isDropped(number) ? null : queue.at(number);
  }

  add(record: RequestRecord): void {
    this.#queueWith(record.number).add(this.#noted(record));
    this.writtenBytes += requestBytes(record);
  }

  replaceNewest(record: RequestRecord): void {
    const { number } = record;
    const replaced = this.#queueWith(number).replaceNewest(this.#noted(record));
    this.#held.hash.remove(replaced.checksum, number, number);
    this.writtenBytes += record.bytesEver - replaced.bytesEver;
  }

  /** Makes the row of a record, and adds it to the hash and to the keys. */
  #noted(record: RequestRecord): RequestRow {
    const row = requestRowOf(record);
    const { number, key, checksum } = row;
    this.#held.addedByKey.set(key, row);
    this.#held.hash.add(checksum, number, number);
    return row;
  }

  dropOldest({ id }: RequestQueue): void {
    const queue = this.#queue(id);
    if (queue.oldest === null) return;
    const { number, checksum } = queue.oldest;
    this.#held.hash.remove(checksum, number, number);
    queue.dropOldest();
    this.writtenBytes += droppedBytes;
  }

  // ------------------------------------------------------------------ flushing

  /** Number of distant places in the index of keys whose changes are not flushed. */
  get scatteredCount(): number {
    return this.#held.queues.reduce((count, queue) => count + queue.scatteredCount, 0);
  }

  /** Approximate size of the index of keys, without its twin. */
  get indexBytes(): number {
    return this.#held.queues.reduce((bytes, queue) => bytes + queue.indexBytes, 0);
  }

  /** Begins a flush. It writes the current requests. Later changes wait for the next flush. */
  freeze(): void {
    for (const queue of this.#held.queues) queue.freeze();
  }

  /** Continues the flush. The caller has begun a transaction. */
  writeSome(rowsMax: number): "more" | "done" {
    let count = 0;
    for (const queue of this.#held.queues) {
      count += queue.writeSome(rowsMax - count);
      if (count >= rowsMax) return "more";
    }
    return "done";
  }

  /** The transaction of the flush is committed. */
  flushed(): void {
    const { queues, addedByKey } = this.#held;
    for (const queue of queues) queue.flushed();
    // Few requests are newer than the flush, so a new map costs less than the deletion of all others.
    const waiting = new Map<string, RequestRow>();
    for (const row of addedByKey.values())
      if (this.#queueWith(row.number).isWaiting(row.number)) waiting.set(row.key, row);
    this.#held.addedByKey = waiting;
    this.#held.gap = null;
  }

  /** The transaction of the flush was rolled back. `writeSome` starts again with the first request. */
  flushFailed(): void {
    for (const queue of this.#held.queues) queue.flushFailed();
  }

  /** Drops everything that is not in the table. `hash` is the hash of the table. */
  rollBack(hash: StateHash): void {
    this.#held = this.#read(hash);
  }

  /** Reads the ends of the queues. The time does not depend on the number of rows. */
  #read(hash: StateHash): Held {
    const queues = requestQueues.map((each) => new StoredQueue(this.#path, this.#statements, each));
    const filters = [dayLife, shortLife].map(
      ({ keys }) => new QueueKeys(must(queues[keys.id], "each queue is read")),
    );
    return { queues, filters, addedByKey: new Map(), gap: null, hash };
  }

  #queue(id: number): StoredQueue {
    return must(this.#held.queues[id], "a request is in a known queue");
  }

  #queueWith(number: number): StoredQueue {
    return this.#queue(queueIdOf(number));
  }
}
