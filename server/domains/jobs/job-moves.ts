/**
 * The transactions on a job. Each requires that the job still has the token that the caller knows, so that of two callers
 * only one moves it.
 */

import {
  dueKey,
  failedQueue,
  isInJobGroupLane,
  isOfQueue,
  jobDoneKey,
  jobStateBytes,
  jobToken,
  jobValueKey,
  logLane,
  partsOfToken,
  priorityOf,
  retryMsDefault,
  tokenAt,
  tokenOf,
  tokenOfDueKey,
  valueKeyOfJob,
  type JobClocks,
  type JobState,
} from "../../state/commands/job-rows.ts";
import type { Row } from "../../state/commands/row.ts";
import {
  transactionOf,
  type TransactionCommand,
  type TransactionCondition,
  type TransactionOperation,
  type TransactionOperationResult,
} from "../../state/commands/transaction.ts";
import { laneOfJobGroup } from "../../state/jobs/job-groups.ts";
import { keptMsOf } from "../../state/jobs/job-state.ts";

type Put = Extract<TransactionOperation, { readonly op: "put" }>;

export const remove = (key: string): TransactionOperation => ({ op: "delete", key });

export const stateRow = (queue: string, token: string, state: JobState): Put => ({
  op: "put",
  key: dueKey(queue, token),
  value: jobStateBytes(state),
  contentType: "application/json",
});

export const hasToken = (queue: string, token: string): TransactionCondition => ({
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

interface JobMove {
  readonly from: string;
  readonly to: string;
  readonly state: JobState;
}

/** The result ends with the row of the new token. If the request is repeated, its answer has the first token again. */
export const moveOf = (queue: string, { from, to, state }: JobMove): TransactionCommand =>
  asHolder(queue, from, [stateRow(queue, to, state), { op: "get", key: dueKey(queue, to) }]);

/** The job may be remembered after its end. */
export const finishOf = (queue: string, token: string): TransactionCommand =>
  transactionOf([hasToken(queue, token)], { op: "finishJob", queue, token, result: null });

/** Deletes a job unless it has moved. A release from the lane of its group does not count, and the result tells whether the job was deleted. */
export const withdrawalOf = (queue: string, token: string): TransactionCommand =>
  isInJobGroupLane(token)
    ? transactionOf([], { op: "cancelJob", queue, token })
    : asHolder(queue, token, [remove(valueKeyOfJob(queue, token))]);

/** Deletes a job whatever its worker does meanwhile, unless the worker finishes it. */
export function cancellationOf(queue: string, known: string): TransactionCommand {
  const token = isInJobGroupLane(known) ? tokenAt(known, 0) : known;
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

/** The token in the row with which a result ends. Null if it ends with something else. */
export function tokenInResults(
  queue: string,
  results: readonly TransactionOperationResult[],
): string | null {
  const last = results.at(-1);
  return last?.op === "get" && last.row !== null ? tokenOfDueKey(queue, last.row.key) : null;
}

interface MovedJob {
  readonly token: string;
  readonly state: JobState;
  /** The row with its value. */
  readonly found: Row | null;
  readonly clocks: JobClocks;
}

/** Ends a job that has failed for good. Jobs in the queue of failed jobs have no limit of tries. `queueOfFailure` recognizes the first three operations. */
export function lastMoveOf(
  queue: string,
  { token, state, found, clocks }: MovedJob,
): TransactionCommand {
  const { id = "", lane = "" } = partsOfToken(token) ?? {};
  const done = remove(jobValueKey(queue, id));
  if (found === null) return asHolder(queue, token, [done]);
  const { value, contentType } = found;
  const put = (key: string): TransactionOperation => ({ op: "put", key, value, contentType });
  const { attempt: attempts, isTaken, retryMs, keysIfFailed = [], ...kept } = state;
  const hasLeaseEnded = isTaken === true;
  const failure = {
    attempts,
    atMs: clocks.wallMs,
    hasLeaseEnded,
    priority: priorityOf(lane),
    retryMs,
  };
  const failed = { attempt: 0, ...kept, lostLeases: undefined, parent: undefined, failure };
  // The row of the job is an ordinary one, so it may name any key.
  const keys = keysIfFailed.filter((key) => isOfQueue(queue, key));
  if (keys.length === 0) {
    const target = failedQueue(queue);
    const row = stateRow(target, jobToken(clocks.logMs, id), failed);
    return asHolder(queue, token, [done, put(jobValueKey(target, id)), row]);
  }
  const ttlMs = keptMsOf(state);
  const record = { ...stateRow(queue, token, failed), key: jobDoneKey(queue, id), ttlMs };
  return asHolder(queue, token, [done, ...keys.map(put), ...(ttlMs === 0 ? [] : [record])]);
}

/** Moves a job from the queue of failed jobs back to `queue`, with all its tries. `token` is its token there. It deletes two rows. */
export function retryOf(
  queue: string,
  { token, state, found, clocks }: MovedJob & { readonly found: Row },
  ordinal = 0,
): TransactionCommand {
  const { id = "" } = partsOfToken(token) ?? {};
  const { priority = 0, retryMs = retryMsDefault } = state.failure ?? {};
  const again = {
    ...state,
    attempt: 0,
    isTaken: undefined,
    lostLeases: undefined,
    clearedLeases: state.clearedLeases && 0,
    retryMs,
    failure: undefined,
  };
  const key = jobValueKey(queue, id);
  const { value, contentType } = found;
  const lane = state.group === undefined ? logLane(priority) : laneOfJobGroup(state.group);
  const to = tokenOf({ lane, dueMs: clocks.logMs, ordinal, id });
  // Only the state machine knows the end of a group. The condition below keeps the id free.
  const placing = { delayMs: 0, hasNewId: true };
  const puts: TransactionOperation[] =
    state.group === undefined
      ? [{ op: "put", key, value, contentType }, stateRow(queue, to, again)]
      : [
          {
            op: "putJob",
            queue,
            token: to,
            state: jobStateBytes(again),
            value,
            contentType,
            placing,
          },
        ];
  const { conditions, then } = asHolder(failedQueue(queue), token, [remove(found.key), ...puts]);
  const isFree = { kind: "exists", key, not: true } as const;
  return { op: "transaction", conditions: [...conditions, isFree], then, otherwise: [] };
}
