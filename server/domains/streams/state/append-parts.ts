/**
 * Divides an append that is larger than a value into the values of several rows. So snapshots, exports and pages need no larger
 * limit. The state machine calls it, so its results must never change.
 */

import { Buffer } from "node:buffer";
import { valueBytesMax } from "../../../state/commands/row.ts";
import { isJsonStream, isTextStream } from "./stream-rows.ts";

/** `value` is the stored form of an append to a stream of this type. Null if one JSON message is too large for a row. */
export function partsOf(type: string, value: Uint8Array): readonly Uint8Array[] | null {
  if (value.length <= valueBytesMax) return value.length === 0 ? [] : [value];
  if (isJsonStream(type)) return arraysOf(value);
  const parts: Uint8Array[] = [];
  for (let from = 0; from < value.length;) {
    const rest = value.subarray(from);
    const length =
      rest.length > valueBytesMax && isTextStream(type) ? textLength(rest) : valueBytesMax;
    // A view would keep the whole append in memory.
    parts.push(new Uint8Array(rest.subarray(0, length)));
    from += length;
  }
  return parts;
}

const [lineFeed, quote, comma, backslash] = [0x0a, 0x22, 0x2c, 0x5c];
const [openBracket, closeBracket, openBrace, closeBrace] = [0x5b, 0x5d, 0x7b, 0x7d];

/** A part of text ends after its last line, or else after its last whole character, which has at most four bytes. */
function textLength(text: Uint8Array): number {
  const lineEnd = text.lastIndexOf(lineFeed, valueBytesMax - 1);
  if (lineEnd >= 0) return lineEnd + 1;
  let length = valueBytesMax;
  while (length > valueBytesMax - 3 && ((text[length] as number) & 0xc0) === 0x80) length--;
  return length;
}

/** A *border* is one of the two brackets of the array, or a comma between its messages. Each part has brackets in place of two borders. */
function arraysOf(array: Uint8Array): Uint8Array[] | null {
  const borders = [0];
  let [depth, last] = [0, 0];
  for (let at = 0; at < array.length; at++) {
    const byte = array[at];
    if (byte === quote) {
      for (at++; at < array.length && array[at] !== quote; at++) if (array[at] === backslash) at++;
    } else if (byte === openBracket || byte === openBrace) depth++;
    else if (byte === closeBracket || byte === closeBrace) depth--;
    if (at < array.length - 1 && (byte !== comma || depth !== 1)) continue;
    if (at - last >= valueBytesMax) return null;
    if (at - (borders.at(-1) as number) >= valueBytesMax) borders.push(last);
    last = at;
  }
  return borders.map((from, nth) => {
    const messages = array.subarray(from + 1, borders[nth + 1] ?? last);
    return Buffer.concat([Uint8Array.of(openBracket), messages, Uint8Array.of(closeBracket)]);
  });
}
