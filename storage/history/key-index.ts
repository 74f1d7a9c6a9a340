/**
 * The index of a segment: its keys in order, each with the places of its changes. It grows in memory while the segment
 * is written, and is then stored at the end of the file, in *blocks* of some keys. Only the first key of each block stays
 * in memory.
 */

import { firstWhere } from "../../server/state/commands/first-where.ts";
import { compareKeys, type KeyRange } from "../../server/state/commands/key-range.ts";
import { sortKeys, sortKeysInSteps } from "./key-sort.ts";
import type { RecordFile } from "./record-file.ts";

/**
 * Two numbers for each change of a key, the oldest first: its revision, counted from the start of the segment, and the
 * offset of its record. For a new deadline the offset is negative.
 */
export type Places = readonly number[];

/**
 * A key and its places. If the key has many, only the first one is here, and a third number is the offset of a record
 * with all of them. So a key that changes all the time does not slow down a scan.
 */
export type IndexedKey = readonly [key: string, places: Places];

/** The first key and the offset of each block. */
export type IndexBlocks = readonly (readonly [key: string, offset: number])[];

export interface KeyIndex {
  find(key: string): IndexedKey | null;
  /** The keys in `range`, in order. */
  scan(range: KeyRange, reverse: boolean): Generator<IndexedKey, undefined>;
  placesOf(indexed: IndexedKey): Places;
}

const blockKeysMax = 64;
/** A block ends when its keys have this many characters. */
const blockLengthMax = 16 << 10;
/** Maximum numbers of a key in its block. */
const inlineNumbersMax = 16;

/** An export scans once for each stream, while other clients write. Up to this many new keys are inserted faster than all are sorted. */
const insertedKeysMax = 512;

/** This many numbers of places take as long to store as one key. */
const numbersPerKey = 16;

export class GrowingIndex implements KeyIndex {
  /** Most keys change once in a segment. Such a key has the position of its two numbers in `#firstPlaces`, and no array. */
  readonly #places = new Map<string, number | number[]>();
  readonly #firstPlaces: number[] = [];
  /** All keys but `#added`, in order. Null if no scan has needed them since many keys were added. */
  #sorted: string[] | null = null;
  readonly #added: string[] = [];
  changeCount = 0;

  add(key: string, revision: number, offset: number): void {
    this.changeCount++;
    const places = this.#places.get(key);
    if (places === undefined) {
      this.#places.set(key, this.#firstPlaces.push(revision, offset) - 2);
      if (this.#sorted !== null && this.#added.push(key) > insertedKeysMax) this.#sorted = null;
    } else if (typeof places === "object") places.push(revision, offset);
    else this.#places.set(key, [...this.#listOf(places), revision, offset]);
  }

  #listOf(places: number | Places): Places {
    if (typeof places === "object") return places;
    return [this.#firstPlaces[places] as number, this.#firstPlaces[places + 1] as number];
  }

  find(key: string): IndexedKey | null {
    const places = this.#places.get(key);
    return places === undefined ? null : [key, this.#listOf(places)];
  }

  *scan({ start, end }: KeyRange, reverse: boolean): Generator<IndexedKey, undefined> {
    const keys = this.#keys;
    const [from, to] = [countBefore(keys, start, itself), countBefore(keys, end, itself)];
    for (let at = reverse ? to - 1 : from; at >= from && at < to; at += reverse ? -1 : 1) {
      yield this.find(keys[at] as string) as IndexedKey;
    }
  }

  placesOf([, places]: IndexedKey): Places {
    return places;
  }

  /** Appends the blocks to `file` in short steps, and yields the work of each step in keys. Add no change meanwhile. */
  *store(file: RecordFile): Generator<number, IndexBlocks> {
    const blocks: [string, number][] = [];
    const keys =
      this.#sorted === null ? yield* sortKeysInSteps(Array.from(this.#places.keys())) : this.#keys;
    for (let at = 0; at < keys.length;) {
      const first = keys[at] as string;
      const block: IndexedKey[] = [];
      for (let length = 0; at < keys.length && block.length < blockKeysMax; at++) {
        if (length >= blockLengthMax) break;
        const key = keys[at] as string;
        const places = this.#listOf(this.#places.get(key) as number | Places);
        const isInline = places.length <= inlineNumbersMax;
        block.push([
          key,
          isInline ? places : [...places.slice(0, 2), file.appendJson("index", places)],
        ]);
        length += key.length;
        if (!isInline) yield places.length / numbersPerKey;
      }
      blocks.push([first, file.appendJson("index", block)]);
      yield block.length;
    }
    return blocks;
  }

  get #keys(): string[] {
    const added = this.#added.splice(0);
    if (this.#sorted !== null) {
      for (const key of added) this.#sorted.splice(countBefore(this.#sorted, key, itself), 0, key);
      return this.#sorted;
    }
    this.#sorted = sortKeys(Array.from(this.#places.keys()));
    return this.#sorted;
  }
}

export class StoredIndex implements KeyIndex {
  readonly #file: RecordFile;
  readonly #blocks: IndexBlocks;
  /** The block that was read last. A scan of the rows looks up keys in order. */
  #recent: { readonly at: number; readonly keys: readonly IndexedKey[] } | null = null;

  constructor(file: RecordFile, blocks: IndexBlocks) {
    this.#file = file;
    this.#blocks = blocks;
  }

  find(key: string): IndexedKey | null {
    const block = this.#block(this.#blockOf(key));
    const found = block[countBefore(block, key, keyOf)];
    return found?.[0] === key ? found : null;
  }

  *scan({ start, end }: KeyRange, reverse: boolean): Generator<IndexedKey, undefined> {
    const first = Math.max(0, this.#blockOf(start));
    const last = countBefore(this.#blocks, end, keyOf) - 1;
    for (let at = reverse ? last : first; at >= first && at <= last; at += reverse ? -1 : 1) {
      const block = this.#block(at);
      const keys = block.slice(countBefore(block, start, keyOf), countBefore(block, end, keyOf));
      yield* reverse ? keys.toReversed() : keys;
    }
  }

  placesOf([, places]: IndexedKey): Places {
    if (places.length % 2 === 0) return places;
    return this.#file.readJson(places[2] as number, "index") as Places;
  }

  /** Frees the memory of the last block. */
  forget(): void {
    this.#recent = null;
  }

  /** The last block that begins with `key` or before it. -1 if all blocks begin after `key`. */
  #blockOf(key: string): number {
    const at = countBefore(this.#blocks, key, keyOf);
    return this.#blocks[at]?.[0] === key ? at : at - 1;
  }

  #block(at: number): readonly IndexedKey[] {
    const offset = this.#blocks[at]?.[1];
    if (offset === undefined) return [];
    if (this.#recent?.at !== at) {
      this.#recent = { at, keys: this.#file.readJson(offset, "index") as IndexedKey[] };
    }
    return this.#recent.keys;
  }
}

const itself = (key: string): string => key;
const keyOf = ([key]: readonly [string, unknown]): string => key;

/** The number of items of the sorted list whose keys are before `key`. */
const countBefore = <Item>(
  items: readonly Item[],
  key: string,
  read: (item: Item) => string,
): number => firstWhere(items.length, (at) => compareKeys(read(items[at] as Item), key) >= 0);
