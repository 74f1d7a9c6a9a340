/** Lists series. A series exists if it has a row, or pending values. */

import { compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import { firstKeysIn, type RowReader } from "../../../state/rows/rows.ts";
import { pendingNamesIn } from "./pending-reading.ts";
import { seriesKey, seriesNameOf } from "./series-rows.ts";
import type { DeclaredQuery } from "../../../state/declared/query.ts";

/** The first `max` names in `range`, in order. */
export function seriesNamesIn(rows: RowReader, { start, end }: KeyRange, max: number): string[] {
  const keys = firstKeysIn(rows, { start: seriesKey(start), end: seriesKey(end) }, max);
  const merged = keys.map(seriesNameOf);
  const pending = pendingNamesIn(rows, { start, end: merged[max - 1] ?? end }, max);
  return [...new Set([...merged, ...pending])].sort(compareKeys).slice(0, max);
}

export const namesQuery: DeclaredQuery<"series-names"> = {
  type: "series-names",
  needsOf: () => [],
  answer: (rows, { range, limit }) => ({
    type: "series-names",
    names: seriesNamesIn(rows, range, limit),
  }),
  bytesOf: ({ names }) => names.reduce((sum, name) => sum + name.length, 0),
};
