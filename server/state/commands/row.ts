/** A row of the key-value store, and the maximum size of its parts. */

import type { Index } from "../../raft/entry.ts";

/** Maximum length of a key in UTF-8. A key has at least one character, and no NUL. */
export const keyBytesMax = 2048;
export const valueBytesMax = 1_048_576;
/** Maximum length of a content type in UTF-8. */
export const contentTypeBytesMax = 255;

export interface Row {
  readonly key: string;
  readonly value: Uint8Array;
  /** Null if the client that wrote the value did not name its type. */
  readonly contentType: string | null;
  /** Index of the log entry that last wrote the value. */
  readonly revision: Index;
  /** Index of the log entry that created the row. */
  readonly createRevision: Index;
  /** The deadline: a log time or a date (`dates.ts`). Missing if the row does not expire, or has a lease. */
  readonly expiresMs?: number;
  /** Milliseconds left until `expiresMs`, when the row was read. */
  readonly ttlMs?: number;
  /** The lease that the row is attached to. The row is deleted when the lease expires or is revoked. */
  readonly lease?: number;
}

/** The value of a row that was read without its value. */
export const noBytes = new Uint8Array();

export function areEqualBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}

/** The revisions of a row, which can be read without its value. */
export interface RowRevisions {
  readonly revision: number;
  readonly createRevision: number;
}
