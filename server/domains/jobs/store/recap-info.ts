/** A recap as `GET QUEUE/records` shows it, and the past of the jobs that have not ended (`../state/job-past.ts`). */

import * as v from "valibot";
import { index } from "../../../raft/entry.ts";
import type { Failure } from "../../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  type ValueOf,
} from "../../../store/field.ts";
import { errorsIn, type JobPast } from "../state/job-past.ts";
import { jobInRecord, recordKeyOf } from "../state/job-record.ts";
import { failedQueue, jobDoneKey, jobResultKey } from "../state/job-rows.ts";
import { jobStateIn } from "../state/job-state.ts";
import { idInKeys } from "../state/reused-ids.ts";
import { linesIn } from "../state/step-pages.ts";
import { contentJson, infoOf, jobInfo, leaseEnded, type JobInfo } from "./job-info.ts";
import { clocksOf } from "./job-surroundings.ts";
import { localRows } from "./local-rows.ts";
import type { QueueAccess } from "./queue-access.ts";
import type { FoundRecap } from "./recap-lookup.ts";
import { recordsIn, stepRecord } from "./stored-steps.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";

export const endedStates = ["finished", "cancelled"] as const;

const ofQueuedJobs = [
  "dueInMs",
  "waitsInGroup",
  "holdsUp",
  "hasSteps",
  "waitsFor",
  "waitingSinceMs",
] as const;

export const jobRecord = namedObject("JobRecord", {
  ...v.omit(jobInfo, ofQueuedJobs).entries,
  state: v.picklist(endedStates),
  revision: documented(natural, "The revision at which the job has ended."),
  endedAtMs: documented(natural, "The wall time at which the job has ended."),
  outputs: optionalField(v.array(v.string()), "The streams that have ended with the job."),
  parent: optionalField(
    v.object({ queue: v.string(), uniqueId: v.string() }),
    "The job that has added this job as a child. As `id`, its `uniqueId` finds its record.",
  ),
  valueOmitted: optionalField(
    v.boolean(),
    "Set if the value is missing, because it had more than 64 KiB.",
  ),
  steps: documented(v.array(stepRecord), "In the order of storing."),
  stepsCut: optionalField(v.boolean(), "Set if the steps after the first 64 KiB are missing."),
});

export type JobRecord = ValueOf<typeof jobRecord>;

const timesOf = ({ addedMs, startedMs, takenMs }: JobPast) => ({
  addedAtMs: addedMs || undefined,
  startedAtMs: startedMs || undefined,
  lastStartedAtMs: takenMs || undefined,
});

function errorsOf(past: JobPast): JobInfo["errors"] {
  const errors = errorsIn(past).map(([takenMs, atMs, error]) => ({
    startedAtMs: takenMs || undefined,
    atMs,
    error: error ?? leaseEnded,
  }));
  return errors.length === 0 ? undefined : errors;
}

/** Call it after `findRecaps`. It leaves out the last recaps if the results are large. */
export async function recordsOf(
  access: QueueAccess,
  recaps: readonly FoundRecap[],
): Promise<JobRecord[] | Failure> {
  const records: JobRecord[] = [];
  let bytes = 0;
  for (const recap of recaps) {
    const record = await recordOf(access, recap);
    if ("ok" in record) return record;
    records.push(record);
    bytes += (record.result?.value ?? record.result?.valueBase64 ?? "").length;
    if (bytes >= valueBytesMax) break;
  }
  return records;
}

async function recordOf(
  { store, node, queue }: QueueAccess,
  recap: FoundRecap,
): Promise<JobRecord | Failure> {
  const { id, isCancelled, value, contentType, past } = recap;
  const [{ keepResultMs, parent, outputs }, key] = [jobStateIn(recap.state), jobDoneKey(queue, id)];
  const kept = keepResultMs ? await localRows(store, [key, jobResultKey(queue, id)]) : [];
  if ("ok" in kept) return kept;
  // A later job with the id has its own result.
  const [done, result] = !isCancelled && kept[0]?.revision === recap.revision ? kept : [];
  const revision = index(recap.revision);
  const last = { key, value: recap.state, contentType: null, revision, createRevision: revision };
  const stored = { place: "done", state: done ?? last, result: result ?? null } as const;
  return {
    ...infoOf(stored, id, clocksOf(node)),
    state: isCancelled ? "cancelled" : "finished",
    priority: recap.priority,
    ...timesOf(past),
    endedAtMs: recap.endedMs,
    errors: errorsOf(past),
    outputs: outputs && [...outputs],
    parent: parent && { queue: parent.queue, uniqueId: parent.id },
    ...(value === null ? { valueOmitted: true } : contentJson({ value, contentType })),
    steps: recordsIn([...linesIn(recap.steps)]),
    stepsCut: recap.areStepsCut || undefined,
  };
}

/** Adds their errors to jobs that were just read. With `hasTimes`, it also adds their times, which takes a read for every job. */
export async function withPasts(
  { node, queue }: QueueAccess,
  jobs: readonly JobInfo[],
  { hasTimes }: { readonly hasTimes: boolean },
): Promise<JobInfo[] | Failure> {
  const asked = jobs.filter(
    (job) => hasTimes || job.attempts > 1 || (job.error ?? job.hasSteps) !== undefined,
  );
  const keys = asked.map(({ id, uniqueId, state }) =>
    recordKeyOf(state === "failed" ? failedQueue(queue) : queue, uniqueId ?? idInKeys(id)),
  );
  const rows = await localRows(node.replica, keys);
  if ("ok" in rows) return rows;
  const rowOfJob = new Map(asked.map((job, at) => [job, rows[at]]));
  return jobs.map((job) => {
    const row = rowOfJob.get(job);
    // The id may belong to a later job by now.
    const past = row && row.createRevision <= job.revision && jobInRecord(queue, row)?.past;
    return past ? { ...job, ...(hasTimes && timesOf(past)), errors: errorsOf(past) } : job;
  });
}
