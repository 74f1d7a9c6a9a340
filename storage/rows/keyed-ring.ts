/**
 * A compact cache of small items by key. If it is full, the oldest items are removed. One JavaScript object
 * for each item would take several times the memory, and the garbage collector would visit all of them
 * again and again.
 *
 * Items lie one after the other in chunks of bytes. When all chunks are full, the oldest one is emptied and
 * used again. A hash table finds the items: the hash of the key selects a bucket with eight slots, and a
 * slot has the place of an item and some more bits of the hash. Then the whole key is compared, so two keys
 * with equal hashes are never confused. An attacker who chooses many keys with equal hashes only fills one
 * bucket, which then replaces its own items.
 */

import { assert } from "../../server/base/assert.ts";
import { hashOfText } from "../tables/text-hash.ts";

/** Size of a chunk. This is also the smallest size of a ring with items. */
const chunkBytes = 64 << 10;
/** Items begin at multiples of 8 bytes. A place counts these units. */
const chunkPlaces = chunkBytes / 8;
const chunkShift = Math.log2(chunkPlaces);

/** The lower bits of a slot are the place, the upper bits are from the hash. Place 0 is no item. */
const placeBits = 21;
const placeMask = (1 << placeBits) - 1;
/** Maximum number of chunks that a place can address. */
const mostChunks = 1 << (placeBits - chunkShift);

const slotsPerBucket = 8;
const firstBuckets = 1 << 7;
/** Maximum size of the hash table. If there are more items than slots, buckets replace their items. */
const tableBytesMax = 1 << 20;

/**
 * An item begins with words of 32 bits: the hash of its key, its shape, and two words for the user of the
 * ring.
 */
const hashWord = 0;
const shapeWord = 1;
const ownWords = 2;
const ownNumbers = 2;
/** Then come two numbers of 64 bits for the user of the ring, at this place in the item, and then the key. */
const numbersPlace = 2;
const keyByte = 8 * (numbersPlace + ownNumbers);

/**
 * Bits of the shape: bit 0 is set if the key has two bytes for each character. Then come the length of the
 * key, and the size of the item in units of 8 bytes.
 */
const unitsShift = 1;
const unitsMask = 0x1fff;
const placesShift = 14;

/** Maximum bytes of an item. Longer items are not stored. */
export const itemBytesMax = chunkBytes / 2;

interface Chunk {
  readonly bytes: Uint8Array;
  readonly words: Uint32Array;
  readonly numbers: Float64Array;
  /** Place after the last item. */
  end: number;
}

export interface KeyedRingOptions {
  /** Size of all chunks: a multiple of 64 KiB, at most 16 MiB. The hash table takes up to 1 MiB more. */
  readonly bytesMax: number;
}

/**
 * Position of an item, valid until the next `add` or `clear`. 0 if there is no item. Invariant: every place
 * in the hash table is that of an item in a chunk. An item without a slot is deleted, but keeps its bytes
 * until its chunk is emptied.
 */
export type Place = number;

export class KeyedRing {
  readonly #wholeChunks: number;
  #chunksMax: number;
  readonly #chunks: Chunk[] = [];
  /** Index of the chunk that new items are added to. */
  #current = -1;
  #slots = new Int32Array(0);
  #bucketMask = 0;
  #count = 0;

