/**
 * Removes the rows of deleted streams, a few in each `expire`. The row `\0stream-sweep/NAME` says that rows of earlier streams of
 * that name may be left. While any such row exists, so does the overdue row `\0stream-sweep`. Its expiry does the next slice of the
 * work, so the sweep needs no loop of its own, and continues after a crash, a restore or a new leader.
 */

import type { Index } from "../../../raft/entry.ts";
import { prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import { noBytes } from "../../../state/commands/row.ts";
import { expiredPerEntry } from "../../../state/rows/deadlines.ts";
import { firstKeysIn, type RowReader, type Rows } from "../../../state/rows/rows.ts";
import { headKey, headOf, rowsBefore } from "./stream-rows.ts";

export const sweepKey = "\0stream-sweep";
export const sweptPrefix: string = `${sweepKey}/`;
/** Maximum number of streams in one slice. */
export const sliceStreams = 64;

export const sweptKey = (name: string): string => sweptPrefix + name;

function arm(rows: Rows, revision: Index): void {
  // A new deadline would put the slice off for as long as streams are deleted.
  if (rows.revisions(sweepKey) === null)
    rows.put(
      { key: sweepKey, value: noBytes, contentType: null, expiresMs: rows.timeMs },
      revision,
    );
}

/** Call it when the head of a stream was removed or has got a new ID. */
export function sweepLater(rows: Rows, name: string, revision: Index): void {
  rows.put({ key: sweptKey(name), value: noBytes, contentType: null }, revision);
  arm(rows, revision);
}

export const nextNames = (rows: RowReader, max: number): string[] =>
  firstKeysIn(rows, prefixRange(sweptPrefix), max).map((key) => key.slice(sweptPrefix.length));

export const leftOf = (rows: RowReader, name: string): KeyRange =>
  rowsBefore(name, headOf(rows.get(headKey(name)))?.id);

/** Call it when `sweepKey` has expired. Returns the number of removed rows. */
export function sweepStreams(rows: Rows, revision: Index): number {
  let removed = 0;
  for (const name of nextNames(rows, sliceStreams)) {
    const keys = firstKeysIn(rows, leftOf(rows, name), expiredPerEntry - removed);
    for (const key of keys) rows.remove(key, "expire");
    removed += keys.length;
    if (removed === expiredPerEntry) break;
    rows.remove(sweptKey(name));
  }
  if (nextNames(rows, 1).length > 0) arm(rows, revision);
  return removed;
}
