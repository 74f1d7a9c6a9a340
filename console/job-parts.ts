/** The links, texts and buttons of a job that several views share. */

import { h, nameLink } from "./dom.ts";
import {
  amountText,
  durationText,
  keyText,
  linesText,
  momentText,
  relativeText,
} from "./format.ts";
import type { OpenView } from "./open-view.ts";
import {
  deleteJob,
  retryJob,
  type JobStage,
  type JobValue,
  type ListedJob,
  type QueueStatus,
  type ShownJob,
} from "./queue-jobs.ts";
import { valueStart } from "./value.ts";
import { confirmed, viewAddress } from "./view.ts";

type JobName = Pick<ListedJob, "id" | "uniqueId">;

const jobAddress = (name: string, { id, uniqueId = id }: JobName): string =>
  viewAddress("queues", { name, job: uniqueId });

/** A link within a sentence. */
export const jobLink = (queue: string, job: JobName): HTMLElement =>
  h("a", { href: jobAddress(queue, job) }, keyText(job.id));

export const idCell = (queue: string, job: JobName): HTMLElement =>
  h(
    "div.id",
    nameLink(jobAddress(queue, job), job.id),
    job.uniqueId !== undefined && h("div.error.quiet", job.uniqueId),
  );

export function valueCell(content: JobValue): HTMLElement {
  const { text, isText } = valueStart(content);
  return h(isText ? "div.cut" : "div.cut.quiet", text);
}

export const errorLines = ({ error }: ListedJob): HTMLElement | undefined =>
  error ? h("div.error.bad", linesText(error)) : undefined;

/** The meaning of `timeOf` in each stage. */
export const timeLabels = { due: "Due", later: "Due", taken: "Lease ends", failed: "Failed" };

export function timeOf({ dueInMs, endedAtMs }: ListedJob): string {
  if (dueInMs !== undefined) return relativeText(dueInMs);
  return endedAtMs === undefined ? "" : momentText(endedAtMs);
}

/** Continues "waits for". A suspended job without a waiting step is debounced. */
export function waitText({ waitsFor = [], waitingSinceMs = 0 }: ListedJob): string {
  const subject = waitsFor.map(keyText).join(", ") || "an earlier job with its id";
  return `${subject} since ${momentText(waitingSinceMs)}`;
}

/** Such as `paused and limited to 5 jobs in 1 s`. Empty if nothing holds back the jobs. */
export const gateText = ({ paused, limit, concurrency }: QueueStatus): string =>
  [
    ...(paused ? ["paused"] : []),
    ...(limit
      ? [`limited to ${amountText(limit.max, "job")} in ${durationText(limit.perMs)}`]
      : []),
    ...(concurrency ? [`limited to ${amountText(concurrency, "job")} at a time`] : []),
  ].join(" and ");

interface StagedJob {
  readonly queue: string;
  readonly job: ShownJob;
  readonly stage: JobStage;
}

/** For a job that no worker has. The buttons act only on this revision of the job. */
export function jobButtons(view: OpenView, { queue, job, stage }: StagedJob): HTMLElement[] {
  const { id, uniqueId = id } = job;
  const subject = `job ${keyText(id)}${uniqueId === id ? "" : ` (${uniqueId})`}`;
  const retry = async () => {
    const { retried, outdated } = await retryJob(queue, job, view.signal);
    if (outdated) return `Deleted ${subject}, because its id has a newer value.`;
    return retried > 0 && h("span", "Job ", jobLink(queue, job), " is due again.");
  };
  const remove = async () => {
    const text =
      "It will not be done. If it has unfinished children, they are deleted too. This cannot be undone.";
    if (!(await confirmed({ title: `Delete ${subject}?`, text, action: "Delete" }))) return null;
    return (await deleteJob(queue, job, view.signal)) && `Deleted ${subject}.`;
  };
  const retrying = stage === "failed" ? [view.button("Retry", subject, retry)] : [];
  return [...retrying, view.button("Delete…", subject, remove)];
}
