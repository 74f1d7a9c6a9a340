/**
 * Counts the jobs that end, for the metrics. The counts are no part of the replicated state: each replica counts while it applies
 * entries. A repeated request is not executed again, so it counts once.
 */

import { isOfQueue, jobOfKey, jobValueKey } from "./job-rows.ts";
import type { TransactionOperation } from "../../../state/commands/transaction.ts";
import type { Rows } from "../../../state/rows/rows.ts";

export type JobEnd = "finished" | "failed";
export type JobEndCounts = Record<JobEnd, number>;

/** Further queues are counted under the empty name. */
const queuesMax = 100;

export class JobEndTally {
  #counts = new Map<string, JobEndCounts>();

  hear({ queue, end }: { readonly queue: string; readonly end: JobEnd }): void {
    const name = this.#counts.size < queuesMax || this.#counts.has(queue) ? queue : "";
    const counts = this.#counts.get(name) ?? { finished: 0, failed: 0 };
    counts[end]++;
    this.#counts.set(name, counts);
  }

  /** The counts by queue since the last call. */
  drain(): ReadonlyMap<string, JobEndCounts> {
    const counts = this.#counts;
    this.#counts = new Map();
    return counts;
  }
}

export function countEnd(rows: Rows, queue: string, end: JobEnd): void {
  rows.tell?.(JobEndTally, { queue, end });
}

/** The queue in which these operations let a job fail, or null. Nodes of all versions write them as `lastMoveOf` does. */
export function queueOfFailure(operations: readonly TransactionOperation[]): string | null {
  if (operations.length < 3) return null;
  const [state, value, copy] = operations;
  if (state?.op !== "delete" || value?.op !== "delete" || copy?.op !== "put") return null;
  const job = jobOfKey(state.key);
  if (job === null || value.key !== jobValueKey(job.queue, job.id)) return null;
  return isOfQueue(job.queue, copy.key) ? job.queue : null;
}
