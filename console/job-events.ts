/** The events of a job, in the order of time: its runs, its steps, its waits, its signals, its children and its end. */

import {
  placeText,
  summariesOf,
  type StepKind,
  type StepRecord,
  type StepSummary,
} from "../client/wire/step-records.ts";
import { momentText } from "./format.ts";
import type { JobSteps, WholeJob } from "./queue-jobs.ts";

export interface JobEvent {
  readonly kind: StepSummary["kind"] | "job";
  readonly name: string;
  readonly state: string;
  readonly tone: "plain" | "wait" | "bad";
  /** A wall time. Undefined if it was not stored. */
  readonly startMs: number | undefined;
  /** Missing for an instant, or if the end was not stored. */
  readonly endMs?: number | undefined;
  readonly value?: string | undefined;
  readonly error?: string | undefined;
  /** The failed tries of a step, the oldest first. */
  readonly tries?: readonly StepRecord[];
}

const ofJob = (name: string, rest: Pick<JobEvent, "startMs"> & Partial<JobEvent>): JobEvent => ({
  ...({ kind: "job", name, state: "", tone: "plain" } as const),
  ...rest,
});

/** The nodes store the start of the first and of the last run, and the last failed runs. */
function runsOf(job: WholeJob, nowMs: number): JobEvent[] {
  const { startedAtMs, lastStartedAtMs, errors = [] } = job;
  const failed = errors.map(({ startedAtMs: startMs, atMs, error: start }, at) => {
    // Only the last error is stored whole, with its causes and its stack.
    const isWhole = at === errors.length - 1 && job.error?.startsWith(start.replace(/…$/, ""));
    const error = isWhole ? [job.error, job.errorDetail].filter(Boolean).join("\n") : start;
    const times = startMs === undefined ? { startMs: atMs } : { startMs, endMs: atMs };
    return ofJob("Run", { ...times, state: "failed", tone: "bad", error });
  });
  const others = [...new Set([startedAtMs, lastStartedAtMs])].flatMap((startMs) => {
    if (startMs === undefined || failed.some((run) => run.startMs === startMs)) return [];
    const isLast = startMs === lastStartedAtMs;
    if (isLast && job.state === "taken")
      return ofJob("Run", { startMs, endMs: nowMs, state: "running" });
    if (isLast && job.state === "finished")
      return ofJob("Run", { startMs, endMs: job.endedAtMs, state: "succeeded" });
    return ofJob("Run", { startMs, state: "started" });
  });
  return [...failed, ...others];
}

function endOf({ state, endedAtMs: startMs, result }: WholeJob): JobEvent[] {
  if (startMs === undefined) return [];
  if (state === "finished") return [ofJob("Finished", { startMs, value: result?.value })];
  return [ofJob(state === "failed" ? "Failed" : "Cancelled", { startMs, tone: "bad" })];
}

/** Several nodes may have stamped the records. If their clocks differ, the order of storing counts. */
function withRisingTimes(records: readonly StepRecord[]): StepRecord[] {
  let latestMs = 0;
  return records.map((record) => {
    if (record.storedMs === undefined) return record;
    latestMs = Math.max(latestMs, record.storedMs);
    return { ...record, storedMs: latestMs };
  });
}

/** `nowMs` is the end of the job if it has ended. */
function stepsOf(job: WholeJob, stored: readonly StepRecord[], nowMs: number): JobEvent[] {
  const records = withRisingTimes(stored);
  const byPlace = new Map(records.map((record) => [placeText(record), record]));
  const byName = Map.groupBy(records, ({ kind, name }) => `${kind} ${name}`);
  const all = (kind: StepKind, name: string): StepRecord[] => byName.get(`${kind} ${name}`) ?? [];
  const open = (event: JobEvent): JobEvent => {
    if (job.stepsCut) return { ...event, state: "its end is not in the record" };
    const state = job.endedAtMs === undefined ? event.state : "open when the job ended";
    return { ...event, state, endMs: nowMs };
  };
  const eventsOf = ({ storedMs, ...step }: StepSummary): JobEvent[] => {
    const { kind, name, state } = step;
    const event: JobEvent = { ...step, tone: step.error ? "bad" : "plain", startMs: storedMs };
    const waiting: JobEvent = { ...event, tone: "wait", value: undefined };
    if (kind === "step") {
      const tries = all("try", name);
      if (tries.length === 0) return [event];
      const span = { ...event, tries, startMs: tries[0]?.storedMs, endMs: storedMs };
      return [state === "done" ? span : { ...span, tone: "bad" }];
    }
    if (kind === "sleep") {
      const endMs = all("sleep", name)[0]?.untilMs ?? 0;
      return [endMs > nowMs ? open(waiting) : { ...waiting, endMs }];
    }
    if (kind === "waitFor") {
      const at = all("reject", name).length;
      const signal = byPlace.get(placeText({ kind: "signal", name, at }));
      if (signal === undefined) return [open(waiting)];
      if (signal.problem)
        return [{ ...waiting, tone: "bad", endMs: all("wait", name)[0]?.untilMs }];
      const received = { kind: "signal", state: "received", startMs: signal.storedMs } as const;
      return [
        { ...waiting, endMs: signal.storedMs },
        { ...event, ...received },
      ];
    }
    if (kind !== "children") return [event];
    const ended = all("child", name);
    const rejected = ended.find(({ problem }) => problem !== undefined);
    const children = rejected
      ? ({ ...waiting, tone: "bad", error: rejected.error } as const)
      : waiting;
    const endMs = all("end", name)[0]?.storedMs;
    const isOpen = endMs === undefined && ended.length < (all("children", name)[0]?.total ?? 0);
    return [isOpen ? open(children) : { ...children, endMs }];
  };
  return summariesOf(records, nowMs, momentText).flatMap(eventsOf);
}

/** The oldest event comes first. */
export function eventsOfJob(job: WholeJob, { records, wallMs }: JobSteps): JobEvent[] {
  const nowMs = job.endedAtMs ?? wallMs;
  const added = job.addedAtMs === undefined ? [] : [ofJob("Added", { startMs: job.addedAtMs })];
  const work = [...runsOf(job, nowMs), ...stepsOf(job, records, nowMs)];
  return [...added, ...work.sort((a, b) => (a.startMs ?? 0) - (b.startMs ?? 0)), ...endOf(job)];
}
