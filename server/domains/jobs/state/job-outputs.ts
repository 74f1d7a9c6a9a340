/**
 * An *output* is a stream that ends with its job, so that no reader waits for a job that is gone. No worker sees a cancellation or
 * a lost last lease, so the state machine ends the outputs.
 *
 *   1. A `restart` makes a stream an output. Its job is the one that the operation before it adds, or that a condition names.
 *   2. The state of the job lists the stream, and the owner of the stream begins with the label of the job. An import can write
 *      any state, so only both together count.
 *   3. When the job leaves its queue, each open output is deleted or closed (`endOfOutput`). A retry opens it again
 *      (`retried-outputs.ts`).
 *
 * So an open output always has its job, and its `ttl` need not end it (`server/state/keys/expire.ts`).
 */

import type { Index } from "../../../raft/entry.ts";
import type { Failed } from "../../../state/commands/failed.ts";
import { jobOfKey, tokenOf } from "./job-rows.ts";
import {
  streamOperation,
  type StreamOperation,
  type StreamResult,
} from "../../streams/state/stream.ts";
import type { TransactionCondition } from "../../../state/commands/transaction.ts";
import type { RowReader, Rows } from "../../../state/rows/rows.ts";
import { resultOf, runOnStream } from "../../streams/state/stream-operation.ts";
import { endOfOutput, ownerOfJob } from "../../streams/state/stream-owner.ts";
import { headKey, headOf, type StreamHead } from "../../streams/state/stream-rows.ts";
import { jobAt, type Job } from "./job-record.ts";
import { type Jobs, jobsOf } from "./job-access.ts";

export interface TokenOfQueue {
  readonly queue: string;
  readonly token: string;
}

/** The job that a condition requires to have a token. Null for other conditions. */
export function jobOfCondition({ kind, key, not }: TransactionCondition): TokenOfQueue | null {
  const place = kind === "exists" && !not ? jobOfKey(key) : null;
  return place && { queue: place.queue, token: tokenOf(place) };
}

export const labelOf = ({ queue, id, state }: Job): string => ownerOfJob(queue, state.id ?? id);

/** Null unless the stream is an open output of the job. */
export function openOutput(rows: RowReader, job: Job, name: string): StreamHead | null {
  const head = headOf(rows.get(headKey(name)));
  return head?.isClosed !== true && head?.owner?.startsWith(labelOf(job)) === true ? head : null;
}

/** Step 1. Without an owner, the stream waits for a step of the job, and nothing happens if no job was added. */
export function restartOutput(
  rows: Rows,
  operation: StreamOperation,
  { named, revision }: { readonly named: TokenOfQueue | null; readonly revision: Index },
): StreamResult | Failed {
  const [{ key: name, owner: step }, jobs] = [operation, jobsOf(rows)];
  const job = named && jobs?.withToken(named.queue, named.token);
  if (!job) return step === null ? resultOf(null) : runOnStream(rows, operation, revision);
  const result = runOnStream(rows, { ...operation, owner: labelOf(job) + (step ?? "") }, revision);
  const { outputs: listed = [] } = job.state;
  if (result.op === "failed" || listed.includes(name)) return result;
  const outputs = [...listed.filter((each) => openOutput(rows, job, each) !== null), name];
  jobs?.change(job, jobAt(job, { ...job, state: { ...job.state, outputs } }, revision));
  return result;
}

/** Step 3. Call it after the last change of the command, for a job that it has removed. */
export function endOutputs(rows: Rows & { readonly jobs: Jobs }, job: Job, revision: Index): void {
  // A command may remove a job and write it again.
  const kept = rows.jobs.find(job.queue, job.id)?.state.outputs ?? [];
  for (const name of job.state.outputs ?? []) {
    const head = kept.includes(name) ? null : openOutput(rows, job, name);
    if (head === null) continue;
    const closes = endOfOutput(head.owner, head.tail) === "close";
    const ending = { ...streamOperation(name, closes ? "append" : "delete"), closes };
    runOnStream(rows, ending, revision);
  }
}
