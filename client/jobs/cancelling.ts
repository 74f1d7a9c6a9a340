/** Cancels a job by its id. */

import type { CallOptions } from "../requests/options.ts";
import { badArgument } from "../values/error.ts";
import type { QueueRequests } from "./queue-requests.ts";

export interface JobCancelOptions extends CallOptions {
  /** Also cancels a job that a worker has. The job can neither commit nor return, and `job.signal` aborts by its next renewal. */
  readonly running?: boolean;
  /** Also frees the id of a job that has finished, and deletes its result. */
  readonly finished?: boolean;
}

export function cancelJob(requests: QueueRequests<JobCancelOptions>, id: string): Promise<boolean> {
  const flag = (name: "running" | "finished"): string | undefined => {
    const given: unknown = requests.options[name] ?? false;
    if (typeof given === "boolean") return given ? "true" : undefined;
    throw badArgument(`\`${name}\` is true or false`, name, { outcome: "not_applied" });
  };
  const query = { id, running: flag("running"), finished: flag("finished") };
  return requests.verdict({ method: "DELETE", action: "job", query }, "cancelled");
}
