/** A job as `GET QUEUE/job` and `GET QUEUE/list` show it. */

import * as v from "valibot";
import { valueProperties } from "../../../api/operations/common-fields.ts";
import {
  dueInMsOf,
  isInJobGroupLane,
  neverMs,
  partsOfToken,
  priorityOf,
  type JobClocks,
  type JobState,
} from "../state/job-rows.ts";
import type { Row } from "../../../state/commands/row.ts";
import {
  formerParentIn,
  isWithheld,
  jobStateIn,
  keptMsOf,
  scheduleIn,
} from "../state/job-state.ts";
import { hasDelayInGroup, waitsForGate } from "../state/job-groups.ts";
import { reusedIdIn } from "../state/reused-ids.ts";
import {
  documented,
  frozenList,
  namedObject,
  natural,
  optionalField,
  type ValueOf,
} from "../../../store/field.ts";
import { valueJson } from "../../../store/format/json-row.ts";
import { jobSchedule } from "./fields.ts";
import { pendingForMs, type StoredJob } from "./job-lookup.ts";

/** The states of the jobs that a queue has. */
export const listedStates = ["due", "delayed", "taken", "failed"] as const;
export type ListedState = (typeof listedStates)[number];

export const contentProperties = { ...valueProperties, contentType: v.optional(v.string()) };

export const jobInfo = namedObject("JobInfo", {
  id: v.string(),
  uniqueId: optionalField(
    v.string(),
    "Set if the job has `idUntil`. As `id` of a request, it names only this job.",
  ),
  state: v.picklist([...listedStates, "finished"]),
  revision: documented(natural, "The revision of the last change of the job's state or value."),
  attempts: documented(natural, "The number of times that the job was taken."),
  priority: v.number(),
  dueInMs: optionalField(
    v.number(),
    "The time until the job is due, or until its lease ends. Negative if it has been due for some time.",
  ),
  error: optionalField(v.string(), "The last error."),
  errorDetail: optionalField(v.string(), "The causes and the place of `error`."),
  errors: optionalField(
    v.array(v.object({ startedAtMs: v.optional(natural), atMs: natural, error: v.string() })),
    "The last ten failed attempts, the oldest first, with their wall times. A text is cut at 256 characters. Missing if there is none.",
  ),
  addedAtMs: optionalField(
    natural,
    "Not in `list`: the wall time of the add. Missing if it is unknown.",
  ),
  startedAtMs: optionalField(natural, "Not in `list`: the wall time of the first take."),
  lastStartedAtMs: optionalField(natural, "Not in `list`: the wall time of the last take."),
  endedAtMs: optionalField(natural, "The wall time at which the job has failed."),
  schedule: v.optional(jobSchedule),
  group: v.optional(v.string()),
  groupMax: v.optional(natural),
  waitsInGroup: optionalField(
    v.boolean(),
    "Set if the job waits for earlier jobs of its group, or for the end of its pause. Its state is `due`.",
  ),
  heldByGroup: optionalField(
    v.boolean(),
    "Set if the job is the next one of its group, and waits for the rate limit or the pause of that group. Its state is `delayed`.",
  ),
  holdsUp: optionalField(
    natural,
    "The number of jobs that wait because the group of this job is at its `groupMax`.",
  ),
  hasSteps: optionalField(v.boolean(), "Set if the job has stored a step, and has not finished."),
  outputs: optionalField(
    frozenList(v.string()),
    "The streams that end with the job. Missing if the job has finished.",
  ),
  waitsFor: optionalField(
    v.array(v.string()),
    "Set if the job is suspended: the names of its waiting steps. Without a deadline, it has no `dueInMs`.",
  ),
  waitingSinceMs: optionalField(natural, "The wall time at which the job was suspended."),
  parent: optionalField(
    v.object({ queue: v.string(), id: v.optional(v.string()), uniqueId: v.optional(v.string()) }),
    "The job that has added this job as a child. In a listing, only a failed child has it. It has no `id` if it has finished, was cancelled, or cannot be read. A failed child keeps its `uniqueId` until a retry.",
  ),
  ...contentProperties,
  keepsResult: optionalField(
    v.boolean(),
    "Set if the job has `keepResult`. False if that time is over, or if a pending result has not come.",
  ),
  resultPending: optionalField(
    v.boolean(),
    "Set if the handler has finished the job, and may still return a result. A further request with `wait` waits for it.",
  ),
  result: v.optional(v.object(contentProperties)),
});

