/** The transaction with which a node of 1.4.0 moves a job. Its state machine has no `moveJob`, so the node writes the keys of the job. */

import {
  dueKey,
  failedQueue,
  isInJobGroupLane,
  jobDoneKey,
  jobStateBytes,
  jobValueKey,
  partsOfToken,
  tokenOf,
  type JobClocks,
  type JobState,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import type {
  TransactionCommand,
  TransactionOperation,
} from "../../../../../server/state/commands/transaction.ts";
import { destinationOf } from "../../../../../server/domains/jobs/state/job-moves.ts";
import { keptMsOf } from "../../../../../server/domains/jobs/state/job-state.ts";
import { hasToken, remove } from "../../../../../server/domains/jobs/store/job-moves.ts";
import type { MoveJobOperation } from "../../../../../server/domains/jobs/state/job-operations.ts";

export interface KeyedJob {
  /** Null if no job has the token. The transaction then says so. */
  readonly state: Pick<Row, "value"> | null;
  /** The row with the value. Only a move out of the queue needs it. */
  readonly found?: Pick<Row, "value" | "contentType"> | null | undefined;
  readonly clocks: JobClocks;
  /** The time of a job that is due first. */
  readonly firstMs?: number;
  /** Sorts the jobs that one transaction retries. */
  readonly ordinal?: number;
}

type Move = Pick<MoveJobOperation, "queue" | "token" | "move">;

const stateRow = (key: string, state: JobState) =>
  ({ op: "put", key, value: jobStateBytes(state), contentType: "application/json" }) as const;

const destinationIn = (asked: Move, { state, clocks }: KeyedJob) => {
  const { lane = "", dueMs = 0 } = partsOfToken(asked.token) ?? {};
  return destinationOf(
    { lane, dueMs, stateBytes: state?.value ?? new Uint8Array() },
    asked,
    clocks,
  );
};

/** A move within the queue ends with the row of its new token, so a repeated request gets that token again. `queueOfFailure` recognizes a failure. */
export function keyedMoveOf(asked: Move, job: KeyedJob): TransactionCommand {
  const { queue, token, move } = asked;
  const { found = null, clocks, firstMs = 0, ordinal = 0 } = job;
  const from = move.kind === "retry" ? failedQueue(queue) : queue;
  const [{ id = "" } = {}, to] = [partsOfToken(token) ?? undefined, destinationIn(asked, job)];
  const conditions = [hasToken(from, token)];
  const then = [remove(dueKey(from, token))];
  const transaction = { op: "transaction", conditions, then, otherwise: [] } as const;
  const staying = "queue" in to && to.queue === from;
  if (!staying) then.push(remove(jobValueKey(from, id)));
  if (!staying && found === null) return transaction;
  const { value = new Uint8Array(), contentType = null } = found ?? {};
  const put = (key: string): TransactionOperation => ({ op: "put", key, value, contentType });
  if ("keys" in to) {
    const ttlMs = keptMsOf(to.state);
    then.push(...to.keys.map(put));
    if (ttlMs > 0) then.push({ ...stateRow(jobDoneKey(queue, id), to.state), ttlMs });
    return transaction;
  }
  const dueMs = to.dueMs === "first" ? firstMs : to.dueMs === "last" ? clocks.logMs : to.dueMs;
  const next = tokenOf({ lane: to.lane, dueMs: Math.max(0, dueMs), ordinal, id });
  const state = stateRow(dueKey(to.queue, next), to.state);
  if (move.kind === "retry")
    conditions.push({ kind: "exists", key: jobValueKey(queue, id), not: true });
  if (staying) then.push(state, { op: "get", key: state.key });
  else if (!isInJobGroupLane(next)) then.push(put(jobValueKey(to.queue, id)), state);
  else {
    // Only the state machine knows the end of a group. The condition keeps the id free.
    const placing = { delayMs: 0, hasNewId: true };
    then.push({
      op: "putJob",
      queue,
      token: next,
      state: state.value,
      value,
      contentType,
      placing,
    });
  }
  return transaction;
}
