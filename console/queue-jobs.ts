/** The requests about one queue: its status, pages of its jobs, records, groups and schedules, one job with its steps, and the changes that a person can make. */

import type { JsonEntry } from "../client/values/entry.ts";
import type { StepRecord } from "../client/wire/step-records.ts";
import { askNode, change, codeOf, withQuery, type QueryParameters } from "./api.ts";
import { dataPath } from "./keyspace-choice.ts";
import { pageLines } from "./paged-table.ts";

export const jobStages = { due: "Due", later: "Later", taken: "Taken", failed: "Failed" } as const;
export type JobStage = keyof typeof jobStages;

/** The names of the stages in requests and responses. */
export const stateOf = { due: "due", later: "delayed", taken: "taken", failed: "failed" } as const;

export type EndedState = "finished" | "cancelled";

export interface RateLimit {
  readonly max: number;
  readonly perMs: number;
}

export interface QueueStatus extends Readonly<Record<(typeof stateOf)[JobStage], number>> {
  readonly paused: boolean;
  readonly limit: RateLimit | null;
  /** The limit of each group that has no limit of its own. */
  readonly groupLimit?: RateLimit | undefined;
  readonly concurrency?: number;
  readonly waitingInGroups?: number;
  readonly records?: {
    readonly all: boolean;
    readonly bytes: number;
    readonly bytesMax: number;
    readonly oldestAtMs?: number;
  };
}

export type JobValue = Pick<JsonEntry, "value" | "valueBase64">;

export interface ListedJob extends JobValue {
  readonly id: string;
  /** Set if other jobs may have the same `id`. */
  readonly uniqueId?: string;
  /** It changes with the state or the value of the job. */
  readonly revision: number;
  readonly attempts: number;
  readonly priority: number;
  /** The time until it is due, or until its lease ends. Negative if that has passed. Missing for a failed job. */
  readonly dueInMs?: number;
  /** The wall time of its failure or its end. A stored job may lack it. */
  readonly endedAtMs?: number;
  readonly error?: string;
  readonly group?: string;
  readonly groupMax?: number;
  readonly waitsInGroup?: boolean;
  /** It is the next job of its group, and waits for the pause or the rate limit of the group. */
  readonly heldByGroup?: boolean;
  /** The number of jobs that wait because its group is at its limit. */
  readonly holdsUp?: number;
  readonly hasSteps?: boolean;
  /** The names of its waiting steps, if it is suspended. */
  readonly waitsFor?: readonly string[];
  readonly waitingSinceMs?: number;
  /** It has no id if it was not found, or if the token may not read it. In a list, only a failed child has it. */
  readonly parent?: ParentName | undefined;
}

export type ParentName = { readonly queue: string } & Partial<JobName>;

/** The nodes keep this many errors of a job. */
export const errorsMax = 10;

export interface WholeJob extends ListedJob {
  readonly state: (typeof stateOf)[JobStage] | EndedState;
  /** The code, the causes and the first frames of `error`. */
  readonly errorDetail?: string;
  readonly contentType?: string;
  /** The streams that end with it. */
  readonly outputs?: readonly string[];
  readonly schedule?: { readonly name: string };
  readonly result?: JobValue;
  readonly resultPending?: boolean;
  /** Missing if the job has no `keep`. False if its result is no longer kept. */
  readonly keepsResult?: boolean;
  /** Wall times. A job from before an upgrade lacks them. */
  readonly addedAtMs?: number;
  readonly startedAtMs?: number;
  readonly lastStartedAtMs?: number;
  /** Its last failed runs, the oldest first. */
  readonly errors?: readonly {
    readonly startedAtMs?: number;
    readonly atMs: number;
    readonly error: string;
  }[];
  /** The parts that were too large for its record. */
  readonly valueOmitted?: boolean;
  readonly stepsCut?: boolean;
}

export interface JobName extends Pick<ListedJob, "id" | "uniqueId"> {
  /** The revision of a record. It tells that record from later jobs with the id. */
  readonly end?: number;
}

