/**
 * One queue of stored requests: a range of numbers in the table `request`. Only its two ends and its changes
 * since the last flush are in memory.
 *
 *   in the table:   ░░░░░░██████████████████
 *   in memory:                              ██████
 *                   │     │ oldest               │ newest
 *                   └ deleted, until a flush removes them
 */

import { assert, must } from "../../server/base/assert.ts";
import {
  queueIdOf,
  requestQueues,
  type RequestPosition,
  type RequestQueue,
} from "../../server/state/port/stored-requests.ts";
import type { SqliteRow } from "../sqlite/port.ts";
import { KeyScatter } from "./key-scatter.ts";
import { checkedRequest, type RequestRow, type RequestStatements } from "./request-row.ts";
import { StateDamaged } from "./state-damaged.ts";

/** A row without its result, which may be long. */
export interface QueueEnd extends RequestPosition {
  readonly key: string;
  readonly checksum: number;
}

/** Bytes of an entry of an index without its key. */
const indexEntryBytes = 12;
/** Random keys fill this part of the pages of an index. */
const filledPart = 0.8;

/** The numbers from `first` up to `end`, without `end`. */
interface Numbers {
  readonly first: number;
  readonly end: number;
}

/** What a flush changes in the table. */
interface QueueFlush {
  readonly dropped: Numbers;
  readonly added: readonly RequestRow[];
  /** The rows that the table has afterwards. */
  readonly stored: Numbers;
}

export class StoredQueue {
  readonly #path: string;
  readonly #statements: RequestStatements;
  /** Rows that are not in the table yet, by their number, in its order. The first one may replace a row of the table. */
  readonly #added = new Map<number, RequestRow>();
  /** The rows in the table after the last flush. */
  #stored: Numbers;
  /** Null if no flush is under way. */
  #flush: QueueFlush | null = null;
  /** Number of rows that the current flush has deleted or inserted. */
  #flushedCount = 0;
  #oldest: QueueEnd | null;
  #newest: QueueEnd | null;
  readonly #addedKeys = new KeyScatter();
  readonly #droppedKeys = new KeyScatter();

  constructor(path: string, statements: RequestStatements, { id, base }: RequestQueue) {
    this.#path = path;
    this.#statements = statements;
    const end = (found: SqliteRow | null): QueueEnd | null => {
      const row = found && checkedRequest(path, found);
      return row !== null && queueIdOf(row.number) === id ? endOf(row) : null;
    };
    const nextBase = requestQueues[id + 1]?.base ?? Number.MAX_SAFE_INTEGER;
    this.#oldest = end(statements.after.get(base));
    this.#newest = end(statements.before.get(nextBase));
    if ((this.#oldest === null) !== (this.#newest === null)) {
      throw new StateDamaged(path, "its stored requests are not in order");
    }
    this.#stored = this.#numbers;
  }

  get oldest(): QueueEnd | null {
    return this.#oldest;
  }

  get newest(): QueueEnd | null {
    return this.#newest;
  }

  /** Number of distant places in the index of keys whose changes are not flushed. */
  get scatteredCount(): number {
    return this.#addedKeys.count + this.#droppedKeys.count;
  }

  /** Approximate bytes that the rows in the table have in the index of keys. */
  get indexBytes(): number {
    const { first, end } = this.#stored;
    return ((end - first) * ((this.#newest?.key.length ?? 0) + indexEntryBytes)) / filledPart;
  }

  /** The numbers of the rows that are not deleted. */
  get #numbers(): Numbers {
    return { first: this.#oldest?.number ?? 0, end: (this.#newest?.number ?? -1) + 1 };
  }

  /** Whether the row with this number is deleted, even if the table still has it. */
  isDropped(number: number): boolean {
    return this.#oldest === null || number < this.#oldest.number;
  }

  /** Returns a row that is not deleted. */
  at(number: number): RequestRow {
    const added = this.#added.get(number);
    if (added !== undefined) return added;
    const found = this.#statements.at.get(number);
    if (found !== null) return checkedRequest(this.#path, found);
    throw new StateDamaged(this.#path, `the stored request ${number} is missing`);
  }

  add(row: RequestRow): void {
    this.#added.set(row.number, row);
    this.#addedKeys.add(row.key);
    this.#newest = row;
    this.#oldest ??= row;
  }

  /** Returns the row that `row` replaces. */
  replaceNewest(row: RequestRow): QueueEnd {
    const replaced = this.#newest;
    assert(replaced?.number === row.number, "only the newest row is replaced");
    this.#added.set(row.number, row);
    this.#newest = row;
    if (this.#oldest?.number === row.number) this.#oldest = row;
    return replaced;
  }

  dropOldest(): void {
    const { number, key } = must(this.#oldest, "the queue has a row");
    this.#droppedKeys.add(key);
    if (this.#newest?.number === number) this.#newest = null;
    this.#oldest = this.#newest && endOf(this.at(number + 1));
  }

  // ------------------------------------------------------------------ flushing

  /** Begins a flush. It writes the current rows. Later changes wait for the next flush. */
  freeze(): void {
    const { first, end } = this.#stored;
    const dropped = { first, end: Math.min(end, this.#oldest?.number ?? end) };
    for (const number of this.#added.keys()) {
      if (!this.isDropped(number)) break;
      this.#added.delete(number);
    }
    this.#flush = { dropped, added: [...this.#added.values()], stored: this.#numbers };
    this.#addedKeys.freeze();
    this.#droppedKeys.freeze();
    this.#flushedCount = 0;
  }

  /** Continues the flush, and returns the number of changed rows. If it is less than `rowsMax`, the flush is complete. */
  writeSome(rowsMax: number): number {
    const { dropped, added } = must(this.#flush, "requests are frozen before they are written");
    const droppedCount = dropped.end - dropped.first;
    const from = this.#flushedCount;
    const to = Math.min(from + rowsMax, droppedCount + added.length);
    if (from < droppedCount) this.#delete(dropped.first + from, Math.min(to, droppedCount) - from);
    for (let at = Math.max(from, droppedCount); at < to; at++) {
      const row = must(added[at - droppedCount], "a row is left");
      const { number, key, fingerprint, answer, timeMs, bytesEver, checksum } = row;
      if (number === this.#stored.end - 1) this.#delete(number, 1);
      this.#statements.add.run(number, key, fingerprint, answer, timeMs, bytesEver, checksum);
    }
    this.#flushedCount = to;
    return to - from;
  }

  #delete(first: number, count: number): void {
    // A hidden row would stay, and could be the oldest one after the next start.
    if (this.#statements.drop.run(first, first + count).changes < count) {
      throw new StateDamaged(this.#path, `a stored request after ${first - 1} is missing`);
    }
  }

  /** The transaction of the flush is committed. */
  flushed(): void {
    const { added, stored } = must(this.#flush, "a flush is under way");
    for (const row of added) {
      // A row that was replaced during the flush waits for the next one.
      if (this.#added.get(row.number) === row) this.#added.delete(row.number);
    }
    this.#stored = stored;
    this.#flush = null;
    this.#addedKeys.flushed();
    this.#droppedKeys.flushed();
  }

  /** The transaction of the flush was rolled back. `writeSome` starts again with the first row. */
  flushFailed(): void {
    this.#flushedCount = 0;
  }

  /** Whether the row with this number waits in memory for a flush. */
  isWaiting(number: number): boolean {
    return this.#added.has(number);
  }
}

const endOf = ({ number, key, timeMs, bytesEver, checksum }: RequestRow): QueueEnd => ({
  number,
  key,
  timeMs,
  bytesEver,
  checksum,
});
