/**
 * Changed rows that are not flushed yet. If a key is written many times between two flushes, only the last
 * row is written to the database. After a crash, the changes are applied again from the Raft log.
 *
 * A scan needs the order of the keys that are added or deleted. It finds a replaced row in the table, so these keys are not sorted.
 *
 * A row that is added and deleted between two flushes is *void*: it changes nothing in the table. Most rows of a busy queue
 * end so. The buffer drops void rows, because every sort, scan and flush would have to pass them.
 */

import { afterEveryKey, isFrom, type KeyRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { must } from "../../server/base/assert.ts";
import type { StoredVersion } from "./row-versions.ts";
import { SortedKeys } from "./sorted-keys.ts";

export interface WaitingRow {
  /** The row of this key in the table, at the time when this row is flushed. Null if there is none. */
  readonly stored: StoredVersion | null;
  /** Rowid of that row. 0 if it is unknown or there is no row. */
  rowid: number;
  /** Null: the key is deleted. Readers get this object and must not change it. */
  row: Row | null;
  /** Checksum of `row`. Unused if `row` is null. */
  checksum: number;
  /** Whether `within` yields the row. Only the buffer sets it. */
  isOrdered: boolean;
}

/** New keys are collected up to this number and then sorted together, because many are void by then. */
const recentMax = 1_024;
/** With more ranges, sorting the new keys costs less than testing them against each range. */
const emptyRangesMax = 8;
/** Up to this number of void rows stay, so that a key that comes and goes needs no query each time. */
const voidKeptMax = 256;
/** Rows are neighbours if their rowids differ only in this many last bits. A page has 16 rows of 250 bytes. */
const neighbourBits = 4;

const isVoid = ({ stored, row }: WaitingRow): boolean => stored === null && row === null;

export class RowBuffer {
  readonly #rows = new Map<string, WaitingRow>();
  /** The ordered keys. The newest ones are in `#recent`. */
  readonly #ordered = new SortedKeys();
  #recent: string[] = [];
  /** By their starts: ranges without a key in `#ordered` or among the first `tested` keys of `#recent`. */
  readonly #emptyRanges = new Map<string, { readonly end: string; tested: number }>();
  #isSorting = false;
  #orderedCount = 0;
  #voidCount = 0;
  #replacing = 0;
  /** The ranges of rowids with replaced rows. A row whose rowid is unknown has a negative number of its own. */
  readonly #places = new Set<number>();
  #addedBytes = 0;

  get size(): number {
    return this.#rows.size;
  }

  /** Number of rows that replace or delete a row of the table. */
  get replacing(): number {
    return this.#replacing;
  }

  /** Number of distant places in the table that these rows change. */
  get replacedPlaces(): number {
    return this.#places.size;
  }

  /** About the bytes of the rows whose keys the table lacks. */
  get addedBytes(): number {
    return this.#addedBytes;
  }

  /** Undefined if the key was not changed. */
  get(key: string): WaitingRow | undefined {
    return this.#rows.get(key);
  }

  /** Adds a row for a key that is not in the buffer. */
  add(key: string, waiting: WaitingRow): void {
    this.#rows.set(key, waiting);
    if (waiting.stored === null) {
      this.#addedBytes += bytesOf(waiting.row);
    } else {
      this.#replacing++;
      this.#places.add(waiting.rowid === 0 ? -this.#replacing : waiting.rowid >>> neighbourBits);
    }
    if (waiting.stored === null || waiting.row === null) this.order(key, waiting);
  }

  /** From now on, `within` yields this row. */
  order(key: string, waiting: WaitingRow): void {
    if (waiting.isOrdered) return;
    waiting.isOrdered = true;
    this.#orderedCount++;
    if (this.#recent.push(key) === recentMax) this.#sortRecent();
  }

  /** Whether a row is missing in `within`, because it only replaces a row of the table. */
  get hasUnordered(): boolean {
    return this.#orderedCount < this.#rows.size;
  }

  /** Changes a row of the buffer again. */
  replace(waiting: WaitingRow, row: Row | null, checksum: number): void {
    if (waiting.stored === null) this.#addedBytes += bytesOf(row) - bytesOf(waiting.row);
    const deleted = row === null ? waiting.row?.key : undefined;
    if (deleted !== undefined) this.order(deleted, waiting);
    if (isVoid(waiting)) this.#voidCount--;
    waiting.row = row;
    waiting.checksum = checksum;
    if (!isVoid(waiting)) return;
    if (++this.#voidCount > Math.max(voidKeptMax, this.#orderedCount / 2)) this.#dropVoid();
  }

  /** Reads all ordered keys, so call it only if most of them are void. */
  #dropVoid(): void {
    const stays = (key: string): boolean => {
      if (!isVoid(this.#rowOf(key))) return true;
      this.#rows.delete(key);
      this.#orderedCount--;
      return false;
    };
    // A read that was ended may have left keys in both places.
    if (this.#isSorting) this.#sortRecent();
    this.#emptyRanges.clear();
    this.#ordered.keepOnly(stays);
    this.#recent = this.#recent.filter(stays);
    this.#voidCount = 0;
  }

  #rowOf(key: string): WaitingRow {
    return must(this.#rows.get(key), "a key in order has a row");
  }

  /** All rows, in any order. */
  all(): IterableIterator<WaitingRow> {
    return this.#rows.values();
  }

  /**
   * Whether `within` would yield a row. A busy queue asks about the same ranges in each entry. So only the keys since the last call
   * are tested, and most keys become void before anything sorts them.
   */
  hasAnyIn(range: KeyRange): boolean {
    let empty = this.#emptyRanges.get(range.start);
    if (empty?.end !== range.end) {
      if (this.#emptyRanges.size === emptyRangesMax) this.#sortRecent();
      if (this.#ordered.hasAnyIn(range)) return true;
      this.#emptyRanges.set(range.start, (empty = { end: range.end, tested: 0 }));
    }
    const [isFromStart, isFromEnd] = [isFrom(range.start), isFrom(range.end)];
    for (; empty.tested < this.#recent.length; empty.tested++) {
      const key = this.#recent[empty.tested] as string;
      if (isFromStart(key) && !isFromEnd(key)) return true;
    }
    return false;
  }

  /** The ordered keys of a range and their rows, in the order of a scan. Change no rows during the iteration. */
  *within(range: KeyRange, reverse: boolean): Generator<[string, WaitingRow]> {
    if (this.#recent.length > 0) this.#sortRecent();
    for (const key of this.#ordered.within(range, reverse)) yield [key, this.#rowOf(key)];
  }

  /** In this order, successive keys find their lists in the cache of the processor. */
  #sortRecent(): void {
    this.#emptyRanges.clear();
    this.#isSorting = true;
    for (const key of this.#recent.toSorted()) this.#ordered.add(key);
    this.#recent = [];
    this.#isSorting = false;
  }
}

const bytesOf = (row: Row | null): number =>
  row === null ? 0 : row.key.length + row.value.byteLength;

const allKeys: KeyRange = { start: "", end: afterEveryKey };

/**
 * Maximum number of rows that are sorted by rowid. A rowid has at most 32 bits, so a rowid and a number
 * below this limit fit into one safe integer.
 */
const orderedMax = 1 << 21;

/**
 * Returns all rows in the order in which a flush should write them.
 *
 * 1. Rows that replace a row with a known rowid, ordered by rowid. So each page of the table changes only
 *    once, even if the keys are random.
 * 2. All other rows, ordered by key, because new rows also change the index.
 *
 * Add no rows during the iteration. `rowidOf` returns 0 if the rowid is unknown. `placedMax` is the maximum
 * number of rows in the first part.
 */
export function* writeOrder(
  rows: RowBuffer,
  rowidOf: (key: string) => number,
  placedMax = orderedMax,
): Generator<[string, WaitingRow]> {
  const placed = inRowidOrder(rows, rowidOf, placedMax);
  for (let at = 0; at < placed.length; at += fetchedRows) {
    const some = placed.slice(at, at + fetchedRows).map(withKey);
    for (let next = 0; next < some.length; next++) yield some[next] as [string, WaitingRow];
  }
  if (placed.length === rows.size) return;
  for (const next of rows.within(allKeys, false)) {
    const [, { row, stored, rowid }] = next;
    if (row === null || stored === null || rowid === 0) yield next;
  }
}

/** Rows are scattered in memory. In a short loop over this many rows, the processor waits for all of them at once. */
const fetchedRows = 32;

const withKey = (waiting: WaitingRow): [string, WaitingRow] => [(waiting.row as Row).key, waiting];

/** The first part of `writeOrder`. All other rows are ordered by key afterwards. */
function inRowidOrder(
  rows: RowBuffer,
  rowidOf: (key: string) => number,
  placedMax: number,
): WaitingRow[] {
  const placed: WaitingRow[] = [];
  const order = new Float64Array(Math.min(rows.size, placedMax));
  for (const waiting of rows.all()) {
    const { row, stored } = waiting;
    if (row === null || stored === null) continue;
    if (placed.length === placedMax) waiting.rowid = 0;
    else if (waiting.rowid === 0) waiting.rowid = rowidOf(row.key);
    if (waiting.rowid === 0) {
      rows.order(row.key, waiting);
      continue;
    }
    order[placed.length] = waiting.rowid * orderedMax + placed.length;
    placed.push(waiting);
  }
  order.subarray(0, placed.length).sort();
  return placed.map((_, at) => placed[(order[at] as number) & (orderedMax - 1)] as WaitingRow);
}