/** Undefined for a job that has finished or was cancelled. */
export const stageOf = (job: WholeJob | null): JobStage | undefined =>
  (Object.keys(jobStages) as JobStage[]).find((stage) => stateOf[stage] === job?.state);

export interface JobRecord extends WholeJob {
  readonly state: EndedState;
  readonly endedAtMs: number;
  readonly steps: readonly StepRecord[];
  readonly parent?: { readonly queue: string; readonly uniqueId: string };
}

export interface ListedGroup {
  readonly group: string;
  readonly paused: boolean;
  readonly limit: RateLimit | null;
}

/** The name of a deleted group is erased. */
interface DeletedGroup {
  readonly group: null;
  readonly hash: string;
}

export interface GroupStatus extends ListedGroup, Pick<QueueStatus, "groupLimit"> {
  readonly deleted: boolean;
  readonly waiting: number;
  readonly active: number;
  readonly limitedForMs: number;
}

export interface ListedSchedule extends JobValue {
  readonly name: string;
  readonly cron?: string;
  readonly timeZone?: string;
  readonly everyMs?: number;
  readonly nextAtMs: number;
  readonly priority: number;
}

const queuePath = (queue: string, rest: string): string =>
  dataPath(`/v1/jobs/${encodeURIComponent(queue)}/${rest}`);

export const queueStatus = (queue: string, signal: AbortSignal): Promise<QueueStatus> =>
  askNode(queuePath(queue, "status"), { signal, isScan: true });

/** Delayed and taken jobs lie among each other, so a response may be empty. One page asks at most this many times. */
const requestsMax = 10;

export const askJobs = (queue: string, asked: QueryParameters, signal: AbortSignal) =>
  askNode<{ jobs: ListedJob[]; next: string | null }>(withQuery(queuePath(queue, "list"), asked), {
    signal,
  });

/** A page of the jobs in a stage. `after` is undefined for the first page, and `next` is null after the last one. */
export async function jobsPage(
  queue: string,
  { stage, after }: { readonly stage: JobStage; readonly after: string | undefined },
  signal: AbortSignal,
): Promise<{ readonly jobs: readonly ListedJob[]; readonly next: string | null }> {
  const asked = { state: stateOf[stage], limit: String(pageLines), after };
  for (let requests = 1; ; requests++) {
    const page = await askJobs(queue, asked, signal);
    if (page.jobs.length > 0 || page.next === null || requests === requestsMax) return page;
    asked.after = page.next;
  }
}

/** Null if the job is unknown, or has ended and is not kept. */
export async function jobWithId(
  queue: string,
  id: string,
  signal: AbortSignal,
): Promise<WholeJob | null> {
  const path = withQuery(queuePath(queue, "job"), { id });
  return (await askNode<{ job: WholeJob | null }>(path, { signal })).job;
}

export interface JobSteps {
  readonly records: readonly StepRecord[];
  readonly wallMs: number;
}

/** Undefined if the job has finished or was cancelled. */
export const stepsOfJob = (queue: string, id: string, signal: AbortSignal) =>
  askNode<JobSteps>(withQuery(queuePath(queue, "steps"), { id }), { signal }).catch(
    (error: unknown) => {
      if (codeOf(error) !== "not_found") throw error;
      return undefined;
    },
  );

/** A held node lacks the feature, and the shard of a queue may be on a node that lacks the route. */
const heldCodes = ["not_implemented", "not_found", "method_not_allowed"];

/** Resolves to null if the nodes cannot serve the read before the end of their upgrade. */
export const unlessHeld = <Found>(read: Promise<Found>, ...furtherCodes: readonly string[]) =>
  read.catch((error: unknown) => {
    if (![...heldCodes, ...furtherCodes].includes(codeOf(error))) throw error;
    return null;
  });

/** The newest records come first. A page may be empty although another one follows. */
export const recordsPage = (queue: string, asked: QueryParameters, signal: AbortSignal) =>
  unlessHeld(
    askNode<{ jobs: JobRecord[]; next: string | null }>(
      withQuery(queuePath(queue, "records"), asked),
      { signal },
    ),
  );

