/**
 * The transactions on a job. Each requires that the job still has the token that the caller knows, so that of two callers
 * only one moves it.
 */

import {
  dueKey,
  failedQueue,
  isOfQueue,
  jobStateBytes,
  jobToken,
  jobValueKey,
  partsOfToken,
  rowsOfJob,
  type JobState,
} from "../../state/commands/job-rows.ts";
import type { Row } from "../../state/commands/row.ts";
import type { TransactionCommand, TransactionOperation } from "../../state/commands/transaction.ts";

const remove = (key: string): TransactionOperation => ({ op: "delete", key });

const stateRow = (queue: string, token: string, state: JobState): TransactionOperation => ({
  ...{ op: "put", key: dueKey(queue, token), value: jobStateBytes(state) },
  contentType: "application/json",
});

const asHolder = (
  queue: string,
  token: string,
  operations: readonly TransactionOperation[],
): TransactionCommand => ({
  op: "transaction",
  conditions: [{ kind: "exists", key: dueKey(queue, token), not: false }],
  then: [remove(dueKey(queue, token)), ...operations],
  otherwise: [],
});

export interface JobMove {
  readonly from: string;
  readonly to: string;
  readonly state: JobState;
}

/** The result ends with the row of the new token. If the request is repeated, its answer has the first token again. */
export const moveOf = (queue: string, { from, to, state }: JobMove): TransactionCommand =>
  asHolder(queue, from, [stateRow(queue, to, state), { op: "get", key: dueKey(queue, to) }]);

/** The result ends with the value. */
export const claimOf = (queue: string, { from, to, state }: JobMove): TransactionCommand => {
  const key = jobValueKey(queue, partsOfToken(from)?.id ?? "");
  return asHolder(queue, from, [stateRow(queue, to, state), { op: "get", key }]);
};

export const finishOf = (queue: string, token: string): TransactionCommand =>
  asHolder(queue, token, [remove(jobValueKey(queue, partsOfToken(token)?.id ?? ""))]);

/** The result ends with the row of the token. */
export function additionOf(
  queue: string,
  {
    token,
    state,
    value,
  }: { token: string; state: JobState; value: Pick<Row, "value" | "contentType"> },
): TransactionCommand {
  const then: readonly TransactionOperation[] = [
    ...rowsOfJob(queue, token, { state, ...value }).map((row) => ({ op: "put", ...row }) as const),
    { op: "get", key: dueKey(queue, token) },
  ];
  return { op: "transaction", conditions: [], then, otherwise: [] };
}

/** Ends a job that has failed for good. `found` is its value. Jobs in the queue of failed jobs never fail for good. */
export function lastMoveOf(
  queue: string,
  {
    token,
    state,
    found,
    nowMs,
  }: { token: string; state: JobState; found: Row | null; nowMs: number },
): TransactionCommand {
  const { id } = partsOfToken(token) ?? { id: "" };
  const done = remove(jobValueKey(queue, id));
  if (found === null) return asHolder(queue, token, [done]);
  const { value, contentType } = found;
  // The row of the job is an ordinary one, so it may name any key.
  const keys = state.keysIfFailed?.filter((key) => isOfQueue(queue, key)) ?? [];
  const put = (key: string): TransactionOperation => ({ op: "put", key, value, contentType });
  if (keys.length > 0) return asHolder(queue, token, [done, ...keys.map(put)]);
  const target = failedQueue(queue);
  const failed = stateRow(target, jobToken(nowMs, id), { attempt: 0 });
  return asHolder(queue, token, [done, put(jobValueKey(target, id)), failed]);
}
