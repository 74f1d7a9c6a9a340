/**
 * The condition that a list still has the rows that a client has seen. A key that enters a list, or changes in it, gets a later
 * revision. A key that leaves it lowers the count. So a scan of `count` + 1 keys decides the condition, without a history or a hash.
 */

import { compareKeys, type KeyRange } from "../commands/key-range.ts";
import type { ListState, ListedIndex, ListedIndexForm } from "../commands/list-state.ts";
import type { RangeNeed, StagesNeed } from "../port/prefetch.ts";
import type { RowReader, Rows } from "../rows/rows.ts";
import { domainTable } from "../../base/domain-tables.ts";
import { must } from "../../base/assert.ts";

/** Decides the condition for the lists that a domain keeps in an order of its own. Each listed key has an *entry* in that order. */
export interface IndexedLists extends ListedIndexForm {
  /** The range of the entries. Null if the order is not complete, so that the condition does not hold. */
  rangeOf(rows: RowReader, index: ListedIndex): KeyRange | null;
  /** Rows whose scan yields each entry with the revision of its key. */
  entriesIn(rows: Rows): RowReader;
  keyOf(entry: string): string;
  /** The rows to prefetch. `scan` is the need that the list would have if it were a range of keys. */
  needOf(index: ListedIndex, scan: RangeNeed): StagesNeed;
}

const declared = domainTable((domains: readonly { readonly indexedLists?: IndexedLists }[]) =>
  domains.flatMap(({ indexedLists }) => indexedLists ?? []),
);

const listsOf = (index: ListedIndex): IndexedLists =>
  must(
    declared().find((each) => each.accepts(index)),
    "a valid condition has a domain",
  );

export function isUnchanged(rows: Rows, list: ListState): boolean {
  const { index, reverse, revision, count, last } = list;
  const lists = index && listsOf(index);
  const range = index && lists ? lists.rangeOf(rows, index) : list.range;
  if (range === null) return false;
  if (compareKeys(range.start, range.end) >= 0) return count === 0;
  let found = 0;
  for (const row of (lists?.entriesIn(rows) ?? rows).scan(range, { reverse, keysOnly: true })) {
    if (++found > count || row.revision > revision) return false;
    if (found === count && last !== null) return (lists?.keyOf(row.key) ?? row.key) === last;
  }
  return found === count;
}

export function needOfList({ range, index, reverse, count }: ListState): RangeNeed | StagesNeed {
  const scan = { kind: "range", range, limit: count + 1, reverse, use: "keys" } as const;
  return index === null ? scan : listsOf(index).needOf(index, scan);
}
