/** Jobs, queues and schedules as the commands print them. Ids, errors, names and values come from programs, so they are escaped. */

import { Buffer } from "node:buffer";
import { counted } from "../../../store/format/counted.ts";
import { reply, type ReplyForms, type Table } from "../../../store/format/reply-forms.ts";
import { renderKey, renderLine, renderListedValue } from "../../../store/format/terminal-text.ts";
import { renderTime } from "../../../store/format/time-text.ts";
import type { JobInfo } from "../store/job-info.ts";
import { byteSizeText } from "../../../store/format/byte-size.ts";
import type { JobRecord } from "../store/recap-info.ts";
import type { RecapStatus } from "../store/recap-lookup.ts";

/** A job, or the record of an ended job. */
export type ShownJob = Omit<JobInfo, "state"> &
  Pick<JobRecord, "valueOmitted"> & { readonly state: (JobInfo | JobRecord)["state"] };

interface Content {
  readonly value?: string | undefined;
  readonly valueBase64?: string | undefined;
}

export const bytesIn = ({ value = "", valueBase64 }: Content): Uint8Array =>
  valueBase64 === undefined ? Buffer.from(value) : Buffer.from(valueBase64, "base64");

/** Empty if there is no value. */
export const contentText = (content: Content = {}): string =>
  (content.value ?? content.valueBase64) === undefined ? "" : renderListedValue(bytesIn(content));

export const dateText = (wallMs: number): string =>
  new Date(wallMs).toISOString().replace(".000", "");

export const limitText = ({ max, perMs }: { max: number; perMs: number }): string =>
  `${counted(max, "job", "jobs")} in ${periodText(perMs)}`;

/** A duration without rounding, in the form that flags accept. */
export function periodText(ms: number): string {
  const units = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000 });
  const [unit, size] = units.find(([, each]) => ms % each === 0) ?? ["ms", 1];
  return `${ms / size}${unit}`;
}

export function recordsText({ all, bytes, bytesMax, oldestAtMs }: RecapStatus): string {
  const facts = [
    `${byteSizeText(bytes)} of ${byteSizeText(bytesMax)}`,
    oldestAtMs !== undefined && `since ${dateText(oldestAtMs)}`,
    all && "of all jobs",
  ];
  return facts.filter(Boolean).join(", ");
}

/** Continues the name of the state. */
function timeText({ state, dueInMs, endedAtMs }: ShownJob): string {
  if (endedAtMs !== undefined) return `at ${dateText(endedAtMs)}`;
  if (dueInMs === undefined) return "";
  return state === "due" ? `for ${renderTime(-dueInMs)}` : `for another ${renderTime(dueInMs)}`;
}

export const stateText = (job: ShownJob): string => `${job.state} ${timeText(job)}`.trimEnd();

/** One line for each fact that has a text. */
export function factsReply(
  facts: Readonly<Record<string, string>>,
  json: unknown,
  isNo = false,
): ReplyForms {
  const known = Object.entries(facts).filter(([, text]) => text !== "");
  const text = known.map(([name, each]) => name.padEnd(10) + each).join("\n");
  const table = () => ({ header: known.map(([name]) => name), rows: [known.map(([, t]) => t)] });
  return reply(text, json, { table, isNo });
}

/** Empty for a job without a group. */
function jobGroupText({ group, groupMax, waitsInGroup, heldByGroup, holdsUp }: ShownJob): string {
  if (group === undefined) return "";
  const facts = [
    renderKey(group),
    groupMax !== undefined && `at most ${groupMax} at a time`,
    waitsInGroup === true && "waits for earlier jobs",
    heldByGroup === true && "waits for the limit or the pause of the group",
    holdsUp !== undefined && `holds up ${counted(holdsUp, "job", "jobs")}`,
  ];
  return facts.filter(Boolean).join(", ");
}

/** Empty unless the job is suspended. */
function waitText({ waitsFor, waitingSinceMs = 0 }: ShownJob): string {
  if (waitsFor === undefined) return "";
  const subject =
    waitsFor.map((name) => renderKey(name)).join(", ") || "an earlier job with its id";
  return `for ${subject} since ${dateText(waitingSinceMs)}`;
}

export const jobFacts = (job: ShownJob) => ({
  id: renderKey(job.id),
  unique: job.uniqueId ?? "",
  state: stateText(job),
  waits: waitText(job),
  tries: String(job.attempts),
  priority: job.priority === 0 ? "" : String(job.priority),
  group: jobGroupText(job),
  schedule: job.schedule === undefined ? "" : renderKey(job.schedule.name),
  error: renderLine(job.error ?? ""),
  detail: renderLine(job.errorDetail?.replaceAll("\n", "; ") ?? ""),
  value: job.valueOmitted === true ? "(above 64 KiB, and not kept)" : contentText(job),
  result: contentText(job.result),
});

/** The further facts of `job get`. They come last, because scripts read the others. */
export function pastFacts({
  addedAtMs,
  startedAtMs,
  errors = [],
}: ShownJob): Record<string, string> {
  const failures = errors.map(
    ({ atMs, error }, at) =>
      [`fault ${at + 1}`, `${dateText(atMs)}  ${renderLine(error)}`] as const,
  );
  return {
    added: addedAtMs === undefined ? "" : dateText(addedAtMs),
    started: startedAtMs === undefined ? "" : dateText(startedAtMs),
    ...Object.fromEntries(failures),
  };
}

/** Scripts read the columns, so the newer columns come last, and are missing if they would be empty. */
export function jobsTable(jobs: readonly ShownJob[]): Table {
  const facts = jobs.map((job) => ({ ...jobFacts(job), priority: String(job.priority) }));
  const newer = (["group", "waits"] as const).filter((name) => facts.some((job) => job[name]));
  const header = ["id", "state", "tries", "priority", "value", "error", ...newer] as const;
  return { header, rows: facts.map((job) => header.map((name) => job[name])) };
}

/** Empty unless the job has `idUntil`. It is a remark, because scripts read the lines and columns of a list. */
export const uniqueIdRemark = (job: ShownJob): string[] =>
  job.uniqueId === undefined
    ? []
    : [`${renderKey(job.id)}, ${stateText(job)}, has the unique id ${job.uniqueId}`];

export function jobLine(job: ShownJob): string {
  const { id, state, waits, priority, group, value, error } = jobFacts(job);
  const tries = job.attempts === 0 ? "" : counted(job.attempts, "try", "tries");
  const facts = [
    state,
    waits && `waits ${waits}`,
    tries,
    priority && `priority ${priority}`,
    group && `group ${group}`,
  ]
    .filter(Boolean)
    .join(", ");
  return [id, facts, value, error && `error: ${error}`].filter(Boolean).join("  ");
}
