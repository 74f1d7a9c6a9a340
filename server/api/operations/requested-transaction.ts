/**
 * A transaction as `POST /v1/txn` and the command `txn` take it. It may have the operation `addJob`, which no log entry has:
 * the node that gets the request turns it into `putJob`. Until the feature `job-turns` is in force, a job without options becomes
 * two puts, which all versions know. A repeated request makes other keys, but its idempotency key is bound to the body, so it adds no job.
 */

import * as v from "valibot";
import { partsOfToken } from "../../state/commands/job-rows.ts";
import {
  operationsMax,
  type FinishJobOperation,
  type TransactionCommand,
  type TransactionOperation,
} from "../../state/commands/transaction.ts";
import type { Result } from "../../store/failure.ts";
import { endReading, Fields, reading } from "../../store/format/json-fields.ts";
import {
  queueNameProblem,
  readTransactionWith,
  readTransactionOperation,
  type TransactionWith,
} from "../../store/format/transaction-json.ts";
import type { NewJob } from "../../store/jobs.ts";
import {
  firstTokenOf,
  putJobInTurn,
  putJobOf,
  putsOfJob,
  type JobIds,
} from "../../store/new-jobs.ts";
import { objectValues } from "./input.ts";
import { newJobFields, newJobOf } from "./job-fields.ts";

export interface JobAddition extends NewJob {
  readonly op: "addJob";
  readonly queue: string;
}

export type RequestedOperation = TransactionOperation | JobAddition;
export type RequestedTransaction = TransactionWith<RequestedOperation>;

export const requestedTransactionOf = (
  json: unknown,
): Result<{ readonly value: RequestedTransaction }> =>
  reading(() => {
    const fields = new Fields(json, "");
    const transaction = readTransactionWith(fields, readRequested);
    checkLength(fields, "then", transaction.then);
    checkLength(fields, "else", transaction.otherwise);
    return transaction;
  });

const additionFields = { op: v.unknown(), queue: v.unknown(), ...newJobFields };

function readRequested(json: unknown, path: string): RequestedOperation {
  const op = (json as { readonly op?: unknown } | null)?.op;
  if (op !== "addJob" && op !== "finishJob") return readTransactionOperation(json, path);
  const fields = new Fields(json, path);
  fields.get("op");
  const queue = fields.text("queue");
  const problem = queueNameProblem(queue);
  if (problem !== null) fields.fail("queue", problem);
  // No URL could name such a queue, so no program could take the job.
  if (queue === "." || queue === "..") fields.wrong("queue", "another name than . and ..");
  if (op === "finishJob") return readFinish(fields, queue);
  const read = objectValues(additionFields, json, path);
  const job = read.ok ? newJobOf(queue, read.values, `${path}.`) : read;
  return "ok" in job ? endReading(job) : { op, queue, ...job };
}

function readFinish(fields: Fields, queue: string): FinishJobOperation {
  const token = fields.text("token");
  if (partsOfToken(token) === null)
    fields.wrong("token", "the `token` of the job, from the last answer about it");
  const result = fields.hasInAnyForm("result")
    ? { value: fields.value("result"), contentType: fields.contentType() }
    : null;
  fields.end();
  return { op: "finishJob", queue, token, result };
}

function checkLength(fields: Fields, name: string, side: readonly RequestedOperation[]): void {
  const count = side.reduce((sum, { op }) => sum + (op === "addJob" ? 2 : 1), 0);
  if (count <= operationsMax) return;
  const detail = `has ${count} operations, because each job counts as two; use at most ${operationsMax}`;
  fields.fail(name, detail, "too_large");
}

const isOfJob = ({ op }: RequestedOperation): boolean => op === "addJob" || op === "finishJob";

export const concernsNoJob = (
  transaction: RequestedTransaction,
): transaction is TransactionCommand =>
  !transaction.then.some(isOfJob) && !transaction.otherwise.some(isOfJob);

/** Whether the operation needs the feature `job-options`. */
export const needsJobOptions = (each: RequestedOperation): boolean =>
  each.op === "finishJob" || (each.op === "addJob" && each.options !== undefined);

/** The transaction for the log. `nowMs` is the log time, as this node knows it. */
export function withPutsOfJobs(
  transaction: RequestedTransaction,
  { nowMs, ids, hasJobTurns }: { nowMs: number; ids: Pick<JobIds, "next">; hasJobTurns: boolean },
): TransactionCommand {
  const side = (operations: readonly RequestedOperation[]): TransactionOperation[] =>
    operations.flatMap((each) => {
      if (each.op !== "addJob") return each;
      const put = hasJobTurns ? putJobInTurn : needsJobOptions(each) ? putJobOf : putsOfJob;
      return put(each.queue, firstTokenOf(each, nowMs, ids), each);
    });
  return { ...transaction, then: side(transaction.then), otherwise: side(transaction.otherwise) };
}

/** For each operation of a side in the log, its position in the request. */
export const requestedPositions = (
  side: readonly RequestedOperation[],
  hasJobTurns: boolean,
): number[] =>
  side.flatMap((each, at) =>
    each.op === "addJob" && !hasJobTurns && !needsJobOptions(each) ? [at, at] : at,
  );
