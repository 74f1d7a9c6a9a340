/** The requests about one queue: its status, pages of its jobs and schedules, the steps of a job, and the changes that a person can make. */

import type { JsonEntry } from "../client/values/entry.ts";
import type { StepRecord } from "../client/wire/step-records.ts";
import { askNode, change, withQuery } from "./api.ts";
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
  readonly attempts: number;
  readonly priority: number;
  /** The time until it is due, or until its lease ends. Negative if that has passed. Missing for a failed job. */
  readonly dueInMs?: number;
  /** The wall time of its failure. A stored job may lack it. */
  readonly endedAtMs?: number;
  readonly error?: string;
  readonly group?: string;
  readonly waitsInGroup?: boolean;
  /** The number of jobs that wait because its group is at its limit. */
  readonly holdsUp?: number;
  readonly hasSteps?: boolean;
  /** The names of its waiting steps, if it is suspended. */
  readonly waitsFor?: readonly string[];
  readonly waitingSinceMs?: number;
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

/** A page of the jobs in a stage. `after` is undefined for the first page, and `next` is null after the last one. */
export async function jobsPage(
  queue: string,
  { stage, after }: { readonly stage: JobStage; readonly after: string | undefined },
  signal: AbortSignal,
): Promise<{ readonly jobs: readonly ListedJob[]; readonly next: string | null }> {
  const asked = { state: stateOf[stage], limit: String(pageLines), after };
  for (let requests = 1; ; requests++) {
    const path = withQuery(queuePath(queue, "list"), asked);
    const page = await askNode<{ jobs: ListedJob[]; next: string | null }>(path, { signal });
    if (page.jobs.length > 0 || page.next === null || requests === requestsMax) return page;
    asked.after = page.next;
  }
}

export const stepsOfJob = (queue: string, id: string, signal: AbortSignal) =>
  askNode<{ records: StepRecord[]; wallMs: number }>(withQuery(queuePath(queue, "steps"), { id }), {
    signal,
  });

export const schedulesPage = (queue: string, after: string | undefined, signal: AbortSignal) =>
  askNode<{ schedules: ListedSchedule[]; next: string | null }>(
    withQuery(queuePath(queue, "schedules"), { after }),
    { signal },
  );

/** Resolves to false if a worker has the job by now, or if it has ended. */
export async function deleteJob(queue: string, id: string, signal: AbortSignal): Promise<boolean> {
  const path = withQuery(queuePath(queue, "job"), { id });
  return (await change<{ cancelled: boolean }>(path, { method: "DELETE", signal })).cancelled;
}

/** Moves a failed job back to its queue, with its options. Resolves to false if it is not failed any more, or is taken. */
export async function retryJob(queue: string, id: string, signal: AbortSignal): Promise<boolean> {
  const request = { method: "POST", body: { id }, signal } as const;
  return (await change<{ retried: number }>(queuePath(queue, "retry"), request)).retried > 0;
}
