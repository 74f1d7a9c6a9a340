/** Series before the feature `series-blocks` (0.3). No value is pending: a command merges its values at once, into plain pages. */

import { placesOf, type PageWriter } from "../../domains/series/state/bucket-page.ts";
import { numberedValue } from "../../domains/series/state/open-buckets.ts";
import { SeriesMerge } from "../../domains/series/state/series-merge.ts";
import { deleteMerged, runSeriesCommand } from "../../domains/series/state/series.ts";

const pageWith: PageWriter = (before, added) => ({
  value: placesOf(before, added).slice(),
  contentType: null,
});

export const runPlainSeriesCommand: typeof runSeriesCommand = (rows, command, entry) => {
  const { index: revision, timeMs } = entry;
  if (command.op === "lengthen") return runSeriesCommand(rows, command, entry);
  if (command.op === "delete") return deleteMerged(rows, command, revision).result;
  const { values, nowMs } = command;
  const merge = new SeriesMerge(rows, { revision, nowMs: Math.min(nowMs, timeMs), pageWith });
  for (const [name, own] of Map.groupBy(values, (value) => value.name)) {
    const numbered = own.map((value) => numberedValue(value, nowMs));
    merge.add(name, numbered);
  }
  return { op: "series", deleted: 0, more: false, revision };
};
