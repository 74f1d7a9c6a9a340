/**
 * Rejects most rows that lack a required text, before their JSON is parsed. JSON without a backslash has only one spelling of a
 * text, so a match contains its bytes between quotes. The filter still decides about each row that passes.
 */

import { defaultMayHave } from "../../../../client/wire/missing-fields.ts";
import { foldingsOf, keyField, type WireQuery } from "../../../../client/wire/query.ts";
import { requiredIn } from "./required-tests.ts";

const backslash = 0x5c;
const encoder = new TextEncoder();
/** Each text costs one pass over a value that has it. */
const textsMax = 2;
/** A search compares up to the whole text at each place, so it uses only this many bytes. */
const textBytesMax = 32;

export const quotedBytesOf = (text: string): Uint8Array =>
  encoder.encode(`"${text}"`).subarray(0, textBytesMax);

/** The bytes that each match without a backslash contains. All scanned rows have the fields of `narrowing` anyway. */
export function requiredTextsOf(query: WireQuery, narrowing: readonly string[]): Uint8Array[] {
  const texts: Uint8Array[] = [];
  for (const [field, { equals, has }] of requiredIn(query.where)) {
    const text = equals ?? has;
    if (typeof text !== "string" || field === keyField || narrowing.includes(field)) continue;
    // A value of another type lacks the text, and must fail the query.
    if (Object.keys(query.storedTypes ?? {}).some((name) => name.startsWith(field))) continue;
    if (foldingsOf(field, query) !== undefined) continue;
    if (texts.length < textsMax && !defaultMayHave(field, text, query))
      texts.push(quotedBytesOf(text));
  }
  return texts;
}

/** If false, the value does not match the query. */
export function mayHaveTexts(value: Uint8Array, texts: readonly Uint8Array[]): boolean {
  for (const text of texts) if (!contains(value, text)) return value.includes(backslash);
  return true;
}

function contains(value: Uint8Array, text: Uint8Array): boolean {
  // Quotes are frequent, so the search looks for the byte after the first quote.
  const first = text[1] as number;
  for (let at = value.indexOf(first, 1); at >= 0; at = value.indexOf(first, at + 1)) {
    let length = 0;
    while (length < text.length && value[at - 1 + length] === text[length]) length++;
    if (length === text.length) return true;
  }
  return false;
}
