/**
 * The rows that a query of an index will read (`server/state/port/prefetch.ts`): a batch of entries, the rows that they lead to, the next
 * batch, and so on. The entries are read from the state, because the database file lacks the newest ones.
 */

import type { KeyRange } from "../../../state/commands/key-range.ts";
import { rangeBehind } from "../../../state/keys/listing.ts";
import type { RangeNeed, Stages, StagesNeed } from "../../../state/port/prefetch.ts";
import { ScanEffort, type RowReader } from "../../../state/rows/rows.ts";
import { idOfEntry, keyOfEntry } from "./index-rows.ts";
import { searchEffort } from "./index-view.ts";
import { mayHaveDeadEntries, removedQueueKey } from "./removed-keys.ts";

/** The first batch is small, because a few large values may fill the page. */
const [firstBatchEntries, batchEntriesMax] = [32, 256];

/** `scan` is the need that the query would have if entries were ordinary rows. */
export const needOfIndexScan = (scan: RangeNeed, goneMax = Infinity): StagesNeed => ({
  kind: "stages",
  rowCount: null,
  isEarly: false,
  *stages(rows) {
    if (scan.use === "count") {
      yield [scan, { kind: "key", key: removedQueueKey, use: "read" }];
      if (!mayHaveDeadEntries(rows, idOfEntry(scan.range.start))) return;
    }
    yield* batches(rows, scan, new ScanEffort(goneMax));
  },
});

function* batches(rows: RowReader, scan: RangeNeed, effort: ScanEffort): Stages {
  const { reverse = false } = scan;
  const use = scan.use === "read" ? "read" : "keys";
  let { range, limit: rowsLeft, bytesMax: bytesLeft = Infinity } = scan;
  for (let size = firstBatchEntries, dead = 0; ; size = Math.min(batchEntriesMax, 2 * size)) {
    const limit = Math.min(size, rowsLeft + dead);
    // A scan reads up to 64 keys at a time.
    yield [{ kind: "range", range, limit: limit + 64, reverse, use: "count" }];
    const entries = firstEntries(rows, range, { limit, reverse, effort });
    const keys = entries.map(keyOfEntry);
    yield keys.map((key) => ({ kind: "key", key, use }));
    const last = entries[limit - 1];
    if (last === undefined) return;
    for (const key of keys) {
      const bytes =
        use === "keys" ? rows.revisions(key) && 0 : (rows.get(key)?.value.byteLength ?? null);
      if (bytes === null) dead++;
      else rowsLeft--;
      bytesLeft -= bytes ?? 0;
      if (bytes === null || scan.use === "count") effort.charge(searchEffort);
      if (rowsLeft === 0 || bytesLeft < 0 || effort.left < 0) return;
    }
    range = rangeBehind(range, last, reverse);
  }
}

function firstEntries(
  rows: RowReader,
  range: KeyRange,
  { limit, reverse, effort }: { limit: number; reverse: boolean; effort: ScanEffort },
): string[] {
  const entries: string[] = [];
  for (const { key } of rows.scan(range, { reverse, effort, keysOnly: true, indexOnly: true }))
    if (entries.push(key) === limit) break;
  return entries;
}
