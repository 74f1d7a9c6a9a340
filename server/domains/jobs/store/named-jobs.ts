/**
 * Finds the jobs that a program means by an id. With `idUntil`, an id may have several jobs (`../state/reused-ids.ts`).
 *
 * Each lookup begins with a linearizable read of the job without `idUntil`. So the local reads after it are recent enough.
 */

import { failedQueue, jobValueKey } from "../state/job-rows.ts";
import { operationsMax } from "../../../state/commands/transaction.ts";
import { hasMark } from "../state/debounced-jobs.ts";
import { recordKeyOf } from "../state/job-record.ts";
import { jobStateIn } from "../state/job-state.ts";
import { idInKeys, isReused, reusedIdIn, stemOf, stemOfId } from "../state/reused-ids.ts";
import type { Failure } from "../../../store/failure.ts";
import { findJob, type FoundJob, type StoredJob } from "./job-lookup.ts";
import type { QueueAccess } from "./queue-access.ts";
import { local } from "./queue-lanes.ts";

/** Maximum number of jobs that one request cancels. Each needs two operations. */
const cancelledMax = operationsMax / 2;

/** The ids in the first keys with this prefix: the newest job comes first. With `afterId`, the list begins after the keys of that job. */
async function idsBelow(
  { node }: QueueAccess,
  prefix: string,
  { limit, afterId }: { readonly limit: number; readonly afterId?: string | undefined },
): Promise<string[] | Failure> {
  let after = afterId ? `${prefix}${afterId.slice(stemOfId(afterId).length)}~` : null;
  const ids: string[] = [];
  // A plain id may begin with the stem, and have another form.
  for (;;) {
    const asked = { prefix, after, limit: limit - ids.length, keysOnly: true, ...local };
    const listed = await node.replica.list(asked);
    if (!listed.ok) return listed;
    ids.push(...listed.rows.flatMap(({ key }) => reusedIdIn(key) ?? []));
    const last = listed.rows[asked.limit - 1];
    if (last === undefined || ids.length === limit) return ids;
    after = last.key;
  }
}

/** The newest `count` jobs with `idUntil` that have a key with this prefix. */
async function jobsBelow(
  access: QueueAccess,
  prefix: string,
  count: number,
): Promise<StoredJob[] | Failure> {
  const jobs: StoredJob[] = [];
  for (let afterId: string | undefined; jobs.length < count;) {
    const listed = await idsBelow(access, prefix, { limit: count - jobs.length, afterId });
    if ("ok" in listed) return listed;
    if (listed.length === 0) break;
    const finding = [...new Set(listed)].map(async (id) => ({
      id,
      found: await findJob(access, id),
    }));
    for (const { id, found } of await Promise.all(finding)) {
      if (!found.ok) return found;
      if (found.job !== null && isReused(id, found.job.state.value)) jobs.push(found.job);
    }
    afterId = listed.at(-1);
  }
  return jobs;
}

/** The newest job with `idUntil` that has a key with one of the prefixes. Null if no such job exists. */
async function newestBelow(
  access: QueueAccess,
  prefixes: readonly string[],
): Promise<FoundJob | null> {
  for (let tried: string | undefined, afterId: string | undefined; ;) {
    const ids: string[] = [];
    for (const prefix of prefixes) {
      const first = await idsBelow(access, prefix, { limit: 1, afterId });
      if ("ok" in first) return first;
      ids.push(...first);
    }
    const [newest] = ids.sort();
    if (newest === undefined || newest === tried) return null;
    const found = await findJob(access, newest);
    if (!found.ok || (found.job !== null && isReused(newest, found.job.state.value))) return found;
    if (found.job === null) tried = newest;
    else afterId = newest;
  }
}

const failedPrefix = (queue: string, id: string): string =>
  recordKeyOf(failedQueue(queue), stemOf(id));

/** A worker of the failed jobs changes the state, but not the value. */
const endRevisionOf = (job: StoredJob): number =>
  (job.place === "done" ? job.state : job.value).createRevision;

/** The result has no job if the newest job has left nothing, although an earlier one has failed. */
export async function findNewestJob(access: QueueAccess, id: string): Promise<FoundJob> {
  const plain = await findJob(access, idInKeys(id));
  if (!plain.ok || plain.job?.place === "queue") return plain;
  const own = [recordKeyOf, jobValueKey].map((keyOf) => keyOf(access.queue, stemOf(id)));
  // A retry may move the job back between two reads, so the queue is read twice.
  const newest = await newestBelow(access, [...own, failedPrefix(access.queue, id), ...own]);
  if (!newest?.ok || newest.job === null || newest.job.place === "queue") return newest ?? plain;
  const stateBytes = newest.job.state.value;
  const hasSuccessor =
    hasMark({ state: jobStateIn(stateBytes), stateBytes }) ||
    (plain.job !== null && endRevisionOf(plain.job) > endRevisionOf(newest.job));
  return hasSuccessor ? plain : newest;
}

/** Whether several jobs with the id wait or run. `newest` is the id in the keys of the job that `findNewestJob` has just found. */
export async function hasSeveralJobs(
  access: QueueAccess,
  id: string,
  newest: string,
): Promise<boolean | Failure> {
  const [prefix, limit] = [recordKeyOf(access.queue, stemOf(id)), newest === idInKeys(id) ? 1 : 2];
  // The keys alone show that most ids have only one job.
  const ids = await idsBelow(access, prefix, { limit });
  const jobs = "ok" in ids || ids.length < limit ? ids : await jobsBelow(access, prefix, limit);
  return "ok" in jobs ? jobs : jobs.length === limit;
}

/** If no job with the id has failed, the result may have another job. */
export async function findFailedJob(access: QueueAccess, id: string): Promise<FoundJob> {
  const plain = await findJob(access, idInKeys(id));
  if (!plain.ok) return plain;
  return (await newestBelow(access, [failedPrefix(access.queue, id)])) ?? plain;
}

/** The one job with this unique id, or the job without `idUntil` that has this id. */
export const findExactJob = (access: QueueAccess, id: string): Promise<FoundJob> =>
  findJob(access, idInKeys(id));

export interface JobsToCancel {
  readonly jobs: readonly StoredJob[];
  /** The place of the older jobs that one request does not cover. */
  readonly omitted?: "queue" | "done" | undefined;
}

/** The jobs with the id that wait or run. Without such jobs, the newest failed job and the finished jobs. */
export async function findJobsToCancel(
  access: QueueAccess,
  id: string,
): Promise<JobsToCancel | Failure> {
  const plain = await findJob(access, idInKeys(id));
  if (!plain.ok) return plain;
  const jobs: StoredJob[] = plain.job?.place === "queue" ? [plain.job] : [];
  const prefix = recordKeyOf(access.queue, stemOf(id));
  const room = cancelledMax - jobs.length;
  const queued = await jobsBelow(access, prefix, room + 1);
  if ("ok" in queued) return queued;
  jobs.push(...queued.slice(0, room));
  if (jobs.length > 0) return { jobs, omitted: queued.length > room ? "queue" : undefined };
  const failed = await newestBelow(access, [failedPrefix(access.queue, id)]);
  if (failed?.ok === false) return failed;
  const doneMax = cancelledMax - 2;
  const done = await jobsBelow(access, jobValueKey(access.queue, stemOf(id)), doneMax + 1);
  if ("ok" in done) return done;
  const ended = [plain.job, failed?.job, ...done.slice(0, doneMax)].flatMap((job) => job ?? []);
  return { jobs: ended, omitted: done.length > doneMax ? "done" : undefined };
}
