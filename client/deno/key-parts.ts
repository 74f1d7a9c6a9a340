/** Writes and reads the keys of Deno KV, which are lists of parts. Each part begins with its type, as in the tuples of FoundationDB. */

import { bytesInView } from "../v8/inner-type.ts";
import { bytesOf, textOf } from "../values/bytes.ts";

export type DenoKeyPart = Uint8Array | string | number | bigint | boolean;
export type DenoKey = readonly DenoKeyPart[];

/** The types of parts. Between `bigNegative` and `bigPositive`, the distance to `zero` is the number of bytes. */
const types = {
  bytes: 1,
  text: 2,
  bigNegative: 11,
  zero: 20,
  bigPositive: 29,
  double: 33,
} as const;
const [no, yes] = [38, 39];

/** The bytes sort as Deno sorts the keys. Throws a `TypeError` if `key` is not a list of parts. */
export function denoKeyOf(key: DenoKey): Uint8Array {
  if (!Array.isArray(key)) throw new TypeError('a key is an array of parts, such as ["users", 7]');
  return Uint8Array.from(Array.from(key, bytesOfPart).flat());
}

function bytesOfPart(part: unknown): number[] {
  // UTF-8 would replace the half, so different keys would become one.
  if (typeof part === "string" && !part.isWellFormed())
    throw new TypeError(
      "the part of a key contains half of a surrogate pair; use `toWellFormed()`",
    );
  if (typeof part === "string") return [types.text, ...escaped(bytesOf(part))];
  if (ArrayBuffer.isView(part)) return [types.bytes, ...escaped(bytesInView(part))];
  if (typeof part === "bigint") return bytesOfInteger(part);
  if (typeof part === "number") return [types.double, ...bytesOfDouble(part)];
  if (typeof part === "boolean") return [part ? yes : no];
  const given = part === null ? "null" : typeof part;
  throw new TypeError(
    `expected string, number, bigint, ArrayBufferView, boolean as the part of a key, not ${given}`,
  );
}

function* escaped(bytes: Uint8Array): Generator<number> {
  for (const byte of bytes) {
    yield byte;
    if (byte === 0) yield 0xff;
  }
  yield 0;
}

function bytesOfInteger(value: bigint): number[] {
  const isNegative = value < 0n;
  const mask = isNegative ? 0xff : 0;
  const bytes: number[] = [];
  for (let rest = isNegative ? -value : value; rest > 0n; rest >>= 8n) {
    if (bytes.length === 0xff) throw new TypeError("a bigint in a key has at most 255 bytes");
    bytes.unshift(Number(rest & 0xffn) ^ mask);
  }
  const { length } = bytes;
  if (length <= 8) return [types.zero + (isNegative ? -length : length), ...bytes];
  return [isNegative ? types.bigNegative : types.bigPositive, length ^ mask, ...bytes];
}

function bytesOfDouble(value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  // The bits of a NaN depend on how it was computed.
  if (Number.isNaN(value)) bytes.set([0x7f, 0xf8]);
  else new DataView(bytes.buffer).setFloat64(0, value);
  const isNegative = (bytes[0] ?? 0) >= 0x80;
  return bytes.map((byte, at) => byte ^ (isNegative ? 0xff : at === 0 ? 0x80 : 0));
}

/** Throws a `TypeError` if the bytes are not a key. */
export function partsOfDenoKey(key: Uint8Array): DenoKeyPart[] {
  const parts: DenoKeyPart[] = [];
  for (let at = 0; at < key.length;) {
    const type = key[at++] ?? 0;
    if (type === types.bytes || type === types.text) {
      const { bytes, end } = escapedAt(key, at);
      parts.push(type === types.text ? textOf(bytes) : bytes);
      at = end;
    } else if (type >= types.bigNegative && type <= types.bigPositive) {
      const { value, end } = integerAt(key, at, type);
      parts.push(value);
      at = end;
    } else if (type === types.double) {
      parts.push(doubleOf(partOf(key, at, 8)));
      at += 8;
    } else if (type === no || type === yes) parts.push(type === yes);
    else throw new TypeError(`a key of Deno KV has no part of type ${type}`);
  }
  return parts;
}

function partOf(key: Uint8Array, at: number, count: number): Uint8Array {
  if (at + count > key.length) throw new TypeError("a key of Deno KV ends too early");
  return bytesInView(key.subarray(at, at + count));
}

/** The part ends with a zero. A zero in the part is followed by 255. */
function escapedAt(key: Uint8Array, start: number): { bytes: Uint8Array; end: number } {
  const bytes: number[] = [];
  for (let at = start; at < key.length; at++) {
    const byte = key[at] ?? 0;
    if (byte === 0 && key[at + 1] !== 0xff) return { bytes: Uint8Array.from(bytes), end: at + 1 };
    if (byte === 0) at++;
    bytes.push(byte);
  }
  throw new TypeError("a key of Deno KV ends too early");
}

/** The bits of a negative number are inverted, so that the order of the bytes is that of the numbers. */
function integerAt(key: Uint8Array, start: number, type: number): { value: bigint; end: number } {
  const isNegative = type < types.zero;
  const mask = isNegative ? 0xff : 0;
  const isBig = type === types.bigNegative || type === types.bigPositive;
  const at = isBig ? start + 1 : start;
  const count = isBig ? (partOf(key, start, 1)[0] ?? 0) ^ mask : Math.abs(type - types.zero);
  let value = 0n;
  for (const byte of partOf(key, at, count)) value = (value << 8n) | BigInt(byte ^ mask);
  return { value: isNegative ? -value : value, end: at + count };
}

/** The first bit is set for positive numbers. All bits of a negative number are inverted. */
function doubleOf(bytes: Uint8Array): number {
  const isPositive = (bytes[0] ?? 0) >= 0x80;
  const bits = isPositive ? [0x80, 0, 0, 0, 0, 0, 0, 0] : Array<number>(8).fill(0xff);
  const plain = bytes.map((byte, at) => byte ^ (bits[at] ?? 0));
  return new DataView(plain.buffer).getFloat64(0);
}
