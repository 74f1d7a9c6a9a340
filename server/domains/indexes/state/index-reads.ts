/** How the core reads an index: as a list or a count of its entries, and in the condition `unchanged`. */

import { compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import type { ListedIndex } from "../../../state/commands/list-state.ts";
import type { View } from "../../../state/declared/view.ts";
import type { IndexedLists } from "../../../state/keys/unchanged.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import type { FieldValue } from "./field-index.ts";
import { indexListIn, isSameIndex } from "./index-list.ts";
import { needOfIndexScan } from "./index-query-needs.ts";
import { indexListKey, indexRowsPrefix, keyOfEntry } from "./index-rows.ts";
import { entryRange, IndexView } from "./index-view.ts";

export const indexReads: View = {
  concerns: (query) =>
    (query.type === "list" || query.type === "count") &&
    query.range.start.startsWith(indexRowsPrefix),
  over: (rows) => new IndexView(rows),
  isIndirect: true,
  needOfScan: needOfIndexScan,
};

declare module "../../../state/commands/list-state.ts" {
  interface ListedIndex {
    readonly fields: readonly string[];
    readonly flat: boolean;
    readonly unique: boolean;
    readonly equals: readonly FieldValue[];
    readonly start?: FieldValue | undefined;
    readonly end?: FieldValue | undefined;
  }
}

/** No query of an index has more fields, or longer texts in UTF-16. */
const [partsMax, textUnitsMax] = [4, 512];

const isValue = (value: unknown): boolean =>
  typeof value === "string"
    ? value.length <= textUnitsMax && value.isWellFormed()
    : value === null || typeof value === "boolean" || Number.isFinite(value);

const isListOf = (list: unknown, isPart: (part: unknown) => boolean): boolean =>
  Array.isArray(list) && list.length <= partsMax && list.every(isPart);

const isBound = (value: unknown): boolean =>
  value === undefined || (value !== null && isValue(value));

const checks: Record<keyof ListedIndex, (value: unknown) => boolean> = {
  prefix: (value) => typeof value === "string",
  fields: (value) => isListOf(value, (field) => typeof field === "string" && isValue(field)),
  flat: (value) => typeof value === "boolean",
  unique: (value) => typeof value === "boolean",
  equals: (value) => isListOf(value, isValue),
  start: isBound,
  end: isBound,
};

/** The name of the first invalid part of a `ListedIndex`. Undefined if all are valid. */
export const invalidPartOf = (given: Readonly<Record<string, unknown>>): string | undefined =>
  Object.entries(checks).find(([name, isValid]) => !isValid(given[name]))?.[0];

/** Null unless the index is ready. */
function rangeOf(rows: RowReader, query: ListedIndex): KeyRange | null {
  const index = indexListIn(rows).indexes.find((each) => isSameIndex(each, query));
  return index?.isReady === true ? entryRange(index.id, query) : null;
}

export const listsOfIndexes: IndexedLists = {
  accepts: (json) => invalidPartOf(json as Record<string, unknown>) === undefined,
  rangeOf,
  entriesIn: (rows) => new IndexView(rows),
  keyOf: keyOfEntry,
  needOf: (query, scan) => ({
    kind: "stages",
    rowCount: null,
    isEarly: false,
    *stages(rows, keysMax) {
      yield [{ kind: "key", key: indexListKey, use: "read" }];
      const entries = rangeOf(rows, query);
      if (entries !== null && compareKeys(entries.start, entries.end) < 0)
        yield* needOfIndexScan({ ...scan, range: entries }).stages(rows, keysMax);
    },
  }),
};
