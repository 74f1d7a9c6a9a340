/**
 * Erases the recaps of the queues that the deletion of a range deletes (`range-deletion.ts`).
 *
 * The entry removes as many sheets as one slice does. Recaps never cause a rejection, so if more are left, the entry stores a
 * `RangeErasure`. Reads skip the sheets that it covers, and slices of the leader remove them.
 */

import { decodeJson } from "../../../base/json.ts";
import { compareKeys, prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import { firstKeysIn, type RowReader } from "../../../state/rows/rows.ts";
import { QueueSheets, removedMax, type SheetScope } from "./recap-sheets.ts";
import { coversQueue } from "./recaps.ts";
import { rangeErasurePrefix, recapHeadPrefix, revisionText } from "./sheet-codec.ts";

export interface RangeErasure {
  readonly range: KeyRange;
  /** The entry of the deletion. It covers the sheets of earlier entries. */
  readonly revision: number;
  /** The queues before this name are done. */
  readonly from: string;
}

export const rangeErasureIn = ({ value }: Pick<Row, "value">): RangeErasure =>
  decodeJson(value) as RangeErasure;

export const firstRangeErasure = (rows: RowReader): string | undefined =>
  firstKeysIn(rows, prefixRange(rangeErasurePrefix), 1)[0];

export function eraseRecapsInRange(scope: SheetScope, { start, end }: KeyRange): void {
  const rest = erasePart(scope, { range: { start, end }, revision: scope.revision, from: "" });
  if (rest === null) return;
  let key = rangeErasurePrefix + revisionText(scope.revision);
  // One entry may delete several ranges.
  for (let nth = 1; scope.rows.revisions(key) !== null; nth++)
    key = `${rangeErasurePrefix}${revisionText(scope.revision)}.${nth}`;
  store(scope, key, rest);
}

/** A slice. Returns false if no erasure is left. */
export function continueRangeErasure(scope: SheetScope): boolean {
  const key = firstRangeErasure(scope.rows);
  const row = key === undefined ? null : scope.rows.get(key);
  if (row === null) return false;
  const rest = erasePart(scope, rangeErasureIn(row));
  if (rest === null) scope.rows.remove(row.key);
  else store(scope, row.key, rest);
  return true;
}

function store({ rows, revision }: SheetScope, key: string, erasure: RangeErasure): void {
  const value = new TextEncoder().encode(JSON.stringify(erasure));
  rows.put({ key, value, contentType: null }, revision);
}

/** Returns null if the erasure is complete. */
function erasePart(scope: SheetScope, erasure: RangeErasure): RangeErasure | null {
  const left = { ...removedMax };
  const isSpent = (): boolean => Math.min(left.sheets, left.bytes) <= 0;
  // Each queue counts as a sheet, so a full list never comes to its end.
  for (const queue of queuesNear(scope.rows, erasure, removedMax.sheets + 1)) {
    if (!isSpent() && coversQueue(erasure.range, queue)) {
      const sheets = new QueueSheets(scope, queue);
      sheets.removeOldest(Infinity, left, erasure.revision);
      sheets.save();
    }
    if (isSpent()) return { ...erasure, from: queue };
    left.sheets--;
  }
  return null;
}

/** A queue whose recaps a deletion of the range would erase. Null if the range has no such queue. */
export function firstQueueWithRecaps(rows: RowReader, range: KeyRange): string | null {
  // The range covers each name within it, except the beginnings of its end.
  const near = (count: number) => queuesNear(rows, { range, from: "" }, count);
  const isCovered = (queue: string): boolean => coversQueue(range, queue);
  const [first] = near(1);
  if (first === undefined || isCovered(first)) return first ?? null;
  return near(range.end.length + 1).find(isCovered) ?? null;
}

/** The names before a range that it covers, as `mail/` covers `mail`. */
export const namesBefore = (range: KeyRange): string[] =>
  Array.from({ length: range.start.length }, (_, at) => range.start.slice(0, at)).filter((queue) =>
    coversQueue(range, queue),
  );

/** The queues with recaps that the range may cover, in order. */
function queuesNear(
  rows: RowReader,
  { range, from }: Omit<RangeErasure, "revision">,
  count: number,
): string[] {
  const preceding = namesBefore(range)
    .filter((queue) => compareKeys(queue, from) >= 0)
    .filter((queue) => rows.revisions(recapHeadPrefix + queue) !== null);
  const start = recapHeadPrefix + (compareKeys(from, range.start) > 0 ? from : range.start);
  const heads = firstKeysIn(rows, { start, end: recapHeadPrefix + range.end }, count);
  return [...preceding, ...heads.map((key) => key.slice(recapHeadPrefix.length))];
}
