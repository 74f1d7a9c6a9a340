/**
 * Writes and reads the MessagePack forms of commands and results. Integers always have 9 bytes, texts a length of
 * at least 8 bits, and arrays a length of 16 bits. Other forms are invalid on every node.
 *
 * The length of such an array counts items, and an item is several values in a row. So a general decoder reads
 * the bytes as a stream of values (`decodeMulti`), and not as one value.
 *
 * This codec is written by hand, because `@msgpack/msgpack` writes other forms, and accepts the invalid ones. It
 * is also slower, and every write passes through here. `npm run bench -- codecs` compares the two.
 */

import { Buffer } from "node:buffer";
import { assert } from "../../base/assert.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Works on a plain `Uint8Array` too, which saves making a `Buffer`. */
export const latin1Slice: (this: Uint8Array, start: number, end: number) => string =
  Buffer.prototype.latin1Slice;

/** Floats pass through these bytes, because making a `DataView` for each takes several times as long. */
const floatView = new DataView(new ArrayBuffer(8));

/** Writes a float 64, the highest byte first. */
export function setFloatAt(data: Uint8Array, at: number, value: number): void {
  floatView.setFloat64(0, value);
  for (let i = 0; i < 8; i++) data[at + i] = floatView.getUint8(i);
}

export function floatAt(data: Uint8Array, at: number): number {
  for (let i = 0; i < 8; i++) floatView.setUint8(i, data[at + i] as number);
  return floatView.getFloat64(0);
}

/** Bytes that `Writer.field` needs for a text or value of this length. */
export const fieldBytes = (length: number): number =>
  length + (length < 0x100 ? 2 : length < 0x10000 ? 3 : 5);

function isAscii(text: string): boolean {
  let all = 0;
  for (let at = 0; at < text.length; at++) all |= text.charCodeAt(at);
  return all < 0x80;
}

/** Bytes that `Writer.text` needs. */
export const textFieldBytes = (text: string): number =>
  fieldBytes(isAscii(text) ? text.length : encoder.encode(text).byteLength);

/** Bytes that `Writer.integer` needs. */
export const int64Bytes = 9;

/** Maximum bytes of UTF-8 for one UTF-16 unit. */
export const bytesPerUnit = 3;

/** Converts integers of 64 bits, which is much faster than shifts of a `bigint`. */
const int64 = new DataView(new ArrayBuffer(8));

/** The buffer of the last writer, for the next one. Most writers know only a bound of their size, and would allocate twice. */
let spare: Uint8Array | null = null;
const spareBytesMax = 64 << 10;

export class Writer {
  readonly #data: Uint8Array;
  #at = 0;

