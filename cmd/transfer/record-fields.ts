/** The JSON of records, whose numbers keep their digits. */

import { ExactNumber, parseExactJson, stringifyJson } from "../../client/wire/users-json.ts";

export type RecordFields = Readonly<Record<string, unknown>>;

export const isNumber = (value: unknown): boolean =>
  typeof value === "number" || value instanceof ExactNumber;

export const isObject = (value: unknown): value is RecordFields =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !isNumber(value);

/** A string without its quotes, and other JSON as it is written. */
export const plainText = (value: unknown): string =>
  typeof value === "string" ? value : stringifyJson(value);

/** Returns undefined if `text` is not JSON. */
export function parseExactly(text: string): unknown {
  try {
    return parseExactJson(text);
  } catch {
    return undefined;
  }
}

/** The names in the JSON object `text`, in their order. `JSON.parse` keeps only the last one of equal names. */
export function* memberNames(text: string): Generator<string> {
  let [depth, start, end] = [0, 0, 0];
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === '"') {
      for (start = at++; text[at] !== '"'; at++) if (text[at] === "\\") at++;
      end = at + 1;
    } else if (character === "{" || character === "[") depth++;
    else if (character === "}" || character === "]") depth--;
    else if (character === ":" && depth === 1) yield JSON.parse(text.slice(start, end)) as string;
  }
}
