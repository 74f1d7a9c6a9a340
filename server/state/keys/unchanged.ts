/**
 * The condition that a list still has the rows that a client has seen. A key that enters a list, or changes in it, gets a later
 * revision. A key that leaves it lowers the count. So a scan of `count` + 1 keys decides the condition, without a history or a hash.
 */

import { compareKeys, type KeyRange } from "../commands/key-range.ts";
import type { ListState } from "../commands/list-state.ts";
import { indexListIn, isSameIndex } from "../../domains/indexes/state/index-list.ts";
import { indexListKey, keyOfEntry } from "../../domains/indexes/state/index-rows.ts";
import { entryRange, IndexView } from "../../domains/indexes/state/index-view.ts";
import type { RangeNeed, StagesNeed } from "../port/prefetch.ts";
import type { RowReader, Rows } from "../rows/rows.ts";
import { needOfIndexScan } from "../../domains/indexes/state/index-query-needs.ts";

/** The keys of the list, or the entries of its index. Null unless that index is ready. */
function scannedRange(rows: RowReader, { range, index: query }: ListState): KeyRange | null {
  if (query === null) return range;
  const index = indexListIn(rows).indexes.find((each) => isSameIndex(each, query));
  return index?.isReady === true ? entryRange(index.id, query) : null;
}

export function isUnchanged(rows: Rows, list: ListState): boolean {
  const { index, reverse, revision, count, last } = list;
  const range = scannedRange(rows, list);
  if (range === null) return false;
  if (compareKeys(range.start, range.end) >= 0) return count === 0;
  const listed = index === null ? rows : new IndexView(rows);
  let found = 0;
  for (const row of listed.scan(range, { reverse, keysOnly: true })) {
    if (++found > count || row.revision > revision) return false;
    if (found === count && last !== null)
      return (index === null ? row.key : keyOfEntry(row.key)) === last;
  }
  return found === count;
}

export function needOfList(list: ListState): RangeNeed | StagesNeed {
  const { range, index, reverse, count } = list;
  const scan = { kind: "range", range, limit: count + 1, reverse, use: "keys" } as const;
  if (index === null) return scan;
  return {
    kind: "stages",
    rowCount: null,
    isEarly: false,
    *stages(rows, keysMax) {
      yield [{ kind: "key", key: indexListKey, use: "read" }];
      const entries = scannedRange(rows, list);
      if (entries !== null && compareKeys(entries.start, entries.end) < 0)
        yield* needOfIndexScan({ ...scan, range: entries }).stages(rows, keysMax);
    },
  };
}
