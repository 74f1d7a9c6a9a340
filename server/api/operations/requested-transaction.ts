/**
 * A transaction as `POST /v1/txn` and the command `txn` take it. It may have the operation `addJob`, which no log entry has:
 * the node that gets the request turns it into the two puts of a job. So rights, shards, watches and nodes of older versions
 * see ordinary keys. A repeated request makes other keys, but its idempotency key is bound to the body, so it adds no job.
 */

import * as v from "valibot";
import { jobToken } from "../../state/commands/job-rows.ts";
import {
  operationsMax,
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
import { putsOfJob, type JobIds } from "../../store/new-jobs.ts";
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

const isJob = (json: unknown): json is Pick<JobAddition, "op"> =>
  (json as { readonly op?: unknown } | null)?.op === "addJob";

const additionFields = { op: v.unknown(), queue: v.unknown(), ...newJobFields };

function readRequested(json: unknown, path: string): RequestedOperation {
  if (!isJob(json)) return readTransactionOperation(json, path);
  const fields = new Fields(json, path);
  const queue = fields.text("queue");
  const problem = queueNameProblem(queue);
  if (problem !== null) fields.fail("queue", problem);
  // No URL could name such a queue, so no program could take the job.
  if (queue === "." || queue === "..") fields.wrong("queue", "another name than . and ..");
  const read = objectValues(additionFields, json, path);
  const job = read.ok ? newJobOf(queue, read.values, `${path}.`) : read;
  return "ok" in job ? endReading(job) : { op: "addJob", queue, ...job };
}

function checkLength(fields: Fields, name: string, side: readonly RequestedOperation[]): void {
  const count = side.reduce((sum, { op }) => sum + (op === "addJob" ? 2 : 1), 0);
  if (count <= operationsMax) return;
  const detail = `has ${count} operations, because each job counts as two; use at most ${operationsMax}`;
  fields.fail(name, detail, "too_large");
}

export const addsNoJob = (transaction: RequestedTransaction): transaction is TransactionCommand =>
  !transaction.then.some(isJob) && !transaction.otherwise.some(isJob);

/** The transaction for the log. The delays of its jobs begin at `nowMs`. */
export function withPutsOfJobs(
  transaction: RequestedTransaction,
  nowMs: number,
  ids: Pick<JobIds, "next">,
): TransactionCommand {
  const side = (operations: readonly RequestedOperation[]): TransactionOperation[] =>
    operations.flatMap((each) =>
      each.op === "addJob"
        ? putsOfJob(each.queue, jobToken(nowMs + each.delayMs, ids.next()), each)
        : each,
    );
  return { ...transaction, then: side(transaction.then), otherwise: side(transaction.otherwise) };
}

/** For each operation of a side in the log, its position in the request. */
export const requestedPositions = (side: readonly RequestedOperation[]): number[] =>
  side.flatMap(({ op }, at) => (op === "addJob" ? [at, at] : at));
