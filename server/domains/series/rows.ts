/** The kinds of rows of series (`state/series-rows.ts`). */

import { sendOperation } from "../../api/operations/sending.ts";
import type { RowReader, Rows } from "../../state/rows/rows.ts";
import type { LeftOut, RowKind, Split } from "../../store/row-transfer.ts";
import { readSeriesNames } from "./routes/commands.ts";
import { packedPageWith } from "./state/bucket-page.ts";
import { unpackName } from "./state/packed.ts";
import { levelsKey } from "./state/series-levels.ts";
import { SeriesMerge } from "./state/series-merge.ts";
import { pagePrefix, seriesPrefix } from "./state/series-rows.ts";
import {
  blockPrefix,
  branchPrefix,
  childrenOfPart,
  runsOfPart,
  treeKey,
  treeTopOf,
  type TreePart,
} from "./state/tree-rows.ts";
import { joinRuns, nameOfRun, valuesInRuns } from "./state/value-blocks.ts";

const leftOut: LeftOut = {
  name: "series",
  async isIn({ store, prefix }) {
    const sent = await sendOperation(store, readSeriesNames, { names: true, prefix, limit: 1 });
    return sent.ok ? { ok: true, found: sent.answer.names.length > 0 } : sent;
  },
  flag: {
    name: "skip-series",
    help: "Export the keys although the prefix also has series",
    data: "series",
  },
};

const ofSeries = { history: "none", export: leftOut } as const;

export const seriesRows: readonly RowKind[] = [
  { ...ofSeries, prefix: seriesPrefix, owner: "name" },
  { ...ofSeries, prefix: pagePrefix, owner: "name" },
  { ...ofSeries, prefix: levelsKey, owner: null, split: "copy" },
  { ...ofSeries, prefix: treeKey, owner: null, split: "drop", finishSplit: mergePendingValues },
  { ...ofSeries, prefix: branchPrefix, owner: null, split: "drop" },
  { ...ofSeries, prefix: blockPrefix, owner: null, split: "drop" },
];

/** A block of pending values mixes the series of all children. So a split merges these values into their series. */
function* mergePendingValues(split: Split): Generator<void> {
  const get = (key: string) => split.parent.get(key);
  const rows: RowReader = { get, revisions: get, scan: () => [] };
  const top = treeTopOf(rows);
  if (top !== null) yield* mergePart(split, rows, top.root);
}

/** A deeper part has older values. */
function* mergePart(split: Split, rows: RowReader, part: TreePart): Generator<void> {
  for (const deeper of childrenOfPart(rows, part)) yield* mergePart(split, rows, deeper);
  for (const run of joinRuns(runsOfPart(rows, part))) {
    const name = unpackName(nameOfRun(run));
    mergeIn(split, split.shardOf(name)).add(name, valuesInRuns([run]));
  }
  yield;
}

function mergeIn(split: Split, shard: number): SeriesMerge {
  // A merge scans only for outdated pages, and no page is outdated at the time 0.
  const rows: Pick<Rows, "get" | "scan" | "put"> = { ...split.child(shard), scan: () => [] };
  const { revision } = split;
  return new SeriesMerge(rows as Rows, { revision, nowMs: 0, pageWith: packedPageWith });
}
