/**
 * Writes and reads the fields of the rows of series, in few bytes.
 *
 * | field | bytes |
 * |---|---|
 * | count | 7 bits in each byte, the lowest first. The highest bit says that another byte follows |
 * | name | its length as a count, and its UTF-8 |
 * | value | a count, which is 8 × `number` + flags; the sum; unless it is a single value: count, min, max, squares |
 *
 * If all numbers of a value are small integers, each is a count with the sign in its lowest bit. Otherwise each is a
 * float 64. No number is rounded. A value does not depend on the one before, so values are moved as bytes.
 */

import { Buffer } from "node:buffer";
import { floatAt, latin1Slice, setFloatAt } from "../../../state/commands/msgpack.ts";
import { bucketOf, type Bucket } from "./series-command.ts";
import { assert } from "../../../base/assert.ts";
import type { Brand } from "../../../raft/entry.ts";

/**
 * A name with one character for each byte of its UTF-8. The operator `<` compares such texts in the order of keys,
 * and they are read without a decoder.
 */
export type PackedName = string & Brand<"PackedName">;

export const packName = (name: string): PackedName =>
  (Buffer.byteLength(name) === name.length
    ? name
    : Buffer.from(name).toString("latin1")) as PackedName;

export const packedNameAt = (bytes: Uint8Array, start: number, end: number): PackedName =>
  latin1Slice.call(bytes, start, end) as PackedName;

export const unpackName = (name: PackedName): string => Buffer.from(name, "latin1").toString();

export interface NumberedValue {
  /** The number of a bucket. */
  readonly number: number;
  /** The series counts events. */
  readonly isCount: boolean;
  readonly bucket: Bucket;
}

const countFlag = 1;
const singleFlag = 2;
const integersFlag = 4;
const flagsEnd = 8;

/** A safe integer has 53 bits. */
const countBytesMax = 8;
const floatBytes = 8;
/** A loop copies fewer bytes than this faster than a view of them is made. */
const loopedBytesMax = 64;

/** False for -0, which a count cannot hold. */
const isSmallInteger = (number: number): boolean =>
  Number.isInteger(number) && Math.abs(number) < 2 ** 48 && !Object.is(number, -0);

export class PackedWriter {
  static readonly #shared = new PackedWriter();
  #bytes = new Uint8Array();
  #at = 0;

  private constructor() {}

  /**
   * Returns the bytes that `write` writes. All calls share one buffer, because making one takes longer than packing a
   * page. So `write` must not call `pack`.
   */
  static pack(write: (writer: PackedWriter) => void): Uint8Array {
    const writer = PackedWriter.#shared;
    writer.#at = 0;
    write(writer);
    return writer.#bytes.slice(0, writer.#at);
  }

  get length(): number {
    return this.#at;
  }

  /** A safe integer that is not negative. */
  count(count: number): this {
    this.#reserve(countBytesMax);
    let rest = count;
    while (rest >= 0x80) {
      this.#bytes[this.#at++] = (rest & 0x7f) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    this.#bytes[this.#at++] = rest;
    return this;
  }

  name(name: PackedName): this {
    this.count(name.length).#reserve(name.length);
    const [bytes, start] = [this.#bytes, this.#at];
    for (let at = 0; at < name.length; at++) bytes[start + at] = name.charCodeAt(at);
    this.#at += name.length;
    return this;
  }

  value({ number, isCount, bucket: { count, min, max, sum, squares } }: NumberedValue): void {
    const isSingle =
      count === 1 && Object.is(min, sum) && Object.is(max, sum) && Object.is(squares, sum * sum);
    const areIntegers =
      isSmallInteger(sum) && (isSingle || [min, max, squares].every(isSmallInteger));
    const form = (isSingle ? singleFlag : 0) + (areIntegers ? integersFlag : 0);
    this.count(number * flagsEnd + form + (isCount ? countFlag : 0)).#number(sum, areIntegers);
    if (isSingle) return;
    this.count(count).#number(min, areIntegers);
    this.#number(max, areIntegers);
    this.#number(squares, areIntegers);
  }

  /** The number of the value's bytes, which is below 128, and then the value. */
  sizedValue(value: NumberedValue): void {
    const start = this.count(0).#at;
    this.value(value);
    this.#bytes[start - 1] = this.#at - start;
  }

  /** Appends bytes that are packed already. */
  copy(bytes: Uint8Array, start = 0, end = bytes.length): this {
    this.#reserve(end - start);
    if (end - start > loopedBytesMax) {
      this.#bytes.set(bytes.subarray(start, end), this.#at);
    } else {
      const [own, shift] = [this.#bytes, this.#at - start];
      for (let at = start; at < end; at++) own[shift + at] = bytes[at] as number;
    }
    this.#at += end - start;
    return this;
  }

  #number(number: number, isInteger: boolean): void {
    if (isInteger) {
      this.count(number < 0 ? -2 * number - 1 : 2 * number);
      return;
    }
    this.#reserve(floatBytes);
    setFloatAt(this.#bytes, this.#at, number);
    this.#at += floatBytes;
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes <= this.#bytes.length) return;
    const before = this.#bytes;
    this.#bytes = new Uint8Array(2 * (this.#at + bytes));
    this.#bytes.set(before);
  }
}

/** The checksum of a row is verified before the row is read. So invalid bytes are a bug, and the methods assert. */
export class PackedReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get offset(): number {
    return this.#at;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  count(): number {
    const first = this.#bytes[this.skip(1)] as number;
    if (first < 0x80) return first;
    let count = first & 0x7f;
    for (let factor = 0x80; ; factor *= 0x80) {
      const byte = this.#bytes[this.skip(1)] as number;
      count += (byte & 0x7f) * factor;
      assert(count <= Number.MAX_SAFE_INTEGER, "a packed count is a safe integer");
      if (byte < 0x80) return count;
    }
  }

  name(): PackedName {
    const start = this.skip(this.count());
    return packedNameAt(this.#bytes, start, this.#at);
  }

  value(): NumberedValue {
    const head = this.count();
    const flags = head & (flagsEnd - 1);
    const areIntegers = (flags & integersFlag) !== 0;
    const sum = this.#number(areIntegers);
    const bucket = (flags & singleFlag) === 0 ? this.#bucket(sum, areIntegers) : bucketOf(sum);
    return { number: (head - flags) / flagsEnd, isCount: (flags & countFlag) !== 0, bucket };
  }

  /** Skips bytes, and returns the offset of the first one. */
  skip(length: number): number {
    const start = this.#at;
    assert(length <= this.#bytes.length - start, "a packed field ends within its row");
    // An offset that the engine holds as a float would make every later access slow.
    this.#at = (start + length) | 0;
    return start;
  }

  /** Whether the bytes from `start` to the current offset are those of `name`. */
  hasSkipped(name: PackedName, start: number): boolean {
    if (this.#at - start !== name.length) return false;
    // Names differ more often in their ends.
    let at = name.length - 1;
    while (at >= 0 && this.#bytes[start + at] === name.charCodeAt(at)) at--;
    return at < 0;
  }

  #bucket(sum: number, areIntegers: boolean): Bucket {
    const count = this.count();
    const min = this.#number(areIntegers);
    const max = this.#number(areIntegers);
    return { count, min, max, sum, squares: this.#number(areIntegers) };
  }

  #number(isInteger: boolean): number {
    if (!isInteger) return floatAt(this.#bytes, this.skip(floatBytes));
    const count = this.count();
    return (count & 1) === 0 ? count / 2 : -(count + 1) / 2;
  }
}
