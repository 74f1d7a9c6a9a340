/**
 * Parses a page of one of SQLite's b-trees (https://www.sqlite.org/fileformat2.html#b_tree_pages).
 *
 * A *table* is ordered by rowid, and has its records in the leaves. An *index* is ordered by its records, and has them in
 * all pages. Each cell of an interior page points to the child before it. The end of a long record lies in a chain of
 * overflow pages.
 *
 * The bytes may be outdated or damaged. Then a result is wrong, or a `RangeError` is thrown.
 */

import type { Buffer } from "node:buffer";
import { pageBytes } from "../tables/schema.ts";

/** A text has one character for each byte of its UTF-8, so that texts compare as in SQLite. A blob is null. */
export type Column = number | string | null;

/** The place of a record in its page. */
export interface Payload {
  readonly start: number;
  readonly localBytes: number;
  readonly bytes: number;
  /** The first overflow page, or 0. */
  readonly overflow: number;
}

/** Bytes of a record in an overflow page. They follow the number of the next page. */
export const overflowBytes: number = pageBytes - 4;

const [indexInterior, tableInterior, indexLeaf, tableLeaf] = [2, 5, 10, 13];
const localBytesMin = Math.floor(((pageBytes - 12) * 32) / 255) - 23;
const indexLocalBytesMax = Math.floor(((pageBytes - 12) * 64) / 255) - 23;
const tableLocalBytesMax = pageBytes - 35;
const mappedPages = Math.floor(pageBytes / 5) + 1;

/** The page that stores the parent of `page`. SQLite changes it when it moves or frees the page. */
export const pointerMapOf = (page: number): number =>
  Math.floor((page - 2) / mappedPages) * mappedPages + 2;

/** Valid as long as its bytes do not change. */
export class TreePage {
  readonly bytes: Buffer;
  readonly isLeaf: boolean;
  readonly cellCount: number;
  readonly #isTable: boolean;
  readonly #pointersStart: number;

  constructor(bytes: Buffer) {
    const type = bytes[0];
    this.bytes = bytes;
    this.isLeaf = type === indexLeaf || type === tableLeaf;
    this.cellCount = bytes.readUInt16BE(3);
    this.#isTable = type === tableInterior || type === tableLeaf;
    this.#pointersStart = this.isLeaf ? 8 : 12;
    const isKnown = this.isLeaf || this.#isTable || type === indexInterior;
    if (!isKnown || this.cellCount > pageBytes / 6) throw new RangeError("not a page of a b-tree");
  }

  /** The child before a cell. For `cellCount`, the last child. */
  child(cell: number): number {
    return this.bytes.readUInt32BE(cell === this.cellCount ? 8 : this.#start(cell));
  }

  /** The first cell that is not less than `sought`, or `cellCount`. */
  search(sought: readonly Column[]): number {
    let low = 0;
    for (let high = this.cellCount; low < high;) {
      const middle = (low + high) >> 1;
      if (this.compare(middle, sought) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Compares the rowid or the first columns of a cell. Of a text, only the part in this page counts. */
  compare(cell: number, sought: readonly Column[]): number {
    const { bytes } = this;
    if (this.#isTable) {
      const start = this.#start(cell);
      return (
        varintAt(bytes, this.isLeaf ? afterVarint(bytes, start) : start + 4) - Number(sought[0])
      );
    }
    const { start, localBytes } = this.payload(cell);
    let typeAt = afterVarint(bytes, start);
    let at = start + varintAt(bytes, start);
    for (const column of sought) {
      const type = varintAt(bytes, typeAt);
      const length = lengthOf(type);
      if (typeof column === "string") {
        const common = Math.min(length, column.length);
        for (let i = 0; i < common; i++) {
          if (at + i >= start + localBytes) return 0;
          const order = (bytes[at + i] ?? 0) - column.charCodeAt(i);
          if (order !== 0) return order;
        }
        if (length !== column.length) return length - column.length;
      } else {
        const order = Number(columnAt(bytes, at, type)) - Number(column);
        if (order !== 0) return order;
      }
      typeAt = afterVarint(bytes, typeAt);
      at += length;
    }
    return 0;
  }

  get hasRecords(): boolean {
    return this.isLeaf || !this.#isTable;
  }

  payload(cell: number): Payload {
    const at = this.#start(cell) + (this.isLeaf ? 0 : 4);
    const bytes = varintAt(this.bytes, at);
    const afterLength = afterVarint(this.bytes, at);
    const start = this.#isTable ? afterVarint(this.bytes, afterLength) : afterLength;
    const localBytesMax = this.#isTable ? tableLocalBytesMax : indexLocalBytesMax;
    if (bytes <= localBytesMax) return { start, localBytes: bytes, bytes, overflow: 0 };
    const filling = localBytesMin + ((bytes - localBytesMin) % overflowBytes);
    const localBytes = filling <= localBytesMax ? filling : localBytesMin;
    return { start, localBytes, bytes, overflow: this.bytes.readUInt32BE(start + localBytes) };
  }

  get freeBytes(): number {
    const { bytes } = this;
    let free = bytes.readUInt16BE(5) - this.#pointersStart - 2 * this.cellCount;
    // Free blocks form a list in ascending order.
    for (let at = 1, next = bytes.readUInt16BE(at); next > at; next = bytes.readUInt16BE(at)) {
      at = next;
      free += bytes.readUInt16BE(at + 2);
    }
    return free;
  }

  #start(cell: number): number {
    return this.bytes.readUInt16BE(this.#pointersStart + 2 * cell);
  }
}

/** The widest table has this many columns. */
const columnsMax = 8;

/** The columns of the record at `start`. `cutBytes` are left out of its one long blob. */
export function columnsOf(bytes: Buffer, start: number, cutBytes = 0): Column[] {
  const columns: Column[] = [];
  const headerEnd = start + varintAt(bytes, start);
  let at = headerEnd;
  let typeAt = afterVarint(bytes, start);
  while (typeAt < headerEnd && columns.length < columnsMax) {
    const type = varintAt(bytes, typeAt);
    const length = lengthOf(type);
    columns.push(columnAt(bytes, at, type));
    at += length >= cutBytes ? length - cutBytes : length;
    typeAt = afterVarint(bytes, typeAt);
  }
  return columns;
}

const fixedLengths = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];

/** The bytes of a column with this serial type. */
const lengthOf = (type: number): number =>
  type < 12 ? (fixedLengths[type] ?? 0) : Math.floor((type - 12) / 2);

function columnAt(bytes: Buffer, at: number, type: number): Column {
  if (type >= 12) return type % 2 === 0 ? null : bytes.toString("latin1", at, at + lengthOf(type));
  if (type === 8 || type === 9) return type - 8;
  if (type === 6) return Number(bytes.readBigInt64BE(at));
  return type >= 1 && type <= 5 ? bytes.readIntBE(at, lengthOf(type)) : null;
}

/** kv stores no length and no rowid that needs the ninth byte of a varint. */
function varintAt(bytes: Buffer, start: number): number {
  let value = 0;
  for (let at = start; at < start + 8; at++) {
    const byte = bytes[at] ?? 0x80;
    value = value * 128 + (byte & 0x7f);
    if (byte < 0x80) return value;
  }
  throw new RangeError("invalid varint");
}

function afterVarint(bytes: Buffer, start: number): number {
  let at = start;
  while ((bytes[at] ?? 0) >= 0x80) at++;
  return at + 1;
}
