/**
 * Keeps the digits of numbers that JavaScript would round. Node.js 20 lacks `JSON.rawJSON`, so such a number passes through
 * `JSON.parse` and `JSON.stringify` as a string that begins with a mark.
 */

import { parseJsonText } from "../wire/json-names.ts";

/** It is random, so that no stored text has it. It is made at its first use, because a Worker has no randomness while it loads. */
let mark: string | undefined;

const markOf = (): string => (mark ??= `${crypto.getRandomValues(new Uint32Array(4)).join("-")}:`);

export class ExactNumber {
  readonly digits: string;

  constructor(digits: string) {
    this.digits = digits;
  }

  toJSON(): string {
    return markOf() + this.digits;
  }
}

export const isLargeInteger = (part: unknown): part is ExactNumber =>
  part instanceof ExactNumber && /^-?\d{16,}$/.test(part.digits);

/** Parses valid JSON so that numbers keep all their digits when `jsonText` writes them again. */
export function exactJson(text: string): unknown {
  if (!/\d{16}/.test(text)) return parseJsonText(text);
  let isInString = false;
  const marked = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    else if (!isInString && token !== String(Number(token))) return `"${markOf()}${token}"`;
    return token;
  });
  if (marked.length === text.length) return parseJsonText(text);
  return parseJsonText(marked, (_, part: unknown) =>
    typeof part === "string" && part.startsWith(markOf())
      ? new ExactNumber(part.slice(markOf().length))
      : part,
  );
}

/** Replaces the marked strings in a result of `JSON.stringify` with their numbers. */
export const withDigits = (text: string): string =>
  mark !== undefined && text.includes(mark)
    ? text.replace(new RegExp(`"${mark}([^"]+)"`, "g"), "$1")
    : text;
