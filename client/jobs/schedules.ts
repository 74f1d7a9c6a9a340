/** Schedules: the nodes add a job for each occurrence. They also check the times, because the client has no calendar. */

import { newJobJson } from "../requests/new-job.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { CallOptions } from "../requests/options.ts";
import { notOfNode } from "../requests/reply.ts";
import { bytesOfJson } from "../values/entry.ts";
import { millisecondsOf, type Duration } from "../values/time.ts";
import type { AnyJobOptions, JobOptionWith } from "../wire/job-options.ts";
import type { JobCodecs, StoredJson } from "./job-codecs.ts";
import type { QueueRequests } from "./queue-requests.ts";

export type ScheduleTimes = (
  | {
      /** A cron expression, such as `0 9 * * MON-FRI`. */
      readonly cron: string;
      /** The name of a time zone, such as `Europe/Berlin`. Default: UTC. */
      readonly timeZone?: string;
      readonly every?: undefined;
    }
  | {
      /** At least 100 ms. The occurrences are the multiples of this time since 1970. */
      readonly every: Duration;
      readonly cron?: undefined;
      readonly timeZone?: undefined;
    }
) & {
  /** If false, an occurrence waits until the last one has finished or failed for good. Default: true. */
  readonly overlap?: boolean;
};

export interface ScheduleOptions
  extends CallOptions, Pick<AnyJobOptions, JobOptionWith<{ isOfSchedules: true }>> {
  /** Whether each missed occurrence gets a job. By default, all missed occurrences together get one job. */
  readonly catchUp?: boolean;
}

export interface JobSchedule<T = Uint8Array> {
  readonly name: string;
  readonly cron?: string;
  readonly timeZone?: string;
  readonly everyMs?: number;
  readonly catchUp: boolean;
  /** Missing unless it is false. */
  readonly overlap?: boolean;
  readonly nextAt: Date;
  readonly priority: number;
  /** Reading it throws `undecodable` if the codec cannot decode it. */
  readonly value: T;
  readonly contentType?: string;
}

export async function putSchedule(
  requests: QueueRequests<ScheduleOptions>,
  codecs: JobCodecs,
  { name, times, value }: { name: string; times: ScheduleTimes; value: unknown },
): Promise<{ readonly nextAt: Date; readonly revision: number }> {
  const { cron, timeZone, every, overlap } = checkOptions("the times of jobs.schedule", times);
  const body = {
    ...newJobJson(...codecs.encoded(value, requests.options)),
    cron,
    timeZone,
    ...(every !== undefined && { every: `${millisecondsOf(every, "every", "not_applied")}ms` }),
    catchUp: requests.options.catchUp,
    overlap,
  };
  const request = { method: "PUT", action: "schedule", query: { name }, body } as const;
  const { nextAtMs, revision, warning } = await requests.send(request);
  if (typeof nextAtMs !== "number" || typeof revision !== "number") throw notOfNode("unknown");
  if (typeof warning === "string")
    requests.warn(`kv: in the schedule ${JSON.stringify(name)}, ${warning}`);
  return { nextAt: new Date(nextAtMs), revision };
}

type ScheduleJson = StoredJson & Omit<JobSchedule, "nextAt" | "value"> & { nextAtMs: number };

export async function* listSchedules(
  requests: QueueRequests,
  codecs: JobCodecs,
): AsyncGenerator<JobSchedule<unknown>, void> {
  for await (const item of requests.items({ action: "schedules" }, "schedules")) {
    const json = item as unknown as ScheduleJson;
    const { name, cron, timeZone, everyMs, catchUp, nextAtMs, priority, contentType } = json;
    const schedule: JobSchedule<unknown> = {
      name,
      ...(cron !== undefined && { cron }),
      ...(timeZone !== undefined && { timeZone }),
      ...(everyMs !== undefined && { everyMs }),
      catchUp,
      ...(json.overlap === false && { overlap: false }),
      nextAt: new Date(nextAtMs),
      priority,
      value: undefined,
      ...(contentType !== undefined && { contentType }),
    };
    codecs.setValue(schedule, bytesOfJson(json), () => name);
    yield schedule;
  }
}
