/**
 * The size of a row, for a leader that must decide whether a write makes the data larger (`write-effect.ts`).
 * Nothing here is replicated, so versions may differ in it.
 */

import { Buffer } from "node:buffer";
import { firstOfDomains, type SizedRow } from "./quota-rules.ts";

/** About the bytes that a row takes besides its key, its value and its content type. */
export const rowOverheadBytes = 64;

/** The size of a row with an empty value. */
export const keySize = (key: string): number => rowOverheadBytes + Buffer.byteLength(key);

export function rowSize(row: SizedRow): number {
  const declared = firstOfDomains(({ contentBytes }) => contentBytes?.(row));
  return keySize(row.key) + (declared ?? (row.contentType?.length ?? 0) + row.value.byteLength);
}
