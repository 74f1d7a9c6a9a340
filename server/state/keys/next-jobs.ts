/**
 * Executes the operation `nextJobs`, which finishes jobs and takes the next ones (`commands/job-rows.ts`). It changes the
 * rows as the transactions in `server/features/jobs/job-moves.ts` do, so both can work on one queue.
 *
 * The operation cannot fail, and writes a row only in place of another one. So it goes on when space is short. A job without
 * a try left may need space and further rights, so the operation only reports that job.
 *
 * The result has no values, because it is stored with the idempotency key of the request.
 */

import type { Index } from "../../raft/entry.ts";
import {
  dueKey,
  duePrefix,
  jobStateBytes,
  jobToken,
  jobValueKey,
  partsOfToken,
  tokenOfDueKey,
  valueKeyOfJob,
} from "../commands/job-rows.ts";
import { valueBytesMax, type Row } from "../commands/row.ts";
import type { NextJobsOperation, NextJobsResult } from "../commands/transaction.ts";
import { isSuspect, isUsedUp, jobStateIn, takenState } from "./job-state.ts";
import { ScanEffort, type Rows } from "./rows.ts";

/** Maximum number of rows that one operation looks at. A program may have put other keys among the jobs. */
const scannedRowsMax = 1_000;

export function nextJobs(
  rows: Rows,
  { queue, finish, take, leaseMs }: NextJobsOperation,
  revision: Index,
): NextJobsResult {
  const finished = finish.map((token) => {
    const isHeld = rows.remove(dueKey(queue, token)) !== null;
    if (isHeld) rows.remove(valueKeyOfJob(queue, token));
    return isHeld;
  });
  const taken: string[] = [];
  const usedUp: string[] = [];
  const suspects: string[] = [];
  let valueBytes = 0;
  for (const { row, id } of dueJobs(rows, queue, take)) {
    const value = rows.get(jobValueKey(queue, id))?.value;
    if (value === undefined) {
      // A program has deleted the value.
      rows.remove(row.key);
      continue;
    }
    valueBytes += value.byteLength;
    if (valueBytes > valueBytesMax) break;
    const before = jobStateIn(row.value);
    const state = jobStateBytes(takenState(before));
    if (isUsedUp(before) || state.byteLength > valueBytesMax) {
      usedUp.push(tokenOfDueKey(queue, row.key));
      continue;
    }
    const token = jobToken(rows.timeMs + leaseMs, id);
    rows.remove(row.key);
    rows.put(
      { key: dueKey(queue, token), value: state, contentType: "application/json" },
      revision,
    );
    taken.push(token);
    if (isSuspect(before)) suspects.push(token);
  }
  const result = { op: "nextJobs", finished, taken, usedUp } as const;
  return suspects.length === 0 ? result : { ...result, suspects };
}

interface DueJob {
  /** The row with the state of the job. */
  readonly row: Row;
  readonly id: string;
}

/** At most `count` jobs that are due at the time of the entry, in their order. */
function dueJobs(rows: Rows, queue: string, count: number): DueJob[] {
  const jobs: DueJob[] = [];
  if (count === 0) return jobs;
  const range = { start: duePrefix(queue), end: dueKey(queue, jobToken(rows.timeMs + 1, "")) };
  // With an effort, the table remembers where the deleted rows are. It has no limit, because their number differs between nodes.
  const effort = new ScanEffort(Infinity);
  let [scannedRows, scannedBytes] = [0, 0];
  for (const row of rows.scan(range, { reverse: false, keysOnly: false, effort })) {
    const parts = partsOfToken(tokenOfDueKey(queue, row.key));
    if (parts !== null) jobs.push({ row, id: parts.id });
    scannedBytes += parts === null ? 0 : row.value.byteLength;
    if (jobs.length === count || ++scannedRows === scannedRowsMax) break;
    if (scannedBytes > valueBytesMax) break;
  }
  return jobs;
}
