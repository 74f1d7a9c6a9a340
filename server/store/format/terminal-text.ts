/**
 * Renders keys and values as text that is safe on a terminal, and that `put` accepts as input. Any
 * client can store a value, and an escape code in it could rewrite the screen or simulate typing. So
 * no control character of a value may reach the terminal.
 */

import { stringifyJson } from "../../../client/wire/users-json.ts";
import { textIfUtf8 } from "./json-row.ts";

/**
 * Control characters, line and paragraph separators, surrogates and invisible format characters, which
 * include changes of the writing direction. The two joiners (200C, 200D) are printable, because Persian
 * and many emoji need them.
 */
const unprintable = /[\p{Cc}\p{Zl}\p{Zp}\p{Cs}]|(?![\u200c\u200d])\p{Cf}/u;
const unprintableAll = new RegExp(unprintable.source, "gu");
const toEscape = new RegExp(`["\\\\]|${unprintable.source}`, "gu");

/** Maximum characters of an unknown word in an error message. */
const shortenedLengthMax = 40;
/** Maximum characters of a value in a listing. */
export const listedValueLengthMax = 120;

/**
 * A value as `get` shows it: printable text unchanged, everything else in double quotes with escapes.
 * Different values look different. So text is also quoted if it looks like the escaped form of another
 * value or like a message, if it is empty, or if it begins or ends with a space.
 */
export function renderValue(value: Uint8Array): string {
  const text = textIfUtf8(value);
  if (text === undefined) return quoteBytes(value);
  return readsAsItself(text) ? text : quoteText(text);
}

/** A value in one line of a listing. A long value is truncated, and its size follows. */
export function renderListedValue(value: Uint8Array): string {
  if (value.length <= listedValueLengthMax) return renderValue(value);
  const text = textIfUtf8(value);
  if (text === undefined) {
    const head = value.subarray(0, listedValueLengthMax / 4);
    return `${quoteBytes(head)}… (${value.length} bytes)`;
  }
  // A character has up to two units. One more character than the maximum shows that the value is longer.
  const characters = [...text.slice(0, 2 * listedValueLengthMax + 2)];
  if (characters.length <= listedValueLengthMax) return renderValue(value);
  const head = characters.slice(0, listedValueLengthMax).join("");
  return `${readsAsItself(head) ? head : quoteText(head)}… (${value.length} bytes)`;
}

/** A key as a word of the prompt, in double quotes if necessary. */
export function renderKey(key: string): string {
  return isBare(key) ? key : quoteText(key);
}

/** The beginning of a key as a word that is not complete. An opening quote is not closed. */
export function renderKeyStart(start: string): string {
  return start === "" || isBare(start) ? start : quoteText(start).slice(0, -1);
}

/** Escapes the control characters of a text, such as the detail of an error or a log line. */
export function renderLine(text: string): string {
  return text.replace(unprintableAll, escapeCharacter);
}

/** Text that keeps its lines and tabs. Bytes that are not text are quoted. */
export function renderText(bytes: Uint8Array): string {
  return textIfUtf8(bytes)?.replace(/[^\n\t]+/g, renderLine) ?? quoteBytes(bytes);
}

/** JSON in one line. Characters that must not reach a terminal are escaped. */
export function jsonLine(value: unknown): string {
  return stringifyJson(value).replace(unprintableAll, (character) =>
    character
      .split("")
      .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`)
      .join(""),
  );
}

/** The beginning of a long word, for an error message. */
export function shorten(text: string): string {
  if (text.length <= shortenedLengthMax) return text;
  return `${[...text.slice(0, 2 * shortenedLengthMax)].slice(0, shortenedLengthMax).join("")}…`;
}

function isBare(text: string): boolean {
  // A word that begins with two dashes would be parsed as a flag.
  return text !== "" && !/^--|[\s'"\\]/u.test(text) && !unprintable.test(text);
}

/** Whether text without quotes cannot be mistaken for another value or for a message. */
function readsAsItself(text: string): boolean {
  if (isUnclear(text)) return false;
  if (text.length < 2 || !text.startsWith('"') || !text.endsWith('"')) return true;
  const inside = text.slice(1, -1);
  return !isUnclear(inside) && !inside.includes("\\");
}

function isUnclear(text: string): boolean {
  return (
    text === "" ||
    text === "not found" ||
    text === "unchanged" ||
    text.startsWith("error: ") ||
    /^\s|\s$/u.test(text) ||
    unprintable.test(text)
  );
}

function quoteText(text: string): string {
  return `"${text.replace(toEscape, escapeCharacter)}"`;
}

/** Valid UTF-8 sequences stay text, so that one invalid byte does not make the rest unreadable. */
function quoteBytes(bytes: Uint8Array): string {
  const parts: string[] = [];
  let validFrom = 0;
  let offset = 0;
  const flush = (): void => {
    const text = textIfUtf8(bytes.subarray(validFrom, offset)) ?? "";
    parts.push(text.replace(toEscape, escapeCharacter));
  };
  while (offset < bytes.length) {
    const size = sequenceSize(bytes, offset);
    if (size > 0) {
      offset += size;
      continue;
    }
    flush();
    parts.push(hexEscape(bytes[offset] ?? 0));
    offset++;
    validFrom = offset;
  }
  flush();
  return `"${parts.join("")}"`;
}

/** The length of the UTF-8 sequence at `offset`; 0 if it is invalid (Unicode, table 3-7). */
function sequenceSize(bytes: Uint8Array, offset: number): number {
  const lead = bytes[offset] ?? 0;
  if (lead < 0x80) return 1;
  const size = lead < 0xc2 ? 0 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : lead < 0xf5 ? 4 : 0;
  const second = bytes[offset + 1] ?? 0;
  if (lead === 0xe0 && second < 0xa0) return 0;
  if (lead === 0xed && second > 0x9f) return 0;
  if (lead === 0xf0 && second < 0x90) return 0;
  if (lead === 0xf4 && second > 0x8f) return 0;
  for (let position = 1; position < size; position++) {
    if (((bytes[offset + position] ?? 0) & 0xc0) !== 0x80) return 0;
  }
  return size;
}

function escapeCharacter(character: string): string {
  switch (character) {
    case "\n":
      return "\\n";
    case "\t":
      return "\\t";
    case "\r":
      return "\\r";
    case '"':
    case "\\":
      return `\\${character}`;
    default: {
      const code = character.codePointAt(0) ?? 0;
      return code < 0x80 ? hexEscape(code) : `\\u{${code.toString(16)}}`;
    }
  }
}

function hexEscape(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, "0")}`;
}