interface RecordSearch {
  readonly queue: string;
  readonly id: string;
  readonly fits?: (record: JobRecord) => boolean;
}

/** The newest record of the id that fits, and the number of requests that the search has needed. Null during a hold. */
export async function findRecord(
  { queue, id, fits = () => true }: RecordSearch,
  signal: AbortSignal,
): Promise<{ readonly record: JobRecord | undefined; readonly requests: number } | null> {
  for (let [after, requests] = ["", 1]; ; requests++) {
    const limit = String(requests === 1 ? 1 : pageLines);
    const page = await recordsPage(queue, { id, limit, after }, signal);
    if (page === null) return null;
    const record = page.jobs.find(fits);
    if (record !== undefined || page.next === null) return { record, requests };
    after = page.next;
  }
}

/** Adds the job of the newest record with the id again. */
export const rerunJob = (queue: string, id: string, signal: AbortSignal): Promise<unknown> =>
  change(queuePath(queue, "rerun"), { method: "POST", body: { id }, signal });

export const groupStatus = (queue: string, group: string, signal: AbortSignal) =>
  unlessHeld(
    askNode<GroupStatus>(withQuery(queuePath(queue, "group"), { group }), { signal, isScan: true }),
  );

export const groupsPage = (queue: string, after: string | undefined, signal: AbortSignal) =>
  unlessHeld(
    askNode<{ groups: (ListedGroup | DeletedGroup)[]; next: string | null }>(
      withQuery(queuePath(queue, "groups"), { limit: String(pageLines), after }),
      { signal },
    ),
  );

/** `withQuery` would leave out an empty name, and the request would then change the whole queue. */
const groupPath = (queue: string, rest: string, group: string): string =>
  `${queuePath(queue, rest)}?group=${encodeURIComponent(group)}`;

export const pauseGroup = (
  queue: string,
  { group, paused }: Pick<ListedGroup, "group" | "paused">,
  signal: AbortSignal,
): Promise<unknown> =>
  change(groupPath(queue, paused ? "pause" : "resume", group), { method: "POST", signal });

export function limitGroup(
  queue: string,
  { group, limit }: Pick<ListedGroup, "group" | "limit">,
  signal: AbortSignal,
): Promise<unknown> {
  const path = groupPath(queue, "limit", group);
  if (limit === null) return change(path, { method: "DELETE", signal });
  const body = { max: limit.max, per: `${Math.round(limit.perMs)}ms` };
  return change(path, { method: "PUT", body, signal });
}

export const schedulesPage = (queue: string, after: string | undefined, signal: AbortSignal) =>
  askNode<{ schedules: ListedSchedule[]; next: string | null }>(
    withQuery(queuePath(queue, "schedules"), { after }),
    { signal },
  );

/** One job, as the page has shown it. */
export type ShownJob = Pick<ListedJob, "id" | "uniqueId" | "revision">;

/** Resolves to false if the job has changed or ended. */
export async function deleteJob(
  queue: string,
  job: ShownJob,
  signal: AbortSignal,
): Promise<boolean> {
  const { id, uniqueId = id, revision } = job;
  const path = withQuery(queuePath(queue, "job"), { id: uniqueId, revision: String(revision) });
  return (await change<{ cancelled: boolean }>(path, { method: "DELETE", signal })).cancelled;
}

/** Moves a failed job back to its queue, with its options. `retried` is 0 if the job has changed or ended, or was deleted as `outdated`. */
export function retryJob(
  queue: string,
  job: ShownJob,
  signal: AbortSignal,
): Promise<{ readonly retried: number; readonly outdated?: number }> {
  const { id, uniqueId = id, revision } = job;
  const request = { method: "POST", body: { id: uniqueId, revision }, signal } as const;
  return change(queuePath(queue, "retry"), request);
}

/** Retries some of the oldest failed jobs. With the `before` of the last response, a job that has failed again is not retried twice. */
export const retryOldestJobs = (queue: string, before: number | undefined, signal: AbortSignal) =>
  change<{ retried: number; outdated?: number; more: boolean; before: number }>(
    queuePath(queue, "retry"),
    { method: "POST", body: { before }, signal },
  );
