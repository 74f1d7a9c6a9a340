/** The requests about one queue: its status, pages of its jobs and schedules, one job with its steps, and the changes that a person can make. */

import type { JsonEntry } from "../client/values/entry.ts";
import type { StepRecord } from "../client/wire/step-records.ts";
import { askNode, change, codeOf, withQuery, type QueryParameters } from "./api.ts";
import { dataPath } from "./keyspace-choice.ts";
import { pageLines } from "./paged-table.ts";

export const jobStages = { due: "Due", later: "Later", taken: "Taken", failed: "Failed" } as const;
export type JobStage = keyof typeof jobStages;

/** The names of the stages in requests and responses. */
export const stateOf = { due: "due", later: "delayed", taken: "taken", failed: "failed" } as const;

export interface QueueStatus extends Readonly<Record<(typeof stateOf)[JobStage], number>> {
  readonly paused: boolean;
  readonly limit: { readonly max: number; readonly perMs: number } | null;
  readonly concurrency?: number;
  readonly waitingInGroups?: number;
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
  /** The wall time of its failure. A stored job may lack it. */
  readonly endedAtMs?: number;
  readonly error?: string;
  readonly group?: string;
  readonly groupMax?: number;
  readonly waitsInGroup?: boolean;
  /** The number of jobs that wait because its group is at its limit. */
  readonly holdsUp?: number;
  readonly hasSteps?: boolean;
  /** The names of its waiting steps, if it is suspended. */
  readonly waitsFor?: readonly string[];
  readonly waitingSinceMs?: number;
}

export interface WholeJob extends ListedJob {
  readonly state: (typeof stateOf)[JobStage] | "finished";
  /** The code, the causes and the first frames of `error`. */
  readonly errorDetail?: string;
  readonly contentType?: string;
  /** The streams that end with it. */
  readonly outputs?: readonly string[];
  readonly schedule?: { readonly name: string };
  /** It has no id if it has ended, or if the token may not read it. */
  readonly parent?: { readonly queue: string; readonly id?: string; readonly uniqueId?: string };
  readonly result?: JobValue;
  readonly resultPending?: boolean;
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

export const noSteps: JobSteps = { records: [], wallMs: 0 };

/** A job that has finished has no steps. */
export const stepsOfJob = (queue: string, id: string, signal: AbortSignal): Promise<JobSteps> =>
  askNode<JobSteps>(withQuery(queuePath(queue, "steps"), { id }), { signal }).catch(
    (error: unknown) => {
      if (codeOf(error) !== "not_found") throw error;
      return noSteps;
    },
  );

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
