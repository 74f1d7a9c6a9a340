/** The transactions that end a job. `server/domains/jobs/state/job-moves.ts` has the moves themselves. */

import {
  dueKey,
  failedQueue,
  isInJobGroupLane,
  tokenAt,
  tokenOfDueKey,
} from "../state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import {
  transactionOf,
  type TransactionCommand,
  type TransactionCondition,
  type TransactionOperation,
  type TransactionOperationResult,
} from "../../../state/commands/transaction.ts";

export const remove = (key: string): TransactionOperation => ({ op: "delete", key });

export const hasToken = (queue: string, token: string): TransactionCondition => ({
  kind: "exists",
  key: dueKey(queue, token),
  not: false,
});

/** The job may be remembered after its end. */
export const finishOf = (queue: string, token: string): TransactionCommand =>
  transactionOf([hasToken(queue, token)], { op: "finishJob", queue, token, result: null });

/** Deletes a job unless it has moved. A release from the lane of its group does not count, and the result tells whether the job was deleted. */
export const withdrawalOf = (queue: string, token: string): TransactionCommand =>
  transactionOf(isInJobGroupLane(token) ? [] : [hasToken(queue, token)], {
    op: "cancelJob",
    queue,
    token,
  });

/** The token with which `cancelJob` finds the job wherever it has moved. */
export const lastingToken = (known: string): string =>
  isInJobGroupLane(known) ? tokenAt(known, 0) : known;

/** Deletes a job whatever its worker does meanwhile, unless the worker finishes it. */
export function cancellationOf(queue: string, known: string): TransactionCommand {
  const token = lastingToken(known);
  const queues = [queue, failedQueue(queue)];
  const then = queues.map((each) => ({ op: "cancelJob", queue: each, token }) as const);
  return { op: "transaction", conditions: [], then, otherwise: [] };
}

/** Deletes the rows that a job has left after its end. */
export function forgettingOf(rows: { state: Row; result: Row | null }): TransactionCommand {
  const { key, revision } = rows.state;
  const conditions = [{ kind: "revision", key, revision, not: false } as const];
  const then = rows.result === null ? [remove(key)] : [remove(key), remove(rows.result.key)];
  return { op: "transaction", conditions, then, otherwise: [] };
}

/** The new token of a job that a transaction has moved. Null if the job has left its queue. */
export function tokenInResults(
  queue: string,
  results: readonly TransactionOperationResult[],
): string | null {
  const last = results.at(-1);
  if (last?.op === "moveJob") return last.token;
  return last?.op === "get" && last.row !== null ? tokenOfDueKey(queue, last.row.key) : null;
}
