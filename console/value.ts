/** The forms in which a value can be shown: formatted JSON, text, or bytes. */

import { bytesOf, bytesOfBase64, strictTextOf } from "../client/values/bytes.ts";
import type { JsonEntry } from "../client/values/entry.ts";
import { visibleText } from "./format.ts";

export type Form = "JSON" | "Text" | "Bytes";

/** Text with other control characters is not meant to be read. */
const controls = /[\0-\x08\x0b\x0c\x0e-\x1f\x7f]/;

/** The value in an answer of a node: it is in base64 if it is not UTF-8. */
export const valueIn = ({ value = "", valueBase64 }: Partial<JsonEntry>): Uint8Array =>
  valueBase64 === undefined ? bytesOf(value) : bytesOfBase64(valueBase64);

/** Null if the value is not readable text. */
export function textIn(value: Uint8Array): string | null {
  try {
    const text = strictTextOf(value);
    return controls.test(text) ? null : text;
  } catch {
    return null;
  }
}

/** The size in bytes of the value in an answer of a node. */
export const valueSize = ({ value = "", valueBase64 }: Partial<JsonEntry>): number =>
  valueBase64 === undefined
    ? bytesOf(value).length
    : (valueBase64.length / 4) * 3 - (/=*$/.exec(valueBase64.slice(-2))?.[0].length ?? 0);

const startCharacters = 80;
const startBytes = 12;

/** The start of a value, in one line: its text, or its first bytes as hex digits. It takes no longer for a large value. */
export function valueStart({ value = "", valueBase64 }: Partial<JsonEntry>): {
  readonly text: string;
  readonly isText: boolean;
} {
  // White space shrinks, and a character may have two units.
  const head = value.slice(0, 10 * startCharacters);
  if (valueBase64 !== undefined || controls.test(head)) {
    const bytes =
      valueBase64 === undefined
        ? bytesOf(head)
        : bytesOfBase64(valueBase64.slice(0, 4 * startBytes));
    const rest = bytes.length > startBytes ? " …" : "";
    return { text: hexOf(bytes.subarray(0, startBytes)) + rest, isText: false };
  }
  const characters = Array.from(head.replaceAll(/[\t\n\r ]+/g, " "));
  const rest = characters.length > startCharacters || head !== value ? "…" : "";
  return {
    text: visibleText(characters.slice(0, startCharacters).join("")) + rest,
    isText: value !== "",
  };
}

const hexOf = (bytes: Iterable<number>): string =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

export const isValidJson = (text: string): boolean => {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
};

/** Whether programs expect JSON in a key: its content type says so, or its value is an object or a list. */
export const expectsJson = (
  contentType: string | null | undefined,
  stored: string | null,
): boolean => /^[^;]*[/+]json\s*(?:;|$)/i.test(contentType ?? "") || formsOf(stored)[0] === "JSON";

/** The forms that fit, the best first. A lone number or word is text, although it is valid JSON. */
export function formsOf(text: string | null): readonly Form[] {
  if (text === null) return ["Bytes"];
  return /^\s*[[{]/.test(text) && isValidJson(text) ? ["JSON", "Text", "Bytes"] : ["Text", "Bytes"];
}

/**
 * How a text field breaks lines. It shows every line end as `\n`, so the stored ones are put back on saving. Null if the text
 * mixes them: then a saved text would differ in lines that were not edited.
 */
export function lineEndOf(text: string): "\n" | "\r\n" | null {
  const [all, windows] = [/\r\n?|\n/g, /\r\n/g].map((ends) => text.match(ends)?.length ?? 0);
  if (!text.includes("\r")) return "\n";
  return all === windows ? "\r\n" : null;
}

/** A piece of formatted JSON, and what it is: a name, a text, a sign, or another value. */
export type Piece = readonly [kind: "name" | "text" | "value" | "", text: string];

const token = /"(?:\\.|[^"\\])*"|[{}[\],:]|[^\s{}[\],:"]+/g;

/**
 * Breaks valid JSON into lines. Its names and values stay as they are stored: a parser would change long numbers, and drop
 * names that occur twice.
 */
export function formatted(json: string): Piece[] {
  const pieces: Piece[] = [];
  const tokens = json.match(token) ?? [];
  let depth = 0;
  for (const [at, text] of tokens.entries()) {
    const next = tokens[at + 1] ?? "";
    const opens = /^[{[]/.test(text);
    const isLast = /^[}\]]/.test(next);
    const isSign = /^[{}[\],:]/.test(text);
    const kind = isSign ? "" : next === ":" ? "name" : text.startsWith('"') ? "text" : "value";
    pieces.push([kind, text === ":" ? ": " : text]);
    if (opens) depth++;
    if (isLast) depth--;
    if (opens !== isLast || text === ",") pieces.push(["", `\n${"  ".repeat(depth)}`]);
  }
  return pieces;
}

/** Bytes in a line of `dump`. */
const width = 16;

/** Bytes as hex digits, with the printable characters beside them. */
export function dump(value: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < value.length; at += width) {
    const bytes = [...value.subarray(at, at + width)];
    const digits = hexOf(bytes);
    const characters = bytes.map((byte) =>
      byte > 31 && byte < 127 ? String.fromCharCode(byte) : "·",
    );
    lines.push(
      `${at.toString(16).padStart(6, "0")}  ${digits.padEnd(3 * width)} ${characters.join("")}`,
    );
  }
  return lines.join("\n");
}
