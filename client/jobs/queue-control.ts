/** The state of a whole queue, its limits, and the retry of its failed jobs. */

import { jobIdText } from "../requests/new-job.ts";
import type { JobId } from "../wire/job-options.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { CallOptions } from "../requests/options.ts";
import { notOfNode } from "../requests/reply.ts";
import { asOneWrite } from "../values/call-effect.ts";
import { millisecondsOf, type Duration } from "../values/time.ts";
import type { QueueRequests } from "./queue-requests.ts";

export interface QueueStatus {
  readonly due: number;
  readonly delayed: number;
  readonly taken: number;
  readonly failed: number;
  /** How long the oldest due job or overdue schedule has waited. 0 if nothing is due. */
  readonly oldestDueMs: number;
  readonly paused: boolean;
  readonly limit: { readonly max: number; readonly perMs: number } | null;
  /** The rate limit of each group that has no limit of its own. Missing if the queue has no such limit. */
  readonly groupLimit?: { readonly max: number; readonly perMs: number };
  /** Maximum number of taken jobs. Missing if the queue has no such limit. */
  readonly concurrency?: number;
  /** The part of `due` that waits for earlier jobs of a group. Missing if it is 0. */
  readonly waitingInGroups?: number;
  /** The records of ended jobs. `oldestAt` is the end of the oldest job. Missing if the queue has neither records nor settings for them. */
  readonly records?: {
    readonly all: boolean;
    readonly bytes: number;
    readonly bytesMax: number;
    readonly oldestAt?: Date;
  };
}

/** All workers together take at most `max` jobs in any period of the length `per`. */
export interface QueueRate {
  readonly max: number;
  readonly per: Duration;
}

export interface RetryFailedOptions extends CallOptions {
  /** Retries only this job. Default: all jobs that have failed before the call. */
  readonly id?: JobId;
}

export async function fetchStatus(requests: QueueRequests): Promise<QueueStatus> {
  const json = await requests.send({ method: "GET", action: "status" });
  if (typeof json["delayed"] !== "number") throw notOfNode();
  const { due, delayed, taken, failed, oldestDueMs, paused, limit, concurrency, waitingInGroups } =
    json as unknown as QueueStatus;
  const { groupLimit } = json as unknown as QueueStatus;
  return {
    due,
    delayed,
    taken,
    failed,
    oldestDueMs,
    paused,
    limit,
    ...(groupLimit !== undefined && { groupLimit }),
    ...(concurrency !== undefined && { concurrency }),
    ...(waitingInGroups !== undefined && { waitingInGroups }),
    ...(json["records"] !== undefined && { records: recordsIn(json["records"]) }),
  };
}

type RecordStatus = NonNullable<QueueStatus["records"]>;

function recordsIn(json: unknown): RecordStatus {
  const { all, bytes, bytesMax, oldestAtMs } = json as RecordStatus & { oldestAtMs?: number };
  return {
    all,
    bytes,
    bytesMax,
    ...(oldestAtMs !== undefined && { oldestAt: new Date(oldestAtMs) }),
  };
}

export function putLimit(
  requests: QueueRequests,
  rate: QueueRate | null,
  query: Readonly<Record<string, string>> = {},
): Promise<{ readonly revision: number }> {
  if (rate === null) return requests.write({ method: "DELETE", action: "limit", query });
  const { max, per } = checkOptions("the rate of jobs.limit", rate);
  const body = { max, per: `${millisecondsOf(per, "per", "not_applied")}ms` };
  return requests.write({ method: "PUT", action: "limit", query, body });
}

export function putConcurrency(
  requests: QueueRequests,
  max: number | null,
): Promise<{ readonly revision: number }> {
  if (max === null) return requests.write({ method: "DELETE", action: "concurrency" });
  return requests.write({ method: "PUT", action: "concurrency", body: { max } });
}

/** One request moves a limited number of jobs. `before` keeps a job that fails again meanwhile out of the later requests. */
export function retryFailedJobs(requests: QueueRequests<RetryFailedOptions>): Promise<number> {
  const { id: given } = requests.options;
  const id = given === undefined ? undefined : jobIdText(given, "not_applied");
  return asOneWrite(async (effect) => {
    let count = 0;
    for (let before: unknown; ;) {
      const page = await requests.send({ method: "POST", action: "retry", body: { id, before } });
      const { retried, more } = page;
      if (typeof retried !== "number") throw notOfNode("unknown");
      if (retried > 0 || page["outdated"] !== undefined) effect.mark();
      count += retried;
      if (more !== true) return count;
      before = page["before"];
    }
  });
}

export const deleteQueue = (requests: QueueRequests): Promise<{ readonly revision: number }> =>
  asOneWrite(async (effect) => {
    for (let after: unknown; ;) {
      const part = await requests.send({ method: "POST", action: "delete", body: { after } });
      const { revision } = part;
      if (typeof revision !== "number") throw notOfNode("unknown");
      if (part["more"] !== true) return { revision };
      effect.mark();
      after = part["after"];
    }
  });