export type JobInfo = ValueOf<typeof jobInfo>;

export const leaseEnded =
  "the lease has ended, because the worker has died, hung or lost its connection";

const withheld = {
  error:
    "the job waits for a worker of 3.0 or later, because an older worker would misread its steps; upgrade the workers",
  errorDetail: undefined,
};

/** The stored error is from an earlier attempt if the lease of the last attempt has ended. */
export const reasonIn = ({ error, errorDetail }: JobState, hasLeaseEnded: boolean) =>
  hasLeaseEnded ? { error: leaseEnded, errorDetail: undefined } : { error, errorDetail };

export const contentJson = ({ value, contentType }: Pick<Row, "value" | "contentType">) => ({
  ...valueJson(value),
  contentType: contentType ?? undefined,
});

export const stateInQueue = ({ isTaken }: JobState, dueInMs: number): ListedState =>
  dueInMs <= 0 ? "due" : isTaken ? "taken" : "delayed";

/** A finished job may be remembered for longer than its result. It must not look like a job that has returned nothing then. */
function keepsResult(job: StoredJob, state: JobState): boolean | undefined {
  if (!state.keepResultMs) return undefined;
  if (job.place !== "done" || job.result !== null) return pendingForMs(job) !== 0;
  return keptMsOf(state) - (job.state.ttlMs ?? 0) < state.keepResultMs;
}

/** `idInKeys` is the id of the job, unless its state has another one. */
export function infoOf(job: StoredJob, idInKeys: string, clocks: JobClocks): JobInfo {
  const state = jobStateIn(job.state.value);
  const { failure } = state;
  const pendingMs = pendingForMs(job);
  const common = {
    id: state.id ?? idInKeys,
    uniqueId: state.id && (reusedIdIn(job.state.key) ?? undefined),
    state: "finished",
    revision: job.state.revision,
    attempts: state.attempt,
    priority: 0,
    ...reasonIn(state, false),
    schedule: scheduleIn(state),
    group: state.group,
    groupMax: state.groupMax,
    hasSteps: (job.place !== "done" && state.clearedLeases !== undefined) || undefined,
    outputs: job.place === "done" ? undefined : state.outputs,
    keepsResult: keepsResult(job, state),
    resultPending: (pendingMs ?? 0) > 0 || undefined,
    ...(job.place === "done"
      ? { result: job.result && pendingMs === null ? contentJson(job.result) : undefined }
      : contentJson(job.value)),
  } as const;
  const parts = job.place === "queue" ? partsOfToken(job.token) : null;
  if (parts !== null) {
    const dueInMs = dueInMsOf(parts, clocks);
    const hasLeaseEnded = dueInMs <= 0 && state.isTaken === true;
    const priority = priorityOf(parts.lane);
    const suspension = dueInMs > 0 && !hasDelayInGroup(parts, state) ? state.suspension : undefined;
    const shown = {
      state: stateInQueue(state, dueInMs),
      waitsInGroup: isInJobGroupLane(parts.lane) || undefined,
      heldByGroup: (dueInMs > 0 && waitsForGate(parts, state)) || undefined,
      waitsFor: suspension && [...suspension.waitsFor],
      waitingSinceMs: suspension?.sinceMs,
      ...(isWithheld(job.state.value) ? withheld : reasonIn(state, hasLeaseEnded)),
    };
    const isEndless = suspension !== undefined && parts.dueMs === neverMs;
    return { ...common, ...shown, priority, dueInMs: isEndless ? undefined : dueInMs };
  }
  // A stored job may have failed before failures were recorded.
  if (failure === undefined) return job.place === "done" ? common : { ...common, state: "failed" };
  const { attempts, priority, atMs, hasLeaseEnded } = failure;
  const ending = { ...reasonIn(state, hasLeaseEnded), endedAtMs: atMs };
  const former = formerParentIn(job.state.value);
  const parent = former && { queue: former.queue, uniqueId: former.id };
  return { ...common, state: "failed", attempts, priority, parent, ...ending };
}
