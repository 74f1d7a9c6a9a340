/** The rules of jobs for whole transactions: a restart makes a stream the output of a job, and a move of keys may be the failure of a job. */

import { rejected, type Failed } from "../../../state/commands/failed.ts";
import type { KeyGuard, Right, TransactionRule } from "../../../state/keys/log-operation.ts";
import type { Rules } from "../../../state/keys/newest-rules.ts";
import type { TransactionRun } from "../../../state/keys/transaction-run.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { isRestart } from "../../streams/state/stream.ts";
import { countEnd, queueOfFailure } from "./job-ends.ts";
import { jobOfCondition, restartOutput, type TokenOfQueue } from "./job-outputs.ts";
import { duePrefix, jobValueKey } from "./job-rows.ts";
import { collisionOf, mayCollide } from "./key-collisions.ts";
import { firstQueueIn, runRangeDeletion } from "./range-deletion.ts";
import { StoredJobs } from "./stored-jobs.ts";

export const rightsOnJobs = ({ queue }: { readonly queue: string }): Right[] => [
  { action: "write", prefix: duePrefix(queue) },
  { action: "write", prefix: jobValueKey(queue, "") },
];

/** A worker that has lost its job must write nothing, so the other side of its transaction does not run either. */
export const lostJobFailure = (
  { queue, token }: TokenOfQueue,
  rows: Rows,
  rules: Rules,
): Failed | null => (rules.jobs.hasToken(rows, queue, token) ? null : rejected("jobLost", null));

export const jobTransactionRule: TransactionRule = {
  // A restart lists its stream in the state of the job.
  rights: ({ conditions, then }) =>
    then.some(isRestart)
      ? conditions.flatMap((condition) => jobOfCondition(condition) ?? []).flatMap(rightsOnJobs)
      : [],
  runInstead(operation, run) {
    if (operation.op === "deleteRange" && run.rules.jobs.hasParts)
      return runRangeDeletion(operation, run);
    if (!isRestart(operation)) return null;
    const { rows, revision, rules } = run;
    const named = operation.owner === null ? addedJob(run) : heldJob(run);
    return restartOutput(rows, rules.streamOperation(rows, operation), { named, revision });
  },
  afterwards(rows, operations) {
    const queue = queueOfFailure(operations);
    if (queue !== null) countEnd(rows, queue, "failed");
  },
};

export const jobKeyGuard: KeyGuard = {
  covers: mayCollide,
  rejectionOf: (operation, write) =>
    write.rules.jobs.hasParts ? collisionOf(operation, write) : null,
  hasAddressesIn: (rows, range) => firstQueueIn(rows, new StoredJobs(rows), range) !== null,
};

/** The job that the operation before the present one has added. */
function addedJob({ operations, results }: TransactionRun): TokenOfQueue | null {
  const [operation, result] = [operations[results.length - 1], results.at(-1)];
  return operation?.op === "putJob" && result?.op === "putJob" && result.isAdded
    ? { queue: operation.queue, token: result.token }
    : null;
}

const heldJob = ({ conditions }: TransactionRun): TokenOfQueue | null =>
  conditions.map(jobOfCondition).find((job) => job !== null) ?? null;
