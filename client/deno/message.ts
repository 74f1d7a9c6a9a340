/**
 * Messages in the form of Protocol Buffers, as far as the messages of KV Connect need it.
 *
 * It uses no package, because the client has no dependencies, and needs few messages.
 */

import { joined, type UnsharedBytes } from "../values/bytes.ts";

/** A field of a message: a number, or bytes that may be another message. */
export interface MessageField {
  readonly number: number;
  readonly value: number | Uint8Array;
}

export const field = (number: number, value: MessageField["value"]): MessageField => ({
  number,
  value,
});

const wrong = (): TypeError => new TypeError("this is not a message of KV Connect");

/** Throws a `TypeError` if the bytes are not a message. Numbers beyond 2^53 lose their last digits. */
export function* fieldsIn(message: Uint8Array): Generator<MessageField> {
  for (let at = 0; at < message.length;) {
    const tag = varintAt(message, at);
    const content = varintAt(message, tag.end);
    const number = Math.floor(tag.value / 8);
    at = content.end;
    if (tag.value % 8 === 0) {
      yield { number, value: content.value };
      continue;
    }
    at += content.value;
    if (tag.value % 8 !== 2 || at > message.length) throw wrong();
    yield { number, value: message.subarray(content.end, at) };
  }
}

/** The contents of all fields with this number that are bytes or messages. */
export const bytesIn = (message: Uint8Array, wanted: number): Uint8Array[] =>
  [...fieldsIn(message)].flatMap(({ number, value }) =>
    number === wanted && typeof value !== "number" ? [value] : [],
  );

/** The numbers of a packed list. */
export function* packedIn(bytes: Uint8Array): Generator<number> {
  for (let at = 0; at < bytes.length;) {
    const { value, end } = varintAt(bytes, at);
    yield value;
    at = end;
  }
}

/** Seven bits in each byte, the lowest first. */
function varintAt(bytes: Uint8Array, start: number): { value: number; end: number } {
  let value = 0;
  for (let at = start; at < Math.min(bytes.length, start + 10); at++) {
    const byte = bytes[at] ?? 0;
    value += (byte & 0x7f) * 2 ** (7 * (at - start));
    if (byte < 0x80) return { value, end: at + 1 };
  }
  throw wrong();
}

const varintOf = (value: number): number[] => {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) + 0x80);
  return [...bytes, rest];
};

/** Fields that are 0 or empty may be left out. */
export function messageOf(fields: readonly MessageField[]): UnsharedBytes {
  return joined(
    fields.flatMap(({ number, value }) =>
      typeof value === "number"
        ? [Uint8Array.from([...varintOf(number * 8), ...varintOf(value)])]
        : [Uint8Array.from([...varintOf(number * 8 + 2), ...varintOf(value.length)]), value],
    ),
  );
}

export const packedOf = (values: readonly number[]): Uint8Array =>
  Uint8Array.from(values.flatMap(varintOf));

export const hexOf = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");

/** `hex` has two digits for each byte. */
export const bytesOfHex = (hex: string): Uint8Array =>
  Uint8Array.from(hex.match(/../g) ?? [], (digits) => Number.parseInt(digits, 16));
