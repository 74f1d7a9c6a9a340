/** The records of the jobs that have finished or were cancelled. */

import { checkListLimit } from "../keys/listing.ts";
import { jobIdText, wallMsOf } from "../requests/new-job.ts";
import type { CallOptions } from "../requests/options.ts";
import { badArgument } from "../values/error.ts";
import type { JobId } from "../wire/job-options.ts";
import { summariesOf, type StepRecord, type StepSummary } from "../wire/step-records.ts";
import type { JobCodecs } from "./job-codecs.ts";
import { checked, infoOf, pageJobsMax, type JobInfo } from "./job-info.ts";
import type { QueueRequests } from "./queue-requests.ts";
import { valueOfJson } from "./step-values.ts";

export type EndedJobState = "finished" | "cancelled";

export const isEndedState = (state: string): state is EndedJobState =>
  state === "finished" || state === "cancelled";

/** One call of a handler, or a signal that has ended no wait. */
export interface RecordedStep extends Pick<StepSummary, "kind" | "name"> {
  /** A text for people, such as `done` or `timed out`. */
  readonly state: string;
  /** When the step was stored, or the wait has begun. */
  readonly at?: Date;
  /** The result of the step, the value of the signal, or the last error of a step that has failed. */
  readonly value?: unknown;
  /** Why the signal was rejected. */
  readonly error?: string;
}

/** The record of an ended job. Its `value` is missing only with `valueOmitted`. */
export interface JobRecord<T = Uint8Array, R = unknown> extends Omit<JobInfo<T, R>, "state"> {
  readonly state: EndedJobState;
  /** Missing if the job was added before the upgrade to 3.0, or was imported. */
  readonly addedAt?: Date;
  /** When a worker has first taken the job. */
  readonly startedAt?: Date;
  readonly endedAt: Date;
  readonly errors: NonNullable<JobInfo["errors"]>;
  readonly steps: readonly RecordedStep[];
  /** Set if the value had more than 64 KiB. */
  readonly valueOmitted?: boolean;
  /** Set if the steps after the first 64 KiB are missing. */
  readonly stepsCut?: boolean;
}

export interface JobRecordListOptions extends CallOptions {
  readonly id?: JobId;
  readonly group?: JobId;
  /** Lists the jobs that have ended at this time or later, as a `Date` or in milliseconds since 1970. */
  readonly since?: Date | number;
  /** Lists the jobs that have ended before this time. */
  readonly until?: Date | number;
  /** The maximum number of jobs. Default: all. */
  readonly limit?: number;
}

/** A setting that is missing keeps its value. */
export interface JobRecordSettings {
  /** With true, a plain job that succeeds at once leaves a record too. At first: false. */
  readonly all?: boolean;
  /** Above this size, such as `"1GB"`, the oldest records are deleted. 0 keeps none. At first: 16 MiB. */
  readonly bytes?: number | string;
}

interface RecordJson extends Pick<JobRecord, "valueOmitted" | "stepsCut"> {
  readonly addedAtMs?: number;
  readonly startedAtMs?: number;
  readonly endedAtMs: number;
  readonly steps: readonly StepRecord[];
}

const stepOf = ({ kind, name, state, storedMs, value, error }: StepSummary): RecordedStep => ({
  kind,
  name,
  state,
  ...(storedMs !== undefined && { at: new Date(storedMs) }),
  ...(value !== undefined && { value: valueOfJson(value) }),
  ...(error !== undefined && { error }),
});

function recordOf(json: object, codecs: JobCodecs): JobRecord<unknown> {
  const { addedAtMs, startedAtMs, endedAtMs, steps, valueOmitted, stepsCut } = json as RecordJson;
  const info = infoOf(checked(json), codecs);
  // A copy of `info` would lack a value that cannot be decoded.
  return Object.assign(info, {
    ...(addedAtMs !== undefined && { addedAt: new Date(addedAtMs) }),
    ...(startedAtMs !== undefined && { startedAt: new Date(startedAtMs) }),
    errors: info.errors ?? [],
    steps: summariesOf(steps, endedAtMs, (ms) => new Date(ms).toISOString()).map(stepOf),
    ...(valueOmitted && { valueOmitted }),
    ...(stepsCut && { stepsCut }),
  }) as JobRecord<unknown>;
}

export async function* listRecords(
  requests: QueueRequests<JobRecordListOptions>,
  codecs: JobCodecs,
  state: EndedJobState,
): AsyncGenerator<JobRecord<unknown>, void> {
  const { options } = requests;
  let { limit: left = Infinity } = options;
  checkListLimit(left);
  if (left === 0) return;
  const query: Record<string, string> = { state, limit: String(Math.min(left, pageJobsMax)) };
  for (const name of ["id", "group"] as const)
    if (options[name] !== undefined) query[name] = jobIdText(options[name], undefined, name);
  for (const name of ["since", "until"] as const)
    if (options[name] !== undefined) query[name] = String(wallMsOf(options[name], name));
  for await (const json of requests.items({ action: "records", query }, "jobs")) {
    yield recordOf(json, codecs);
    if (--left === 0) return;
  }
}

export function putRecordSettings(
  requests: QueueRequests<JobRecordSettings & CallOptions>,
): Promise<{ readonly revision: number }> {
  const { all, bytes } = requests.options;
  // JSON would turn NaN into null, which means that the setting is missing.
  if (typeof bytes === "number" && !Number.isFinite(bytes))
    throw badArgument('`bytes` is a size such as 0 or "1GB"', "bytes", { outcome: "not_applied" });
  return requests.write({ method: "PUT", action: "records", body: { all, bytes } });
}
