/** Executes a transaction that adds jobs. Its results and failures name the operations of the request, not those of the log. */

import type { JobSurroundings } from "../../api/operations/http-options.ts";
import {
  addsNoJob,
  requestedPositions,
  withPutsOfJobs,
  type RequestedTransaction,
} from "../../api/operations/requested-transaction.ts";
import { jobValueKey } from "../../state/commands/job-rows.ts";
import type { Failure } from "../../store/failure.ts";
import { jobIdsOf, queueWithoutShardKey, recentLogTime } from "../../store/new-jobs.ts";
import type { OnceOptions } from "../../store/options.ts";
import type { Store, TransactionAnswer } from "../../store/store.ts";
import { firstKeyOf } from "../../store/transaction-keys.ts";
import { failedOperationIn, ofOperation } from "../../store/failure-reason.ts";

/** The id and the time of a job are no part of its shard key. */
export const firstKeyWithJobs = (sent: RequestedTransaction): string | undefined =>
  firstKeyOf(addsNoJob(sent) ? sent : withPutsOfJobs(sent, 0, { next: () => "0" }));

/** The answer has one result for each operation of the request. A job has that of a put. */
export async function transactWithJobs(
  sent: RequestedTransaction,
  { store, once, jobs }: { store: Store; once: OnceOptions; jobs: JobSurroundings },
): Promise<TransactionAnswer> {
  const nowMs = await recentLogTime(store, jobs);
  if (typeof nowMs !== "number") return nowMs;
  const done = await store.transact(withPutsOfJobs(sent, nowMs, jobIdsOf(jobs)), once);
  if (!done.ok) {
    const detail = splitQueueIn(done, sent);
    return detail === undefined ? renumbered(done, sent) : { ...done, detail };
  }
  const positions = requestedPositions(done.succeeded ? sent.then : sent.otherwise);
  return { ...done, results: done.results.filter((_, at) => positions[at] !== positions[at - 1]) };
}

/** The detail if the two keys of one job have different shard keys, because the request has named neither. */
function splitQueueIn(
  { keys }: Failure,
  { then, otherwise }: RequestedTransaction,
): string | undefined {
  for (const job of [...then, ...otherwise]) {
    if (job.op !== "addJob" || !keys?.[0]?.startsWith(jobValueKey(job.queue, ""))) continue;
    if (keys[1]?.startsWith(`${job.queue}/`))
      return queueWithoutShardKey(job.queue, "more segments");
  }
  return undefined;
}

/** Gives the operation that failed its number in the request, or no number if that depends on the side. */
function renumbered(
  failure: Failure,
  { conditions, then, otherwise }: RequestedTransaction,
): Failure {
  const failed = failedOperationIn(failure);
  if (failed === null) return failure;
  const sides = conditions.length === 0 ? [then] : [then, otherwise];
  const [at, other = at] = sides.flatMap((side) => requestedPositions(side)[failed.position] ?? []);
  return at !== undefined && at === other ? ofOperation(failed.cause, at) : failed.cause;
}
