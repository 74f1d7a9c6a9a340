/**
 * The state machine of the series: it sums up values in buckets of 10 seconds, 5 minutes and an hour. Like every state
 * machine, it reads no clock: the command has the time.
 *
 *   1. append   the values of a command join the pending values of all series      `pending-values.ts`
 *   2. merge    later commands move them into the rows of each series, many at once   `series-merge.ts`
 *   3. read     adds the pending values of a series to a copy of its rows          `series-reading.ts`
 *
 * Values are always added up in the order of the log. So an answer does not depend on when they are merged, not even
 * in the last bit of a sum. `series-rows.ts` shows the rows.
 *
 * The pending values are a tree that is ordered by the names of the series. A command appends one block to its root. If the
 * root is full, the command also moves the values of one full part down to its children. A full leaf has about 70 values for
 * each of 30 series. They are merged into one row with the newest bucket of each level, and pages of up to 100 earlier
 * buckets. A merge that begins a page deletes expired pages.
 *
 * A value changes no row of its own, because a row costs as much processor time as dozens of values. Blocks and pages are
 * ordinary rows. So checksums, snapshots, backups and the comparison of nodes cover them, and a start rebuilds nothing.
 */

import { afterKey, prefixRange, type KeyRange } from "../../../state/commands/key-range.ts";
import type {
  AddToSeriesCommand,
  DeleteSeriesCommand,
  SeriesCommand,
  SeriesResult,
} from "./series-command.ts";
import type { Index, LogEntry } from "../../../raft/entry.ts";
import { expiredPerEntry } from "../../../state/rows/deadlines.ts";
import { firstKeysIn, type Rows } from "../../../state/rows/rows.ts";
import { packedPageWith as pageWith } from "./bucket-page.ts";
import { PendingValues, type TreeLimits } from "./pending-values.ts";
import { lengthen } from "./series-levels.ts";
import { SeriesMerge } from "./series-merge.ts";
import { seriesNamesIn } from "./series-names.ts";
import { pagesOfSeries, seriesKey } from "./series-rows.ts";
import { runsOfCommand } from "./value-blocks.ts";

export interface SeriesEntry extends Pick<LogEntry, "index" | "timeMs"> {
  readonly tree: TreeLimits;
}

export function runSeriesCommand(
  rows: Rows,
  command: SeriesCommand,
  entry: SeriesEntry,
): SeriesResult {
  if (command.op === "delete") return deleteSome(rows, command, entry);
  if (command.op === "lengthen") lengthen(rows, command, entry);
  else add(rows, command, entry);
  return { op: "series", deleted: 0, more: false, revision: entry.index };
}

function add(rows: Rows, { values, nowMs }: AddToSeriesCommand, entry: SeriesEntry): void {
  const { index: revision, timeMs, tree } = entry;
  // One of both clocks may be ahead by far, and must not delete anything.
  const merge = new SeriesMerge(rows, { revision, nowMs: Math.min(nowMs, timeMs), pageWith });
  new PendingValues(rows, revision, tree).add(runsOfCommand(values, nowMs), merge);
}

/** The pending values of a series are deleted with its last row. */
function deleteSome(rows: Rows, command: DeleteSeriesCommand, entry: SeriesEntry): SeriesResult {
  const { result, names } = deleteMerged(rows, command, entry.index);
  if (names !== null) new PendingValues(rows, entry.index, entry.tree).remove(names);
  return result;
}

/**
 * Deletes at most `expiredPerEntry` rows of series, so that no entry takes long. The row of a series is deleted after its
 * pages. `names` covers the series that have no rows left, and is null if there are none.
 */
export function deleteMerged(
  rows: Rows,
  { name, isPrefix }: DeleteSeriesCommand,
  revision: Index,
): { readonly result: SeriesResult; readonly names: KeyRange | null } {
  const range = isPrefix ? prefixRange(name) : { start: name, end: afterKey(name) };
  const found = seriesNamesIn(rows, range, expiredPerEntry);
  let left = expiredPerEntry;
  let deleted = 0;
  for (const one of found) {
    if (left === 0) break;
    const pages = firstKeysIn(rows, pagesOfSeries(one), left);
    for (const page of pages) rows.remove(page);
    left -= pages.length;
    if (left === 0) break;
    rows.remove(seriesKey(one));
    deleted++;
    left--;
  }
  const last = found[deleted - 1];
  const names = last === undefined ? null : { start: name, end: afterKey(last) };
  const more = deleted < found.length || found.length === expiredPerEntry;
  return { result: { op: "series", deleted, more, revision }, names };
}

declare module "../../../state/keys/newest-rules.ts" {
  interface Rules {
    readonly runSeriesCommand: typeof runSeriesCommand;
  }
}