  constructor(bytesMax: number) {
    this.#data = spare !== null && bytesMax <= spare.byteLength ? spare : new Uint8Array(bytesMax);
    if (this.#data === spare) spare = null;
  }

  byte(value: number): this {
    this.#data[this.#at++] = value;
    return this;
  }

  /**
   * A text (`code8` is 0xd9, str 8) or bytes (`code8` is 0xc4, bin 8). The codes of the forms with a length
   * of 16 and 32 bits follow.
   */
  field(code8: number, bytes: Uint8Array): this {
    const length = bytes.byteLength;
    if (length < 0x100) {
      this.byte(code8).byte(length);
    } else if (length < 0x10000) {
      this.byte(code8 + 1)
        .byte(length >>> 8)
        .byte(length & 0xff);
    } else {
      this.byte(code8 + 2).#uint32(length);
    }
    return this.encoded(bytes);
  }

  text(value: string): this {
    if (value.length >= 0x100) return this.field(0xd9, encoder.encode(value));
    // A loop writes a short text of ASCII faster than the encoder.
    const data = this.#data;
    const start = this.#at + 2;
    let all = 0;
    for (let at = 0; at < value.length; at++) {
      const unit = value.charCodeAt(at);
      data[start + at] = unit;
      all |= unit;
    }
    if (all >= 0x80) return this.field(0xd9, encoder.encode(value));
    this.byte(0xd9).byte(value.length);
    this.#at += value.length;
    return this;
  }

  textOrNil(value: string | null): this {
    return value === null ? this.byte(0xc0) : this.text(value);
  }

  bytes(value: Uint8Array): this {
    return this.field(0xc4, value);
  }

  /** Bytes that are MessagePack already. */
  encoded(bytes: Uint8Array): this {
    this.#data.set(bytes, this.#at);
    this.#at += bytes.byteLength;
    return this;
  }

  /** An int 64. */
  integer(value: bigint): this {
    int64.setBigInt64(0, value);
    return this.byte(0xd3).#uint32(int64.getUint32(0)).#uint32(int64.getUint32(4));
  }

  integerOrNil(value: bigint | null): this {
    return value === null ? this.byte(0xc0) : this.integer(value);
  }

  /** An int 64 from 0 to 2^53 − 1. A `bigint` takes several times as long. */
  count(value: number): this {
    assert(Number.isSafeInteger(value) && value >= 0, "a count is a safe integer");
    return this.byte(0xd3)
      .#uint32(Math.floor(value / 2 ** 32))
      .#uint32(value);
  }

  countOrNil(value: number | null): this {
    return value === null ? this.byte(0xc0) : this.count(value);
  }

  /** A float 64. */
  float(value: number): this {
    this.byte(0xcb);
    setFloatAt(this.#data, this.#at, value);
    this.#at += 8;
    return this;
  }

  boolean(value: boolean): this {
    return this.byte(value ? 0xc3 : 0xc2);
  }

  /** The head of an array 16. `length` values follow. */
  array(length: number): this {
    return this.byte(0xdc)
      .byte(length >>> 8)
      .byte(length & 0xff);
  }

  #uint32(value: number): this {
    return this.byte(value >>> 24)
      .byte(value >>> 16)
      .byte(value >>> 8)
      .byte(value);
  }

  /** Returns the written bytes. The writer must not be used afterwards. */
  done(): Uint8Array {
    const data = this.#data;
    if (this.#at === data.byteLength) return data;
    if (data.byteLength <= spareBytesMax) spare = data;
    return data.slice(0, this.#at);
  }
}

/**
 * Reads values one after the other. After an invalid byte the reader has failed: the methods return values
 * that mean nothing, and `isAtEnd` stays false. Callers read all fields first and then check `isAtEnd`
 * once.
 *
 * Long values are views of the data, so the data must not be changed afterwards.
 */
export class Reader {
  readonly #data: Uint8Array;
  #at: number;
  #hasFailed = false;
  #isNewer = false;

  constructor(data: Uint8Array, start = 0) {
    this.#data = data;
    this.#at = start;
  }

  /** All bytes were read, and all were valid. */
  get isAtEnd(): boolean {
    return !this.#hasFailed && this.#at === this.#data.byteLength;
  }

  byte(): number {
    const value = this.#data[this.#at++];
    if (value === undefined) this.#hasFailed = true;
    return value ?? -1;
  }

  skipNil(): boolean {
    if (this.#data[this.#at] !== 0xc0) return false;
    this.#at++;
    return true;
  }

  text(bytesMax: number): string | null {
    const start = this.#field(0xd9, bytesMax);
    if (start < 0) return null;
    if (this.#isAscii(start)) return latin1Slice.call(this.#data, start, this.#at);
    try {
      return decoder.decode(this.#data.slice(start, this.#at));
    } catch {
      this.#hasFailed = true;
      return null;
    }
  }

  /** Like `text`, but returns `last` if that is equal. A comparison costs less than a new text, which must also be hashed again. */
  repeatedText(bytesMax: number, last: string): string | null {
    const [before, start] = [this.#at, this.#field(0xd9, bytesMax)];
    if (start < 0) return null;
    let equal = this.#at - start === last.length ? 0 : Infinity;
    while (equal < last.length && this.#data[start + equal] === last.charCodeAt(equal)) equal++;
    if (equal === last.length && this.#isAscii(start)) return last;
    this.#at = before;
    return this.text(bytesMax);
  }

  textOrNil(bytesMax: number): string | null {
    return this.skipNil() ? null : this.text(bytesMax);
  }

  integer(): bigint {
    if (this.byte() !== 0xd3) this.#hasFailed = true;
    for (let at = 0; at < 8; at++) int64.setUint8(at, this.byte());
    return int64.getBigInt64(0);
  }

  integerOrNil(): bigint | null {
    return this.skipNil() ? null : this.integer();
  }

  /** An integer from 0 to `max`, which must be a safe integer. */
  count(max: number = Number.MAX_SAFE_INTEGER): number {
    if (this.byte() !== 0xd3) this.#hasFailed = true;
    let value = 0;
    // A negative integer, whose first bit is set, comes to more than 2^63 here.
    for (let i = 0; i < 8; i++) value = value * 256 + this.byte();
    if (!this.#hasFailed && value <= max) return value;
    this.#hasFailed = true;
    return 0;
  }

  countOrNil(max?: number): number | null {
    return this.skipNil() ? null : this.count(max);
  }

  /** A float 64 that is neither infinite nor NaN. */
  float(): number {
    if (this.byte() !== 0xcb || this.#at + 8 > this.#data.byteLength) this.#hasFailed = true;
    if (this.#hasFailed) return 0;
    const value = floatAt(this.#data, this.#at);
    this.#at += 8;
    if (!Number.isFinite(value)) this.#hasFailed = true;
    return value;
  }

  boolean(): boolean {
    const byte = this.byte();
    if (byte !== 0xc2 && byte !== 0xc3) this.#hasFailed = true;
    return byte === 0xc3;
  }

  /** An array of at most `lengthMax` items. `read` returns null for an invalid item. */
  list<Item>(lengthMax: number, read: (reader: Reader) => Item | null): Item[] {
    if (this.byte() !== 0xdc) this.#hasFailed = true;
    const length = this.byte() * 0x100 + this.byte();
    if (length > lengthMax) this.#hasFailed = true;
    const items: Item[] = [];
    while (items.length < length && !this.#hasFailed) {
      const item = read(this);
      if (item === null) this.#hasFailed = true;
      else items.push(item);
    }
    return items;
  }

  /** Offset of the next byte to read. The end of the data if the reader has failed. */
  get offset(): number {
    return this.#hasFailed ? this.#data.byteLength : this.#at;
  }

  /** Makes the reader fail, because a value that it returned is not allowed here. */
  fail(): void {
    this.#hasFailed = true;
  }

  /**
   * Reads a code and returns the name at that position. Position 0 is not a code. A code after the last one
   * belongs to a later version: then the reader fails, and `isNewer` is true.
   */
  oneOf<Name extends string>(names: readonly ["", ...Name[]]): Name | null {
    const code = this.byte();
    if (this.#hasFailed) return null;
    const name = names[code];
    this.#isNewer = code >= names.length;
    this.#hasFailed = name === undefined || name === "";
    return name === undefined || name === "" ? null : name;
  }

  /** Like `oneOf`, for a table with gaps. Every code from 1 on that the table lacks belongs to a later version. */
  byCode<Item>(table: readonly (Item | undefined)[]): Item | null {
    const code = this.byte();
    if (this.#hasFailed) return null;
    const item = table[code];
    this.#hasFailed = item === undefined;
    this.#isNewer = item === undefined && code > 0;
    return item ?? null;
  }

  /** The reader failed at a code that only a later version knows. */
  get isNewer(): boolean {
    return this.#isNewer;
  }

  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Bytes as a text with one character for each. */
  byteText(bytesMax: number): string | null {
    const start = this.#field(0xc4, bytesMax);
    return start < 0 ? null : latin1Slice.call(this.#data, start, this.#at);
  }

  bytes(bytesMax: number): Uint8Array {
    const start = this.#field(0xc4, bytesMax);
    return start < 0 ? new Uint8Array() : keptBytes(this.#data, start, this.#at);
  }

  /** Like `bytes`, but returns `last` if that is equal. A comparison of short bytes costs less than a copy. */
  repeatedBytes(bytesMax: number, last: Uint8Array): Uint8Array {
    const start = this.#field(0xc4, bytesMax);
    if (start < 0) return new Uint8Array();
    let equal = this.#at - start === last.length ? 0 : Infinity;
    while (equal < last.length && this.#data[start + equal] === last[equal]) equal++;
    return equal === last.length ? last : keptBytes(this.#data, start, this.#at);
  }

  /** Whether the bytes from `start` to the current offset are ASCII. */
  #isAscii(start: number): boolean {
    let all = 0;
    for (let at = start; at < this.#at; at++) all |= this.#data[at] ?? 0;
    return all < 0x80;
  }

  /** Skips a field and returns the offset of its bytes. -1 if the reader fails. */
  #field(code8: number, bytesMax: number): number {
    const width = fieldWidths[this.byte() - code8];
    if (width === undefined) {
      this.#hasFailed = true;
      return -1;
    }
    let length = 0;
    for (let i = 0; i < width; i++) length = length * 256 + this.byte();
    const end = this.#at + length;
    if (this.#hasFailed || length > bytesMax || end > this.#data.byteLength) {
      this.#hasFailed = true;
      return -1;
    }
    const start = this.#at;
    this.#at = end;
    return start;
  }
}

/** Bytes of a field's length, by its code less `code8`. */
const fieldWidths = [1, 2, 4];

/** Whether a text that was read is a valid key. */
export const isKey = (key: string | null): key is string =>
  key !== null && key !== "" && !key.includes("\0");

/** Shorter bytes are copied, because a view costs more memory than they do and is slower to read. */
const viewedBytesMin = 4 << 10;
/**
 * Bytes are copied if the whole buffer, which a view keeps in memory, is more than this many times longer.
 */
const viewedShareMax = 2;

/**
 * The bytes of `data` from `start` to `end`, to be stored for longer than `data` itself. Returns a copy, or
 * a view if that is cheaper, so `data` must not be changed afterwards.
 */
export function keptBytes(data: Uint8Array, start = 0, end = data.byteLength): Uint8Array {
  const length = end - start;
  // The `slice` of a `Buffer` returns a view, so the method of `Uint8Array` is called.
  const isCopied = length < viewedBytesMin || length * viewedShareMax < data.buffer.byteLength;
  if (isCopied) return Uint8Array.prototype.slice.call(data, start, end);
  return data.subarray(start, end);
}
