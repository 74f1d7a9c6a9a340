/**
 * Caches small rows of the table. A cached row needs no database query and no verification. Large rows gain
 * little, and would displace many small ones.
 */

import type { Row } from "../../server/state/commands/row.ts";
import type { Index } from "../../server/raft/entry.ts";
import { isReadOften } from "../../server/state/rows/row-kinds.ts";
import { KeyedRing, type Place } from "./keyed-ring.ts";

/**
 * Maximum memory of the cache, enough for 100,000 rows of 100 bytes. The hash table takes up to 1 MiB more.
 * Nothing is allocated before the first read.
 */
const bytesMax = 15 << 20;
export const cachedValueBytesMax = 1 << 10;
/** The cache stores the number of a content type. If there are more types, the cache is cleared. */
const typesMax = 256;

/**
 * The lower 16 bits are the number of the content type. The upper bits tell what the last number of the
 * item is.
 */
const typeWord = 0;
const endShift = 16;
const lengthWord = 1;
const revisionNumber = 0;
const createRevisionNumber = 1;
/** Size of the last number. */
const endBytes = 8;

const noEnd = 0;
const expiresEnd = 1;
const leaseEnd = 2;

export class RowCache {
  readonly #ring = new KeyedRing({ bytesMax });
  readonly #types: (string | null)[] = [];
  readonly #typeNumbers = new Map<string | null, number>();
  /** The runtime may end a method during its read. If that leaves an `add` half done, the next use clears the cache. */
  #isAdding = false;

  /** Null if the row is not in the cache. The caller owns the value. */
  get(key: string): Row | null {
    const ring = this.#ring;
    const place = this.#find(key);
    if (place === 0) return null;
    const type = ring.word(place, typeWord);
    const value = ring.bytes(place, ring.word(place, lengthWord));
    const contentType = this.#types[type & (typesMax - 1)] as string | null;
    const revision = ring.number(place, revisionNumber) as Index;
    const createRevision = ring.number(place, createRevisionNumber) as Index;
    const row = { key, value, contentType, revision, createRevision };
    const end = type >>> endShift;
    if (end === noEnd) return row;
    const number = ring.lastNumber(place);
    return end === expiresEnd ? { ...row, expiresMs: number } : { ...row, lease: number };
  }

  /** Adds a row that was read from the table and verified. */
  add(row: Row): void {
    if (!isWorthCaching(row) || this.#find(row.key) !== 0) return;
    this.#isAdding = true;
    const type = this.#typeNumber(row.contentType);
    const place = this.#ring.add(row.key, neededBytes(row));
    if (place !== 0) this.#fill(place, row, type);
    this.#isAdding = false;
  }

  /** Call this when the table changes. Null: the row is deleted. */
  written(key: string, row: Row | null): void {
    const place = this.#find(key);
    if (place === 0) return;
    if (row !== null && neededBytes(row) <= this.#ring.room(place)) {
      const type = this.#typeNumbers.get(row.contentType);
      if (type !== undefined) {
        this.#fill(place, row, type);
        return;
      }
    }
    this.#ring.remove(place);
    if (row !== null) this.add(row);
  }

  /** From now on, the cache has at most `part` of its size. */
  resize(part: number): void {
    this.#ring.resize(part);
  }

  has(key: string): boolean {
    return this.#find(key) !== 0;
  }

  clear(): void {
    this.#ring.clear();
    this.#types.length = 0;
    this.#typeNumbers.clear();
  }

  #find(key: string): Place {
    if (this.#isAdding) {
      this.clear();
      this.#isAdding = false;
    }
    return this.#ring.find(key);
  }

  #fill(place: Place, row: Row, type: number): void {
    const { value, revision, createRevision, expiresMs, lease } = row;
    const ring = this.#ring;
    const end = expiresMs === undefined ? (lease === undefined ? noEnd : leaseEnd) : expiresEnd;
    ring.setWord(place, typeWord, type | (end << endShift));
    ring.setWord(place, lengthWord, value.byteLength);
    ring.setNumber(place, revisionNumber, revision);
    ring.setNumber(place, createRevisionNumber, createRevision);
    ring.setBytes(place, value);
    if (end !== noEnd) ring.setLastNumber(place, (expiresMs ?? lease) as number);
  }

  #typeNumber(type: string | null): number {
    const known = this.#typeNumbers.get(type);
    if (known !== undefined) return known;
    if (this.#types.length === typesMax) this.clear();
    this.#typeNumbers.set(type, this.#types.length);
    return this.#types.push(type) - 1;
  }
}

const isWorthCaching = (row: Row): boolean =>
  row.value.byteLength <= cachedValueBytesMax || isReadOften(row);

const neededBytes = ({ value, expiresMs, lease }: Row): number =>
  value.byteLength + (expiresMs === undefined && lease === undefined ? 0 : endBytes);
