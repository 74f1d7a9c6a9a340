/**
 * An export reads all its pages at one revision, but records are usually in no history. So an export asks for the row `jobHistoryKey`,
 * which expires. While that row exists, the entries report records and orders like keys (`job-keys.ts`), and each node stores them in
 * its history. So the jobs of a queue are known at a revision if
 *
 *   - the row has existed since that revision, or
 *   - the queue has not changed since that revision. Each change writes the root of its order.
 */

import type { Index } from "../../../raft/entry.ts";
import { noBytes } from "../../../state/commands/row.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";
import { orderKeyOf } from "./job-order.ts";

export const jobHistoryKey = "\0job-history";

/** It decides what an entry does, so it must not change. */
export const jobHistoryMs = 300_000;

export function keepJobHistory(rows: Rows, revision: Index): void {
  const expiresMs = rows.timeMs + jobHistoryMs;
  rows.put({ key: jobHistoryKey, value: noBytes, contentType: null, expiresMs }, revision);
}

/** The queue must have had records at `revision`. */
export function areJobsKnownAt(newest: RowReader, queue: string, revision: number): boolean {
  const keptSince = newest.revisions(jobHistoryKey)?.createRevision ?? Infinity;
  const changed = newest.revisions(orderKeyOf(queue))?.revision ?? Infinity;
  return Math.min(keptSince, changed) <= revision;
}
