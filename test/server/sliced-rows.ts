/** Lets a store list and count as a node does, in very small slices, over rows of which many are deleted. */

import "../../server/app/domains.ts";
import { defaultLimits } from "../../server/limits.ts";
import { index } from "../../server/raft/entry.ts";
import { RangeReads } from "../../server/replica/requests/range-reads.ts";
import { compareKeys } from "../../server/state/commands/key-range.ts";
import { noBytes, type Row } from "../../server/state/commands/row.ts";
import { count, list } from "../../server/state/keys/listing.ts";
import { mergeRows, type RowReader } from "../../server/state/rows/rows.ts";
import type { TestStore } from "./test-store.ts";

const revision = index(1);
const later = (run: () => void) => (queueMicrotask(run), { cancel() {} });

const rowOf = (key: string): Row => ({
  ...{ key, value: noBytes, contentType: null },
  ...{ revision, createRevision: revision },
});

/** `keys` says for each key whether it exists or is deleted. The result counts the slices. */
export function useSlicedRows(store: TestStore, keys: ReadonlyMap<string, boolean>) {
  const sorted = [...keys.keys()].sort(compareKeys);
  const get = (key: string): Row | null => (keys.get(key) === true ? rowOf(key) : null);
  const reader: RowReader = {
    get,
    revisions: get,
    scan({ start, end }, options) {
      const some = sorted.filter(
        (key) => compareKeys(key, start) >= 0 && compareKeys(key, end) < 0,
      );
      const changes = some.map((key) => [key, get(key)] as const);
      return mergeRows([], options.reverse ? changes.toReversed() : changes, options);
    },
  };
  const work = { slices: 0 };
  const reads = new RangeReads({
    clock: { soon: later, monotonicMs: () => 0, after: (_ms, run) => later(run) },
    limits: { ...defaultLimits, listGoneMax: 1, countRowsMax: 1 },
    readPast: () => {
      throw new Error("these rows have no history");
    },
    read: async (query) => {
      const found = { ok: true, meta: { level: "linearizable" }, revision } as const;
      if (query.type !== "list" && query.type !== "count")
        return { ...found, answer: { type: "get", row: null } };
      work.slices++;
      return {
        ...found,
        answer: query.type === "list" ? list(reader, query) : count(reader, query),
      };
    },
  });
  store.list = (options) => reads.list(options);
  store.count = (options) => reads.count(options);
  return work;
}
