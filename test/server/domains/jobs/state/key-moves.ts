/** The moves of a job in its key form, as a node of 1.4.0 writes them. */

import { hasToken, remove } from "../../../../../server/domains/jobs/store/job-moves.ts";
import {
  dueKey,
  jobStateBytes,
  type JobState,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { TransactionCommand } from "../../../../../server/state/commands/transaction.ts";
import { keyedMoveOf, type KeyedJob } from "./keyed-move.ts";

export {
  cancellationOf,
  finishOf,
  withdrawalOf,
} from "../../../../../server/domains/jobs/store/job-moves.ts";

export function moveOf(
  queue: string,
  { from, to, state }: { from: string; to: string; state: JobState },
): TransactionCommand {
  const key = dueKey(queue, to);
  const put = {
    op: "put",
    key,
    value: jobStateBytes(state),
    contentType: "application/json",
  } as const;
  const then = [remove(dueKey(queue, from)), put, { op: "get", key } as const];
  return { op: "transaction", conditions: [hasToken(queue, from)], then, otherwise: [] };
}

type Leaving = Omit<KeyedJob, "state"> & { token: string; state: JobState };

const leaving =
  (kind: "expire" | "retry") =>
  (queue: string, { token, state, ...job }: Leaving): TransactionCommand =>
    keyedMoveOf(
      { queue, token, move: { kind } },
      { ...job, state: { value: jobStateBytes(state) } },
    );

export const lastMoveOf = leaving("expire");
export const retryOf = leaving("retry");
