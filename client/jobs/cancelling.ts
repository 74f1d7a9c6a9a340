/** Cancels a job by its id. */

import type { CallOptions } from "../requests/options.ts";
import { badArgument } from "../values/error.ts";
import type { QueueRequests } from "./queue-requests.ts";

export interface JobCancelOptions extends CallOptions {
  /** Also cancels a job that a worker has. The job can neither commit nor return, and `job.signal` aborts within a second. */
  readonly running?: boolean;
  /** Also frees the id of a job that has finished, and deletes its result and all records of the id. */
  readonly finished?: boolean;
  /** With false, the children of the job continue. Default: its unfinished children are cancelled, even running ones, and so are theirs. */
  readonly children?: boolean;
}

export function cancelJob(requests: QueueRequests<JobCancelOptions>, id: string): Promise<boolean> {
  const flag = (name: "running" | "finished" | "children", usual = false): string | undefined => {
    const given: unknown = requests.options[name] ?? usual;
    if (typeof given === "boolean") return given === usual ? undefined : String(given);
    throw badArgument(`\`${name}\` is true or false`, name, { outcome: "not_applied" });
  };
  const query = {
    id,
    running: flag("running"),
    finished: flag("finished"),
    children: flag("children", true),
  };
  return requests.verdict({ method: "DELETE", action: "job", query }, "cancelled");
}
