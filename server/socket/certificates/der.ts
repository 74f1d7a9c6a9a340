/**
 * The parts of DER, the encoding of certificates (ITU-T X.690), that kv needs.
 *
 * The packages for X.509 and DER are large, and need a global polyfill. `node:crypto` signs and verifies.
 */

import { Buffer } from "node:buffer";

const tags = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  null: 0x05,
  objectId: 0x06,
  utf8: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

/** A value with its tag and its length. */
export function tagged(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  return Buffer.concat([Uint8Array.of(tag, ...lengthBytes(content.length)), content]);
}

/** DER allows only the shortest form. */
function lengthBytes(length: number): number[] {
  if (length < 0x80) return [length];
  return length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
}

/** Context-specific tags: the number in brackets in ASN.1. */
export const explicit = (number: number, ...parts: readonly Uint8Array[]): Buffer =>
  tagged(0xa0 | number, ...parts);
export const implicit = (number: number, content: Uint8Array): Buffer =>
  tagged(0x80 | number, content);

export const sequence = (...parts: readonly Uint8Array[]): Buffer =>
  tagged(tags.sequence, ...parts);
export const setOf = (part: Uint8Array): Buffer => tagged(tags.set, part);
export const octets = (content: Uint8Array): Buffer => tagged(tags.octetString, content);
export const utf8 = (text: string): Buffer => tagged(tags.utf8, Buffer.from(text));
export const nullValue: Buffer = tagged(tags.null);
export const yes: Buffer = tagged(tags.boolean, Uint8Array.of(0xff));

/** `bytes` are a positive number, with the highest byte first. */
export function integer(bytes: Uint8Array): Buffer {
  const start = bytes.findIndex((byte) => byte !== 0);
  const digits = start < 0 ? Uint8Array.of(0) : bytes.subarray(start);
  const isNegative = (digits[0] ?? 0) >= 0x80;
  return tagged(tags.integer, Uint8Array.from(isNegative ? [0] : []), digits);
}

/** `unusedBits` are at the end of the last byte. */
export const bits = (content: Uint8Array, unusedBits = 0): Buffer =>
  tagged(tags.bitString, Uint8Array.of(unusedBits), content);

/** `text` is an object identifier, such as `2.5.4.3`. */
export function objectId(text: string): Buffer {
  const [first = 0, second = 0, ...rest] = text.split(".").map(Number);
  const bytes = [40 * first + second];
  for (const number of rest) {
    const groups = [number & 0x7f];
    for (let left = number >> 7; left > 0; left >>= 7) groups.unshift((left & 0x7f) | 0x80);
    bytes.push(...groups);
  }
  return tagged(tags.objectId, Uint8Array.from(bytes));
}

/** RFC 5280 §4.1.2.5: the year has two digits before 2050, and four digits later. */
export function time(ms: number): Buffer {
  const digits = new Date(ms).toISOString().replaceAll(/\.\d+|[-:T]/g, "");
  const isShort = new Date(ms).getUTCFullYear() < 2050;
  return isShort
    ? tagged(tags.utcTime, Buffer.from(digits.slice(2)))
    : tagged(tags.generalizedTime, Buffer.from(digits));
}

/** Returns the values inside of `value`, each with its tag and length. `value` must be valid DER. */
export function partsOf(value: Uint8Array): Uint8Array[] {
  const { start, end } = boundsOf(value, 0);
  const parts: Uint8Array[] = [];
  for (let at = start; at < end;) {
    const part = boundsOf(value, at);
    parts.push(value.subarray(at, part.end));
    at = part.end;
  }
  return parts;
}

/** The bytes of `value` without its tag and length. */
export function contentOf(value: Uint8Array): Uint8Array {
  const { start, end } = boundsOf(value, 0);
  return value.subarray(start, end);
}

function boundsOf(bytes: Uint8Array, at: number): { start: number; end: number } {
  const first = bytes[at + 1] ?? 0;
  if (first < 0x80) return { start: at + 2, end: at + 2 + first };
  const count = first & 0x7f;
  let length = 0;
  for (let i = 0; i < count; i++) length = 256 * length + (bytes[at + 2 + i] ?? 0);
  return { start: at + 2 + count, end: at + 2 + count + length };
}
