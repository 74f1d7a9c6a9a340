/**
 * The moves of a job. Each is one change of its record (`job-table.ts`).
 *
 * | operation | from | to |
 * |---|---|---|
 * | `putJob` | nothing, if its id is free | due, delayed, or the lane of its group |
 * | `nextJobs` | due | taken. It first finishes other jobs |
 * | `finishJob` | taken | gone. Its id and its result may be kept |
 * | `cancelJob` | any place | gone |
 *
 * An id is taken while its job is in the queue or in the queue of failed jobs, and while the job is remembered after its end.
 */

import { must, unreachable } from "../../base/assert.ts";
import type { Index } from "../../raft/entry.ts";
import { rejected, type Failed } from "../commands/failed.ts";
import {
  failedQueue,
  isInJobGroupLane,
  isWallLane,
  jobDoneKey,
  jobResultKey,
  jobToken,
  logLane,
  partsOfToken,
  priorityOf,
  tokenOf,
} from "../commands/job-rows.ts";
import { valueBytesMax } from "../commands/row.ts";
import {
  exchangeJobsMax,
  type CancelJobOperation,
  type FinishJobOperation,
  type JobOperation,
  type NextJobsOperation,
  type NextJobsResult,
  type PutJobOperation,
  type TransactionOperationResult,
} from "../commands/transaction.ts";
import type { Rows } from "../rows/rows.ts";
import { chooseJobs } from "./due-jobs.ts";
import { tokenAfterRelease } from "./job-groups.ts";
import { movedJob, newJob, type Job } from "./job-record.ts";
import { isSuspect, isUsedUp, keptMsOf, takenForms } from "./job-state.ts";
import type { Jobs } from "./job-table.ts";
import { deferReport } from "./late-ends.ts";
import { idToAdd } from "./reused-ids.ts";
import { removePages } from "./step-pages.ts";
import { endWithResult, reportToParent } from "./step-records.ts";
import { revokeEndedLeases } from "./taken-jobs.ts";

/** What an operation on jobs reads and changes. Successive operations on jobs in a transaction get the same object. */
export interface JobScope {
  readonly rows: Rows;
  readonly revision: Index;
}

const jobsIn = (rows: Rows): Jobs => must(rows.jobs, "an entry with jobs has their table");

export function runJobOperation(
  scope: JobScope,
  operation: JobOperation,
): TransactionOperationResult | Failed {
  const { op } = operation;
  switch (op) {
    case "putJob":
      return putJob(scope, operation);
    case "nextJobs":
      return nextJobs(scope, operation);
    case "finishJob":
      return finishJob(scope, operation) ? { op } : rejected("jobLost", null);
    case "cancelJob":
      return { op: "delete", deleted: cancelJob(scope, operation) ? 1 : 0 };
    case "migrateJobs":
      jobsIn(scope.rows).migrate();
      return { op: "delete", deleted: 0 };
    default:
      return unreachable(op);
  }
}

/** A release from the lane of its group does not outdate the token of a job. */
export const jobWithToken = (rows: Rows, queue: string, token: string): Job | null =>
  jobsIn(rows).withToken(queue, tokenAfterRelease(rows, queue, token));

const isIdTaken = (rows: Rows, queue: string, id: string): boolean =>
  jobsIn(rows).has(queue, id) ||
  jobsIn(rows).has(failedQueue(queue), id) ||
  rows.revisions(jobDoneKey(queue, id)) !== null;

/** The delay begins at the time of the entry, because the estimates of the nodes differ. */
function putJob(
  { rows, revision }: JobScope,
  operation: PutJobOperation,
): TransactionOperationResult {
  const [{ op, queue, state: stateBytes, placing }, jobs] = [operation, jobsIn(rows)];
  const asked = must(partsOfToken(operation.token), "the codec has checked the token");
  let { id, dueMs, ordinal } = asked;
  const { lane } = asked;
  if (placing?.hasNewId !== true) {
    id = idToAdd(rows, jobs, { queue, id, state: stateBytes });
    if (isIdTaken(rows, queue, id)) return { op, token: tokenOf({ ...asked, id }), isAdded: false };
    // A job that has ended in this entry may have passed on its id, and still has its pages.
    removePages(rows, queue, id);
  }
  if (placing !== undefined) {
    if (!isWallLane(lane)) dueMs = rows.timeMs + placing.delayMs;
    ordinal = jobs.nextOrdinal({ queue, lane, dueMs, id });
  }
  const place = { queue, lane, dueMs, ordinal, id };
  const token = tokenOf(place);
  jobs.change(jobs.find(queue, id), newJob(place, { token, stateBytes }, operation, revision));
  return { op, token, isAdded: true };
}