  constructor({ bytesMax }: KeyedRingOptions) {
    this.#chunksMax = bytesMax / chunkBytes;
    this.#wholeChunks = this.#chunksMax;
    const isSound = Number.isInteger(this.#chunksMax) && this.#chunksMax > 1;
    assert(isSound && this.#chunksMax <= mostChunks, "a ring has 2 to 256 chunks");
  }

  /** Number of items that `find` can find. */
  get count(): number {
    return this.#count;
  }

  /** Allocated bytes. */
  get byteLength(): number {
    return this.#chunks.length * chunkBytes + this.#slots.byteLength;
  }

  find(key: string): Place {
    if (this.#count === 0) return 0;
    const hash = hashOfText(key);
    const first = (hash & this.#bucketMask) * slotsPerBucket;
    for (let at = first; at < first + slotsPerBucket; at++) {
      const slot = this.#slots[at] as number;
      if (((slot ^ hash) & ~placeMask) !== 0) continue;
      const place = slot & placeMask;
      if (place !== 0 && this.#isKeyAt(place, key)) return place;
    }
    return 0;
  }

  /**
   * Adds an item for a key that is not in the ring. Call the setters afterwards, because its fields have
   * old content. `bytesLength` is the room for `setBytes`. Returns 0 if the item is too long.
   */
  add(key: string, bytesLength: number): Place {
    const unitBytes = isWide(key) ? 2 : 1;
    const length = keyByte + key.length * unitBytes + bytesLength;
    if (length > itemBytesMax || key.length > unitsMask) return 0;
    const places = (length + 7) >>> 3;
    const place = this.#makeRoom(places);
    const { bytes, words } = this.#chunkOf(place);
    const at = place & (chunkPlaces - 1);
    const hash = hashOfText(key);
    words[2 * at + hashWord] = hash;
    words[2 * at + shapeWord] =
      (unitBytes - 1) | (key.length << unitsShift) | (places << placesShift);
    writeKey(key, bytes, { at: 8 * at + keyByte, unitBytes });
    const isFull = this.#count >= this.#slots.length / 2;
    if (isFull && this.#slots.byteLength < tableBytesMax) this.#growTable();
    this.#putInto(this.#slots, hash, place);
    return place;
  }

  /** Removes an item that `find` has returned. */
  remove(place: Place): void {
    const { words } = this.#chunkOf(place);
    const hash = words[2 * (place & (chunkPlaces - 1)) + hashWord] as number;
    const first = (hash & this.#bucketMask) * slotsPerBucket;
    for (let at = first; at < first + slotsPerBucket; at++) {
      if (((this.#slots[at] as number) & placeMask) !== place) continue;
      this.#slots[at] = 0;
      this.#count--;
      return;
    }
  }

  /** From now on, the ring has at most `part` of its size. If it is larger than that, it is cleared. */
  resize(part: number): void {
    this.#chunksMax = Math.max(2, Math.floor(part * this.#wholeChunks));
    if (this.#chunks.length > this.#chunksMax) this.clear();
  }

  clear(): void {
    this.#chunks.length = 0;
    this.#current = -1;
    this.#slots = new Int32Array(0);
    this.#bucketMask = 0;
    this.#count = 0;
  }

  /** One of two unsigned numbers of 32 bits. */
  word(place: Place, which: 0 | 1): number {
    const at = 2 * (place & (chunkPlaces - 1)) + ownWords + which;
    return this.#chunkOf(place).words[at] as number;
  }

  setWord(place: Place, which: 0 | 1, word: number): void {
    const at = 2 * (place & (chunkPlaces - 1)) + ownWords + which;
    this.#chunkOf(place).words[at] = word;
  }

  /** One of two floating-point numbers. */
  number(place: Place, which: 0 | 1): number {
    const at = (place & (chunkPlaces - 1)) + numbersPlace + which;
    return this.#chunkOf(place).numbers[at] as number;
  }

  setNumber(place: Place, which: 0 | 1, number: number): void {
    const at = (place & (chunkPlaces - 1)) + numbersPlace + which;
    this.#chunkOf(place).numbers[at] = number;
  }

  /** Returns a copy of the first `length` bytes. */
  bytes(place: Place, length: number): Uint8Array {
    const { bytes, words } = this.#chunkOf(place);
    const at = place & (chunkPlaces - 1);
    const from = 8 * at + bytesByte(words[2 * at + shapeWord] as number);
    return bytes.slice(from, from + length);
  }

  /** `from` has at most `room` bytes. */
  setBytes(place: Place, from: Uint8Array): void {
    const { bytes, words } = this.#chunkOf(place);
    const at = place & (chunkPlaces - 1);
    bytes.set(from, 8 * at + bytesByte(words[2 * at + shapeWord] as number));
  }

  /** Room for `setBytes`. */
  room(place: Place): number {
    const { words } = this.#chunkOf(place);
    const shape = words[2 * (place & (chunkPlaces - 1)) + shapeWord] as number;
    return 8 * (shape >>> placesShift) - bytesByte(shape);
  }

  /** A number in the last 8 bytes of the room. */
  lastNumber(place: Place): number {
    const { numbers, words } = this.#chunkOf(place);
    const at = place & (chunkPlaces - 1);
    return numbers[at + ((words[2 * at + shapeWord] as number) >>> placesShift) - 1] as number;
  }

  setLastNumber(place: Place, number: number): void {
    const { numbers, words } = this.#chunkOf(place);
    const at = place & (chunkPlaces - 1);
    numbers[at + ((words[2 * at + shapeWord] as number) >>> placesShift) - 1] = number;
  }

  #chunkOf(place: Place): Chunk {
    return this.#chunks[place >>> chunkShift] as Chunk;
  }

  #isKeyAt(place: Place, key: string): boolean {
    const { bytes, words } = this.#chunkOf(place);
    const at = place & (chunkPlaces - 1);
    const shape = words[2 * at + shapeWord] as number;
    const { length } = key;
    if (((shape >>> unitsShift) & unitsMask) !== length) return false;
    let byte = 8 * at + keyByte;
    if ((shape & 1) === 0) {
      for (let i = 0; i < length; i++) {
        if (bytes[byte + i] !== key.charCodeAt(i)) return false;
      }
      return true;
    }
    for (let i = 0; i < length; i++, byte += 2) {
      const unit = (bytes[byte] as number) | ((bytes[byte + 1] as number) << 8);
      if (unit !== key.charCodeAt(i)) return false;
    }
    return true;
  }

  #makeRoom(places: number): Place {
    let chunk = this.#chunks[this.#current];
    if (chunk === undefined || chunk.end + places > chunkPlaces) chunk = this.#nextChunk();
    const place = this.#current * chunkPlaces + chunk.end;
    chunk.end += places;
    return place;
  }

  #nextChunk(): Chunk {
    this.#current = (this.#current + 1) % this.#chunksMax;
    const oldest = this.#chunks[this.#current];
    if (oldest !== undefined) {
      this.#forget(oldest);
      return oldest;
    }
    const buffer = new ArrayBuffer(chunkBytes);
    const chunk = {
      bytes: new Uint8Array(buffer),
      words: new Uint32Array(buffer),
      numbers: new Float64Array(buffer),
      end: this.#firstPlace,
    };
    this.#chunks.push(chunk);
    return chunk;
  }

  /** First place in the current chunk. Place 0 stays unused. */
  get #firstPlace(): number {
    return this.#current === 0 ? 1 : 0;
  }

  #forget(chunk: Chunk): void {
    const base = this.#current * chunkPlaces;
    for (let at = this.#firstPlace; at < chunk.end;) {
      this.remove(base + at);
      at += (chunk.words[2 * at + shapeWord] as number) >>> placesShift;
    }
    chunk.end = this.#firstPlace;
  }

  #growTable(): void {
    const old = this.#slots;
    const buckets = Math.max(firstBuckets, (2 * old.length) / slotsPerBucket);
    const slots = new Int32Array(buckets * slotsPerBucket);
    this.#bucketMask = buckets - 1;
    this.#count = 0;
    for (const slot of old) {
      const place = slot & placeMask;
      if (place === 0) continue;
      const { words } = this.#chunkOf(place);
      const hash = words[2 * (place & (chunkPlaces - 1)) + hashWord] as number;
      this.#putInto(slots, hash, place);
    }
    this.#slots = slots;
  }

  #putInto(slots: Int32Array, hash: number, place: Place): void {
    const slot = (hash & ~placeMask) | place;
    const first = (hash & this.#bucketMask) * slotsPerBucket;
    for (let at = first; at < first + slotsPerBucket; at++) {
      if (slots[at] !== 0) continue;
      slots[at] = slot;
      this.#count++;
      return;
    }
    slots[first + (place & (slotsPerBucket - 1))] = slot;
  }
}

/** Offset of the bytes in an item with this shape. */
const bytesByte = (shape: number): number =>
  keyByte + (((shape >>> unitsShift) & unitsMask) << (shape & 1));

/** True if a character of the key needs two bytes. */
function isWide(key: string): boolean {
  let all = 0;
  for (let i = 0; i < key.length; i++) all |= key.charCodeAt(i);
  return all > 0xff;
}

function writeKey(
  key: string,
  bytes: Uint8Array,
  { at, unitBytes }: { readonly at: number; readonly unitBytes: number },
): void {
  for (let i = 0; i < key.length; i++) {
    const unit = key.charCodeAt(i);
    bytes[at + i * unitBytes] = unit;
    if (unitBytes === 2) bytes[at + 2 * i + 1] = unit >>> 8;
  }
}
