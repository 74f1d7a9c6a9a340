/** The sizes of the keys and values that a method writes. They are checked before the nodes see them. */

import { bytesOf } from "../values/bytes.ts";

/** The size of `text` in UTF-8 if it is larger than `bytesMax`, otherwise null. */
export function bytesBeyond(text: string, bytesMax: number): number | null {
  // A UTF-16 code unit takes at most three bytes.
  if (text.length * 3 <= bytesMax) return null;
  const bytes = bytesOf(text).length;
  return bytes > bytesMax ? bytes : null;
}

/** Whether `text` has 1 to `bytesMax` bytes of UTF-8 without NUL, so that it can be a key or a part of one. */
export function fitsInKey(text: unknown, bytesMax: number): text is string {
  if (typeof text !== "string" || text === "" || !text.isWellFormed()) return false;
  return !text.includes("\0") && bytesBeyond(text, bytesMax) === null;
}
