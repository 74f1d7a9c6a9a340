/**
 * A cancellation *halts* a job that has added children: the job loses its worker, and nothing wakes it. So it neither sees the ends
 * of its children nor adds further ones while a node cancels them (`server/domains/jobs/store/child-cancelling.ts`).
 */

import type { Index } from "../../../raft/entry.ts";
import { jobStateBytes, neverMs, tokenOf, wallLane, type JobState } from "./job-rows.ts";
import { movedJob, type Job } from "./job-record.ts";
import { jobStateIn } from "./job-state.ts";

/** Operators see it in `waitsFor`. */
const waitName = "kv: the cancellation of its children";
/** No suspension has this time, so the token of the last worker becomes invalid. */
const dueMs = neverMs - 1;

export const isHalted = ({ suspension }: JobState): boolean =>
  suspension?.waitsFor[0] === waitName && suspension.wakeAt === undefined;

export function haltedJob(job: Job, sinceMs: number, revision: Index): Job {
  const suspension = { ...job.state.suspension, wakeAt: undefined, waitsFor: [waitName], sinceMs };
  const stateBytes = jobStateBytes({ ...job.state, isTaken: undefined, suspension });
  const place = { lane: wallLane(0), dueMs, ordinal: 0 };
  const token = tokenOf({ ...place, id: job.id });
  return movedJob(job, { ...place, token, stateBytes, state: jobStateIn(stateBytes) }, revision);
}
