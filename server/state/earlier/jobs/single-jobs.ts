/**
 * Executes the operations `putJob`, `finishJob` and `cancelJob`. An id is taken while its job is in the queue or in the queue of failed jobs,
 * and while the job is remembered after its end (`server/domains/jobs/state/job-rows.ts`).
 */

import { must } from "../../../base/assert.ts";
import {
  dueKey,
  failedQueue,
  isInJobGroupLane,
  jobDoneKey,
  jobResultKey,
  jobValueKey,
  partsOfToken,
} from "../../../domains/jobs/state/job-rows.ts";
import type { TransactionOperationResult } from "../../commands/transaction.ts";
import { tokenAfterRelease } from "../../../domains/jobs/state/job-groups.ts";
import { queued, removeState } from "./indexed-jobs.ts";
import { recordKeyOf, tokenInRecord } from "../../../domains/jobs/state/job-record.ts";
import type { JobEntry } from "./keyed-rules.ts";
import { keptMsOf } from "../../../domains/jobs/state/job-state.ts";
import type { JobOrdinals } from "./job-ordinals.ts";
import { endWithResult, reportToParent } from "../../../domains/jobs/state/step-records.ts";
import type { Rows } from "../../rows/rows.ts";
import { countEnd } from "../../../domains/jobs/state/job-ends.ts";
import type {
  CancelJobOperation,
  FinishJobOperation,
  PutJobOperation,
} from "../../../domains/jobs/state/job-operations.ts";

const json = "application/json";

/** The id is taken if one of these keys exists. */
const keysOfId = (queue: string, id: string): string[] => [
  jobValueKey(queue, id),
  jobValueKey(failedQueue(queue), id),
  jobDoneKey(queue, id),
];

export function putJob(
  rows: Rows,
  operation: PutJobOperation,
  { revision, rules, ordinals }: JobEntry & { readonly ordinals: JobOrdinals },
): TransactionOperationResult {
  const { op, queue, state, value, contentType, placing } = operation;
  const asked = must(partsOfToken(operation.token), "the codec has checked the token");
  const isFree =
    placing?.hasNewId === true ||
    keysOfId(queue, asked.id).every((key) => rows.revisions(key) === null);
  if (!isFree) return { op, token: operation.token, isAdded: false };
  // A job that has ended in this entry may have passed on its id, and still has its pages.
  if (placing?.hasNewId !== true) rules.removePages(rows, queue, asked.id);
  const token = ordinals.next(rows, operation, asked);
  rows.put({ key: jobValueKey(queue, asked.id), value, contentType }, revision);
  rows.put({ key: dueKey(queue, token), value: state, contentType: json }, revision);
  return { op, token, isAdded: true };
}

/** Returns false if no job has the token. A job that no taker has is cancelled, and leaves nothing. */
export function finishJob(
  rows: Rows,
  { queue, token: given, result }: Omit<FinishJobOperation, "op">,
  { revision, rules }: JobEntry,
): boolean {
  const token = tokenAfterRelease(rows, queue, given);
  const row = rows.get(dueKey(queue, token));
  if (row === null) return false;
  const parts = partsOfToken(token);
  const id = parts?.id ?? "";
  removeState(rows, parts ? queued(queue, parts) : undefined, row.key);
  rows.remove(jobValueKey(queue, id));
  const state = rules.stateIn(row.value);
  if (state.isTaken === true) countEnd(rows, queue, "finished");
  if (state.parent !== undefined && state.isTaken === true)
    reportToParent(rows, state.parent, { end: endWithResult(result), revision });
  const keptMs = keptMsOf(state);
  if (keptMs === 0 || state.isTaken !== true) return true;
  const done = { key: jobDoneKey(queue, id), value: row.value, contentType: json };
  rows.put({ ...done, expiresMs: rows.timeMs + keptMs }, revision);
  const { keepResultMs = 0 } = state;
  if (result === null || keepResultMs === 0) return true;
  const expiresMs = rows.timeMs + keepResultMs;
  rows.put({ key: jobResultKey(queue, id), ...result, expiresMs }, revision);
  return true;
}

/** Returns false if the queue does not have the job. With a token in the lane of a group, it also returns false once the job was taken. */
export function cancelJob(rows: Rows, { queue, token }: CancelJobOperation): boolean {
  const id = partsOfToken(token)?.id ?? "";
  // A job that is not in the index has not moved.
  const indexed = isInJobGroupLane(token) ? null : rows.get(recordKeyOf(queue, id));
  const current = indexed ? tokenInRecord(indexed) : tokenAfterRelease(rows, queue, token);
  if (rows.remove(dueKey(queue, current)) === null) return false;
  rows.remove(jobValueKey(queue, id));
  return true;
}
