/**
 * Jobs before the feature `release-3`, as 2.0.0 executes them. A debounced job waits only while another job of its id has begun,
 * whichever of them is older, and always keeps its place in its group. A retry runs every failed job, and opens no output.
 * Jobs with and without `idUntil` are never duplicates. A new job leaves the progress of an earlier job with its id.
 * A job whose plain id is a `uniqueId` holds the id of that `uniqueId`.
 */

import {
  deferredJob,
  dueJob,
  isDeferred,
  jobsOfId,
  type DebounceUpkeep,
  type LogMoment,
} from "../../domains/jobs/state/debounced-jobs.ts";
import type { Job } from "../../domains/jobs/state/job-record.ts";
import type { RecordRules } from "../../domains/jobs/state/job-rules.ts";
import { hasBegun } from "../../domains/jobs/state/job-state.ts";
import type { Jobs } from "../../domains/jobs/state/job-access.ts";
import { failedQueue } from "../../domains/jobs/state/job-rows.ts";
import {
  firstIdIn,
  holdsId,
  idAfter,
  isDebounced,
  isReused,
  rangesOfStem,
  reusedIdIn,
  stemOfId,
} from "../../domains/jobs/state/reused-ids.ts";

/** A deferred job is due again in the entry after which all jobs of its id are deferred. The oldest job goes first. */
class DeferredJobs implements DebounceUpkeep {
  readonly #touched: Job[] = [];

  change(before: Job | null, after: Job | null): void {
    // An import may lack the job that a deferred job waits for.
    const job = after === null ? before : isDeferred(after) ? after : null;
    if (job !== null && isDebounced(job)) this.#touched.push(job);
  }

  release(jobs: Jobs, moment: LogMoment): void {
    for (const touched of this.#touched.splice(0)) {
      const all = jobsOfId(jobs, touched);
      const job = all.at(-1);
      if (job !== undefined && all.every(isDeferred)) jobs.change(job, dueJob(job, moment));
    }
  }
}

export const earlierRecordRules: RecordRules = {
  defer(jobs, job, moment) {
    if (!isDebounced(job) || hasBegun(job.state)) return false;
    if (!jobsOfId(jobs, job).some(({ state }) => hasBegun(state))) return false;
    jobs.change(job, deferredJob(job, moment));
    return true;
  },
  isOutdated: () => false,
  jobOfOtherForm: () => null,
  idToAdd(rows, jobs, { queue, id, state }) {
    if (!isReused(id, state)) return id;
    const ofRecords = [queue, failedQueue(queue)].map((each) => {
      const [first = ""] = jobs.idsWith(each, stemOfId(id));
      return reusedIdIn(first);
    });
    const ofKeys = rangesOfStem(queue, id).map((range) => firstIdIn(rows, range));
    const [newest] = [...ofRecords, ...ofKeys].flatMap((each) => each ?? []).sort();
    if (newest === undefined) return id;
    const holder = jobs.find(queue, newest);
    return holder !== null && holdsId(holder) ? holder.id : idAfter(newest, id);
  },
  dropEarlierProgress: () => {},
  debounceUpkeep: () => new DeferredJobs(),
  reopensOutputs: false,
  hasParts: false,
};
