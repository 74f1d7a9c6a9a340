/**
 * `npm run test:times -- [word …]` records times that earlier runs have left in `test-times.tsv`: of new files, and of files whose
 * path contains one of the words. Machines differ, so it scales them by the other files that have run. Deleted files lose their rows.
 */

import { existsSync } from "node:fs";
import {
  measuredFile,
  readTimes,
  recordedFile,
  recordedTimes,
  type TimesTable,
  writeTimes,
} from "./times.ts";

export function renewedTimes(
  recorded: TimesTable,
  measured: TimesTable,
  words: readonly string[],
): TimesTable {
  const isRenewed = (key: string): boolean =>
    !recorded.has(key) || words.some((word) => key.includes(word));
  const unchanged = [...measured.keys()].filter((key) => !isRenewed(key));
  const sumIn = (times: TimesTable): number =>
    unchanged.reduce((sum, key) => sum + (times.get(key)?.processorMs ?? 0), 0);
  const scale = sumIn(measured) > 0 ? sumIn(recorded) / sumIn(measured) : 1;
  const times = new Map(recorded);
  for (const [key, { durationMs, processorMs }] of measured) {
    if (isRenewed(key))
      times.set(key, { durationMs: scale * durationMs, processorMs: scale * processorMs });
  }
  return times;
}

if (import.meta.main) {
  const [measured, words] = [readTimes(measuredFile), process.argv.slice(2)];
  const unknown = words.find((word) => ![...measured.keys()].some((key) => key.includes(word)));
  if (unknown !== undefined || measured.size === 0) {
    console.error(`${measuredFile} has no time of ${unknown ?? "any file"}; run the tests first`);
    process.exit(2);
  }
  const rows = [...renewedTimes(recordedTimes(), measured, words)];
  writeTimes(recordedFile, new Map(rows.filter(([key]) => existsSync(key.replace(/^\w+ /, "")))));
}
