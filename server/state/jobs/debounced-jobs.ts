/**
 * A *debounced* job has an id with `idUntil: "taken"` (`reused-ids.ts`). The newest value of such an id must commit last. So
 *
 *   1. a further add replaces the value of the job that waits (`job-moves.ts`), and
 *   2. a take *defers* a job while another job of its id has begun. The job is suspended without a deadline, and keeps its priority.
 *      It is due again in the entry after which the queue has no other job of its id.
 *
 * A group of one would do the same, but a group allows neither a delay nor a priority.
 */

import type { Index } from "../../raft/entry.ts";
import { logLane, neverMs, priorityOf, wallLane } from "../commands/job-rows.ts";
import { jobAt, type Job } from "./job-record.ts";
import { hasBegun } from "./job-state.ts";
import type { Jobs } from "./job-table.ts";
import { isDebounced, stemOfId } from "./reused-ids.ts";
import type { JobReader } from "./stored-jobs.ts";

/** Maximum number of jobs of one id that a search looks at. Only retries of failed jobs give an id more than two. */
const siblingsMax = 64;

/** The jobs in the queue that have the program's id of this job, the newest first. */
function jobsOfId(jobs: JobReader, { queue, id }: Job): Job[] {
  const ids: string[] = [];
  for (const each of jobs.idsWith(queue, stemOfId(id))) if (ids.push(each) === siblingsMax) break;
  return ids.flatMap((each) => jobs.find(queue, each) ?? []);
}

/** Every other suspension has a deadline or a `wakeAt`. */
const isDeferred = ({ dueMs, state: { suspension } }: Job): boolean =>
  dueMs === neverMs && suspension !== undefined && suspension.wakeAt === undefined;

/** Call it for a job that a take has chosen. Returns false if the job may be taken. */
export function defer(
  jobs: Jobs,
  job: Job,
  { wallMs, revision }: { readonly wallMs: number; readonly revision: Index },
): boolean {
  if (!isDebounced(job) || hasBegun(job.state)) return false;
  if (!jobsOfId(jobs, job).some(({ state }) => hasBegun(state))) return false;
  const state = { ...job.state, suspension: { waitsFor: [], sinceMs: wallMs } };
  const to = { lane: wallLane(priorityOf(job.lane)), dueMs: neverMs, ordinal: 0, state };
  jobs.change(job, jobAt(job, to, revision));
  return true;
}

/** Collects the ids whose deferred jobs one entry may make due. */
export class DeferredJobs {
  readonly #touched: Job[] = [];

  change(before: Job | null, after: Job | null): void {
    // An import may lack the job that a deferred job waits for.
    const job = after === null ? before : isDeferred(after) ? after : null;
    if (job !== null && isDebounced(job)) this.#touched.push(job);
  }

  /** Call it after the last change of the command. The oldest job goes first. */
  release(
    jobs: Jobs,
    { nowMs, revision }: { readonly nowMs: number; readonly revision: Index },
  ): void {
    for (const touched of this.#touched.splice(0)) {
      const all = jobsOfId(jobs, touched);
      const job = all.at(-1);
      if (job === undefined || !all.every(isDeferred)) continue;
      const state = { ...job.state, suspension: undefined };
      const to = { lane: logLane(priorityOf(job.lane)), dueMs: nowMs, ordinal: 0, state };
      jobs.change(job, jobAt(job, to, revision));
    }
  }
}
