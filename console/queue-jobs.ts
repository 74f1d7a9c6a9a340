/** The jobs of a queue: how many it has in each stage, a page of them, and the changes that a person can make. */

import { objectIn } from "../client/values/error.ts";
import type { JsonEntry } from "../client/values/entry.ts";
import {
  dueKey,
  duePrefix,
  failedQueue,
  jobToken,
  jobValueKey,
  partsOfToken,
  tokenOfDueKey,
} from "../server/state/commands/job-rows.ts";
import { askNode, change, codeOf } from "./api.ts";
import { countText } from "./format.ts";
import { dataPath } from "./keyspace-choice.ts";
import { committed, countBelow, entriesFrom, entryFrom, startAfterPage } from "./listing.ts";
import { pageLines } from "./paged-table.ts";
import { valueIn } from "./value.ts";

export const jobStages = { due: "Due", later: "Later", taken: "Taken", failed: "Failed" } as const;
export type JobStage = keyof typeof jobStages;

export interface ListedJob {
  /** The queue that has its keys. For a failed job, that is the queue of failed jobs. */
  readonly queue: string;
  readonly token: string;
  readonly id: string;
  /** The time until it is due, or until its lease ends. Negative if that has passed. */
  readonly inMs: number;
  readonly attempt: number;
  readonly isTaken: boolean;
}

/** Only its value tells a taken job from one that waits. One listing reads at most this many. */
export const jobsReadMax = 1_000;

const queuePath = (queue: string): string => dataPath(`/v1/jobs/${encodeURIComponent(queue)}`);

/** `later` includes the jobs that are taken. `timeMs` is the time of the log. */
const countsOf = (queue: string, signal: AbortSignal) =>
  askNode<{ due: number; later: number; timeMs: number }>(queuePath(queue), { signal });

/** The keys of the jobs that are due lie before this one. */
const firstLaterKey = (queue: string, timeMs: number): string =>
  dueKey(queue, jobToken(timeMs + 1, ""));

/** A program may have written anything to these keys. Keys without a token are left out. */
function jobsIn(queue: string, rows: readonly JsonEntry[], timeMs: number): ListedJob[] {
  return rows.flatMap(({ key, value = "" }) => {
    const token = tokenOfDueKey(queue, key);
    const parts = partsOfToken(token);
    if (parts === null) return [];
    const { attempt, isTaken } = objectIn(value);
    const inMs = parts.dueMs - timeMs;
    const state = { attempt: Number(attempt) || 0, isTaken: isTaken === true && inMs > 0 };
    return { queue, token, id: parts.id, inMs, ...state };
  });
}

export interface QueueCounts {
  /** The number of jobs in each stage. */
  readonly texts: Readonly<Record<JobStage, string>>;
  readonly timeMs: number;
}

/** A lease is short, so the taken jobs are among the first that are not due. If others may follow, the number has a `+`. */
export async function queueCounts(queue: string, signal: AbortSignal): Promise<QueueCounts> {
  const [{ due, later, timeMs }, failed] = await Promise.all([
    countsOf(queue, signal),
    countBelow(duePrefix(failedQueue(queue)), signal),
  ]);
  const start = firstLaterKey(queue, timeMs);
  const first = { prefix: duePrefix(queue), start, limit: String(jobsReadMax) };
  const { rows, cursor } =
    later === 0 ? { rows: [], cursor: undefined } : await entriesFrom(first, signal);
  const taken = jobsIn(queue, rows, timeMs).filter(({ isTaken }) => isTaken).length;
  const texts = {
    due: countText(due),
    later: countText(Math.max(0, later - taken)),
    taken: countText(taken) + (cursor === undefined ? "" : "+"),
    failed: countText(failed),
  };
  return { texts, timeMs };
}

/** A page of the jobs in a stage. `start` is a key, and is undefined for the first page and after the last one. */
export async function jobsPage(
  name: string,
  asked: { readonly stage: JobStage; readonly timeMs: number; readonly start: string | undefined },
  signal: AbortSignal,
): Promise<{ readonly jobs: readonly ListedJob[]; readonly start: string | undefined }> {
  const { stage, timeMs, start = "" } = asked;
  const queue = stage === "failed" ? failedQueue(name) : name;
  const border = firstLaterKey(queue, timeMs);
  const isMixed = stage === "later" || stage === "taken";
  const selection = {
    prefix: duePrefix(queue),
    start: isMixed && start < border ? border : start,
    end: stage === "due" ? border : null,
    limit: String(isMixed ? jobsReadMax : pageLines + 1),
  };
  const page = await entriesFrom(selection, signal);
  const jobs = jobsIn(queue, page.rows, timeMs).filter(
    ({ isTaken }) => !isMixed || isTaken === (stage === "taken"),
  );
  const following = jobs[pageLines];
  return {
    jobs: jobs.slice(0, pageLines),
    start: following === undefined ? startAfterPage(page) : dueKey(queue, following.token),
  };
}

/** Resolves to false if the job has another token by now. */
export async function deleteJob(
  { queue, token }: ListedJob,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    await change(`${queuePath(queue)}/${token}`, { method: "DELETE", signal });
    return true;
  } catch (error) {
    if (codeOf(error) === "conflict") return false;
    throw error;
  }
}

/** Moves a failed job back to `queue`, as a new job. Resolves to false if it has changed since it was listed. */
export async function retryJob(
  queue: string,
  job: ListedJob,
  signal: AbortSignal,
): Promise<boolean> {
  const [stateKey, valueKey] = [dueKey(job.queue, job.token), jobValueKey(job.queue, job.id)];
  const entry = await entryFrom(valueKey, signal);
  if (entry === undefined) return false;
  const { contentType, revision } = entry;
  const when = [
    { key: stateKey, exists: true },
    { key: valueKey, revision },
  ];
  const removal = [stateKey, valueKey].map((key) => ({ op: "delete", key }) as const);
  const addition = {
    op: "addJob",
    queue,
    value: valueIn(entry),
    ...(contentType && { contentType }),
  } as const;
  return committed({ when, do: [...removal, addition] }, signal);
}
