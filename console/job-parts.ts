/** The links, texts and buttons of a job that several views share. */

import { h, nameLink, type Child } from "./dom.ts";
import {
  amountText,
  durationText,
  keyText,
  linesText,
  momentText,
  relativeText,
} from "./format.ts";
import { tellInNextView, type OpenView } from "./open-view.ts";
import {
  deleteJob,
  findRecord,
  rerunJob,
  retryJob,
  type JobName,
  type JobRecord,
  type JobStage,
  type JobValue,
  type ListedJob,
  type ParentName,
  type QueueStatus,
  type RateLimit,
  type ShownJob,
} from "./queue-jobs.ts";
import { valueStart } from "./value.ts";
import { confirmed, go, note, viewAddress } from "./view.ts";

export const jobAddress = (name: string, { id, uniqueId = id, end }: JobName): string =>
  viewAddress("queues", { name, job: uniqueId, end: end?.toString() });

/** A link within a sentence. */
export const jobLink = (queue: string, job: JobName): HTMLElement =>
  h("a", { href: jobAddress(queue, job) }, keyText(job.id));

/** `hasEnded` refers to the child. */
export function parentText({ queue, id, ...rest }: ParentName, hasEnded: boolean): Child[] {
  const place = `in ${keyText(queue)}`;
  if (id === undefined)
    return [`a job ${place}${hasEnded ? "" : " that has ended or cannot be read"}`];
  return [jobLink(queue, { id, ...rest }), ` ${place}`];
}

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

export const heldText = "The nodes keep no records of ended jobs until their upgrade is complete.";

export const rateText = ({ max, perMs }: RateLimit): string =>
  `${amountText(max, "job")} in ${durationText(perMs)}`;

/** Such as `paused and limited to 5 jobs in 1 s`. Empty if nothing holds back the jobs. */
export const gateText = ({
  paused,
  limit,
  groupLimit,
  concurrency,
}: Pick<QueueStatus, "paused" | "limit" | "groupLimit" | "concurrency">): string =>
  [
    ...(paused ? ["paused"] : []),
    ...(limit ? [`limited to ${rateText(limit)}`] : []),
    ...(groupLimit ? [`limited to ${rateText(groupLimit)} for each group`] : []),
    ...(concurrency ? [`limited to ${amountText(concurrency, "job")} at a time`] : []),
  ].join(" and ");

const subjectOf = ({ id, uniqueId = id }: JobName): string =>
  `job ${keyText(id)}${uniqueId === id ? "" : ` (${uniqueId})`}`;

interface StagedJob {
  readonly queue: string;
  readonly job: ShownJob;
  readonly stage: JobStage;
}

/** For a job that no worker has. The buttons act only on this revision of the job. */
export function jobButtons(view: OpenView, { queue, job, stage }: StagedJob): HTMLElement[] {
  const subject = subjectOf(job);
  const retry = async () => {
    const { retried, outdated } = await retryJob(queue, job, view.signal);
    if (outdated) return `Deleted ${subject}, because its id has a newer value.`;
    return retried > 0 && h("span", "Retried job ", jobLink(queue, job), ".");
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

/** False if the record lacks the value. */
export function rerunButton(view: OpenView, queue: string, job: JobRecord): HTMLElement | false {
  const [subject, id] = [subjectOf(job), job.uniqueId ?? job.id];
  const rerun = async () => {
    const text =
      "It is added again with the same value. All its steps run again, so a payment or a mail in them is repeated. Its kept result is deleted.";
    if (!(await confirmed({ title: `Rerun ${subject}?`, text, action: "Rerun" }))) return null;
    // The nodes rerun the newest record of an id, which may have another value.
    const newest = (await findRecord({ queue, id }, view.signal))?.record;
    if (newest === undefined) return false;
    if (newest.revision !== job.revision)
      throw new Error(
        "nothing was done, because a later job with this id has ended; rerun that job",
      );
    await rerunJob(queue, id, view.signal);
    const said = h("span", "Added job ", jobLink(queue, { id: job.id }), " again.");
    if (!view.query.has("job")) return said;
    tellInNextView(note("good", said));
    go("queues", { name: queue, job: job.id });
    return null;
  };
  return job.valueOmitted !== true && view.button("Rerun…", subject, rerun);
}
