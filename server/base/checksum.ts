/**
 * Continues a CRC-32 with bytes, texts and numbers.
 *
 * Stored checksums cover a short head and a value. To build the head and to pass it to `node:zlib` costs several times as much as
 * the checksum of a small value. So the `sum` functions add the parts of a head by a table, and allocate nothing.
 * They return the checksum as a signed integer, which the runtime does not have to box. `>>> 0` or `crc32After` makes it unsigned.
 */

import { crc32 } from "node:zlib";

/** For an empty array without memory, zlib returns 0, whatever the checksum before was. Not every runtime corrects that. */
export const crc32After = (bytes: Uint8Array, before: number): number =>
  bytes.byteLength === 0 ? before >>> 0 : crc32(bytes, before >>> 0);

const polynomial = 0xedb88320;

/** The item `256 * n + byte` is the remainder of a byte that `n` zero bytes follow. */
const remainders = new Int32Array(4 * 256);
for (let at = 0; at < remainders.length; at++) {
  let rest = at < 256 ? at : (remainders[at - 256] as number);
  for (let bit = 0; bit < 8; bit++) rest = (rest >>> 1) ^ (rest & 1 ? polynomial : 0);
  remainders[at] = rest;
}

export const sumByte = (before: number, byte: number): number =>
  ~((remainders[(~before ^ byte) & 0xff] as number) ^ (~before >>> 8));

/** Adds the lower 32 bits of an integer, in little-endian order. */
export function sumUint32(before: number, value: number): number {
  const bits = ~before ^ value;
  return ~(
    (remainders[768 + (bits & 0xff)] as number) ^
    (remainders[512 + ((bits >>> 8) & 0xff)] as number) ^
    (remainders[256 + ((bits >>> 16) & 0xff)] as number) ^
    (remainders[bits >>> 24] as number)
  );
}

/** Adds a safe integer that is not negative, as 8 bytes in little-endian order. */
export const sumUint64 = (before: number, value: number): number =>
  sumUint32(sumUint32(before, value | 0), (value / 2 ** 32) | 0);

/** `node:zlib` is faster for a longer text. */
const shortTextMax = 32;

/** Adds the UTF-8 of a text. */
export function sumText(before: number, text: string): number {
  let sum = before | 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0x80 || text.length > shortTextMax) return crc32(text, before >>> 0) | 0;
    sum = sumByte(sum, code);
  }
  return sum;
}

const zero = 0x30;
const space = 0x20;

/** Adds the text `String(value)`. */
export function sumDecimal(before: number, value: number): number {
  const isCount = Number.isSafeInteger(value) && value >= 0;
  return isCount ? sumDigits(before | 0, value) : sumText(before, String(value));
}

/** Adds the text `String(value)` and a space. */
export const sumField = (before: number, value: number): number =>
  sumByte(sumDecimal(before, value), space);

/** Adds 32 bits as 8 hex digits in lower case. */
export function sumHex(before: number, value: number): number {
  let sum = before;
  for (let shift = 28; shift >= 0; shift -= 4)
    sum = sumByte(sum, "0123456789abcdef".charCodeAt((value >>> shift) & 0xf));
  return sum;
}

/** The three digits of each number below 1,000 in ASCII. The first digit is the lowest byte. */
const digitTriples = Int32Array.from({ length: 1_000 }, (_, value) => {
  const digit = (unit: number): number => zero + (Math.floor(value / unit) % 10);
  return digit(100) | (digit(10) << 8) | (digit(1) << 16);
});

function sumDigits(before: number, count: number): number {
  const thousands = Math.floor(count / 1_000);
  const digits = digitTriples[(count - 1_000 * thousands) | 0] as number;
  let sum = thousands > 0 ? sumDigits(before, thousands) : before;
  if (count >= 100) sum = sumByte(sum, digits);
  if (count >= 10) sum = sumByte(sum, digits >> 8);
  return sumByte(sum, digits >> 16);
}