/** Returns false if no job has the token. A job that no taker has is cancelled, and leaves nothing. */
function finishJob(
  { rows, revision }: JobScope,
  { queue, token, result }: Omit<FinishJobOperation, "op">,
): boolean {
  const job = jobWithToken(rows, queue, token);
  if (job === null) return false;
  jobsIn(rows).change(job, null);
  const { id, state, stateBytes } = job;
  if (state.isTaken !== true) return true;
  rows.jobEnded?.(queue, "finished");
  const { parent, keepResultMs = 0 } = state;
  if (parent && !deferReport(rows, { queue, id, state: stateBytes, result }, revision))
    reportToParent(rows, parent, { end: endWithResult(result), revision });
  const keptMs = keptMsOf(state);
  if (keptMs === 0) return true;
  const done = { key: jobDoneKey(queue, id), value: stateBytes, contentType: "application/json" };
  rows.put({ ...done, expiresMs: rows.timeMs + keptMs }, revision);
  if (result === null || keepResultMs === 0) return true;
  const expiresMs = rows.timeMs + keepResultMs;
  rows.put({ key: jobResultKey(queue, id), ...result, expiresMs }, revision);
  return true;
}

/** Returns false if the queue does not have the job. With a token in the lane of a group, it also returns false once the job was taken. */
function cancelJob({ rows }: JobScope, { queue, token }: CancelJobOperation): boolean {
  const jobs = jobsIn(rows);
  const moved = isInJobGroupLane(token) ? null : jobs.find(queue, partsOfToken(token)?.id ?? "");
  const job = moved ?? jobWithToken(rows, queue, token);
  if (job !== null) jobs.change(job, null);
  return job !== null;
}

/**
 * The operation cannot fail, and stores little besides the rows that it replaces. So it goes on when space is short. A job
 * without a try left may need space and further rights, and a schedule needs a calendar. So the operation only reports these.
 *
 * The result has no values, because it is stored with the idempotency key of the request.
 */
function nextJobs(scope: JobScope, operation: NextJobsOperation): NextJobsResult {
  const [{ rows, revision }, { queue, finish, leaseMs }] = [scope, operation];
  const jobs = jobsIn(rows);
  const finished = finish.map((token) => finishJob(scope, { queue, token, result: null }));
  jobs.releaseJobGroups();
  const { tokens, count, schedules: usedUp, gate } = chooseJobs(rows, jobs, operation);
  const [taken, suspects]: [string[], string[]] = [[], []];
  let valueBytes = 0;
  for (let at = 0; at < count; at++) {
    // Each take may release the next job of its group, which has priority 0. So a lone group can fill the whole request.
    if (!isBeforeReleased(tokens[at])) tokens.splice(at, 0, ...jobs.releaseJobGroups());
    if (at === tokens.length) break;
    const job = jobs.withToken(queue, tokens[at] as string);
    if (job === null) continue;
    if ((valueBytes += job.valueBytes) > valueBytesMax) break;
    if (isUsedUp(job.state)) {
      usedUp.push(job.token);
      continue;
    }
    const after = takenJob(job, rows.timeMs + leaseMs, revision);
    jobs.change(job, after);
    taken.push(after.token);
    if (isSuspect(job.state)) suspects.push(after.token);
  }
  const used = gate?.rowAfter(taken.length);
  if (used) rows.put(used, revision);
  const max = taken.length > 0 ? gate?.concurrency : null;
  if (max) {
    const revoked = revokeEndedLeases(rows, { queue, max }, revision);
    usedUp.push(...revoked.slice(0, exchangeJobsMax - taken.length - usedUp.length));
  }
  const result = { op: "nextJobs", finished, taken, usedUp } as const;
  return suspects.length === 0 ? result : { ...result, suspects };
}

const isBeforeReleased = (token: string | undefined): boolean =>
  token !== undefined && priorityOf(token) >= 0;

/** A taken job is due again at the end of its lease, so the job of a dead worker needs no timer. */
function takenJob(job: Job, dueMs: number, revision: Index): Job {
  const lane = logLane(priorityOf(job.lane));
  const { state, stateBytes } = takenForms(job.state);
  const token = jobToken(dueMs, job.id, lane);
  return movedJob(job, { token, lane, dueMs, ordinal: 0, stateBytes, state }, revision);
}
