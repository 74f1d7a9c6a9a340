/**
 * The transactions on a job. Each requires that the job still has the token that the caller knows, so that of two callers
 * only one moves it. The transaction of a batch requires that of all its jobs.
 */

import {
  dueKey,
  failedQueue,
  isOfQueue,
  jobStateBytes,
  jobToken,
  jobValueKey,
  partsOfToken,
  tokenOfDueKey,
  valueKeyOfJob,
  type JobState,
} from "../../state/commands/job-rows.ts";
import type { Row } from "../../state/commands/row.ts";
import type {
  TransactionCommand,
  TransactionCondition,
  TransactionOperation,
  TransactionOperationResult,
} from "../../state/commands/transaction.ts";
import type { NewJob } from "../../store/jobs.ts";
import { putsOfJob } from "../../store/new-jobs.ts";

const remove = (key: string): TransactionOperation => ({ op: "delete", key });

const stateRow = (queue: string, token: string, state: JobState): TransactionOperation => ({
  op: "put",
  key: dueKey(queue, token),
  value: jobStateBytes(state),
  contentType: "application/json",
});

const hasToken = (queue: string, token: string): TransactionCondition => ({
  kind: "exists",
  key: dueKey(queue, token),
  not: false,
});

const asHolder = (
  queue: string,
  token: string,
  operations: readonly TransactionOperation[],
): TransactionCommand => ({
  op: "transaction",
  conditions: [hasToken(queue, token)],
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

export const finishOf = (queue: string, token: string): TransactionCommand =>
  asHolder(queue, token, [remove(valueKeyOfJob(queue, token))]);

/** Deletes a job if a program has deleted its value. */
export function removalOf(queue: string, token: string): TransactionCommand {
  const removal = asHolder(queue, token, []);
  const lacksValue = { kind: "exists", key: valueKeyOfJob(queue, token), not: true } as const;
  return { ...removal, conditions: [...removal.conditions, lacksValue] };
}

/** Reads the row of the first of the tokens. If a request is repeated, its result tells the tokens of the first try. */
const firstRow = (queue: string, [token]: readonly string[]): TransactionOperation[] =>
  token === undefined ? [] : [{ op: "get", key: dueKey(queue, token) }];

/** The result ends with the row of the first token. `tokens` has one for each job. */
export function additionOf(
  queue: string,
  jobs: readonly NewJob[],
  tokens: readonly string[],
): TransactionCommand {
  const puts = jobs.flatMap((job, at) => putsOfJob(queue, tokens[at] ?? "", job));
  const then = [...puts, ...firstRow(queue, tokens)];
  return { op: "transaction", conditions: [], then, otherwise: [] };
}

/**
 * Finishes some jobs and takes others, without the feature `job-steps`. If it takes any, the result ends with the row of the first new token. If a
 * condition fails, the result has the revision of each token in `finished`, and so tells which of these jobs are lost.
 */
export function exchangeOf(
  queue: string,
  finished: readonly string[],
  claims: readonly JobMove[],
): TransactionCommand {
  const parts = [
    ...finished.map((token) => finishOf(queue, token)),
    ...claims.map(({ from, to, state }) => asHolder(queue, from, [stateRow(queue, to, state)])),
  ];
  const newTokens = claims.map(({ to }) => to);
  return {
    op: "transaction",
    conditions: parts.flatMap(({ conditions }) => conditions),
    then: [...parts.flatMap(({ then }) => then), ...firstRow(queue, newTokens)],
    otherwise: finished.map((token) => ({ op: "revision", key: dueKey(queue, token) })),
  };
}

/** The token in the row with which a result ends. Null if it ends with something else. */
export function tokenInResults(
  queue: string,
  results: readonly TransactionOperationResult[],
): string | null {
  const last = results.at(-1);
  return last?.op === "get" && last.row !== null ? tokenOfDueKey(queue, last.row.key) : null;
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
