/**
 * Reads and writes the JSON of users, so that names and digits are the same on every runtime.
 *
 * Some browsers lack `JSON.rawJSON`. So a number that JavaScript would round passes through `JSON.parse` and `JSON.stringify`
 * as a string that begins with a nonce.
 */

import { parseJsonText } from "./json-names.ts";

/** It is random, so that no stored text has it. It is made at its first use, because a Worker has no randomness while it loads. */
let nonce: string | undefined;

const nonceOf = (): string =>
  (nonce ??= `${crypto.getRandomValues(new Uint32Array(4)).join("-")}:`);

/** A number as it is written, such as `1.0` or `0.12345678901234567890`. */
export class ExactNumber {
  readonly digits: string;

  constructor(digits: string) {
    this.digits = digits;
  }

  toJSON(): string {
    return nonceOf() + this.digits;
  }
}

const isLongInteger = (digits: string): boolean => /^-?\d{16,}$/.test(digits);

const isRespelled = (digits: string): boolean => digits !== String(Number(digits));

/** Whether `parseJson` reads this number as a `bigint`. Digits that JavaScript writes for a `number` stay a `number`. */
export const isBigint = (digits: string): boolean => isLongInteger(digits) && isRespelled(digits);

/** V8 skips through a text five times as fast with this form as with `\d{16}`. */
const sixteenDigits = new RegExp("\\d".repeat(16));

/** False if the JSON `text` has no integer beyond the safe range. */
export const mayHaveLongInteger = (text: string): boolean =>
  sixteenDigits.test(text) && /(?:^|[\s:,[-])\d{16}/.test(text);

/** Does what `JSON.parse` does, but an integer whose digits a `number` would change becomes a `bigint`. */
export const parseJson = (text: string): unknown =>
  mayHaveLongInteger(text) ? parseNumbers(text, isBigint, BigInt) : parseJsonText(text);

/** Like `parseJson`, but every integer beyond the safe range becomes a `bigint`. */
export const parseBigintJson = (text: string): unknown =>
  parseNumbers(text, (each) => isLongInteger(each) && !Number.isSafeInteger(+each), BigInt);

/** Parses JSON that is only passed on. A number becomes an `ExactNumber` unless `JSON.stringify` would write it as it is. */
export const parseExactJson = (text: string): unknown =>
  parseNumbers(text, isRespelled, (digits) => new ExactNumber(digits));

function parseNumbers(
  text: string,
  isSpecial: (digits: string) => boolean,
  revive: (digits: string) => unknown,
): unknown {
  // This also rejects invalid JSON, which the nonces could make valid.
  const plain = parseJsonText(text);
  // This search is quick, but also looks into strings.
  const numbers = text.match(/(?<=^|[\s:,[])-?\d[\d.eE+-]*(?=$|[\s,\]}])/g) ?? [];
  if (!numbers.some(isSpecial)) return plain;
  let isInString = false;
  const marked = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    else if (!isInString && isSpecial(token)) return `"${nonceOf()}${token}"`;
    return token;
  });
  if (marked === text) return plain;
  return parseJsonText(marked, (_, part: unknown) =>
    typeof part === "string" && part.startsWith(nonceOf())
      ? revive(part.slice(nonceOf().length))
      : part,
  );
}

type Replacer = (this: Readonly<Record<string, unknown>>, name: string, part: unknown) => unknown;

/** Does what `JSON.stringify` does, and writes the digits of a `bigint` and of an `ExactNumber`. `value` must not be undefined. */
export function stringifyJson(value: unknown, replacer?: Replacer): string {
  if (replacer === undefined) {
    try {
      // A replacer takes several times as long, and few values have a `bigint`.
      return withDigits(JSON.stringify(value));
    } catch (error) {
      if (!/bigint/i.test(String(error))) throw error;
    }
  }
  return withDigits(
    JSON.stringify(value, function (this: Record<string, unknown>, name, given: unknown) {
      const part = replacer === undefined ? given : replacer.call(this, name, given);
      return typeof part === "bigint" ? nonceOf() + part : part;
    }),
  );
}

/** `text` is undefined if `toJSON` has returned nothing. */
const withDigits = (text: string): string =>
  nonce !== undefined && text?.includes(nonce)
    ? text.replace(new RegExp(`"${nonce}([^"]+)"`, "g"), "$1")
    : text;
