/** One group of a queue, such as the jobs of one customer. */

import type { ItemListing } from "../requests/item-listing.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { CheckedMethod } from "../requests/option-names.ts";
import type { CallOptions } from "../requests/options.ts";
import { notOfNode } from "../requests/reply.ts";
import { asOneWrite } from "../values/call-effect.ts";
import { badArgument } from "../values/error.ts";
import type { JobInfo, JobListOptions, ListedJobState } from "./job-info.ts";
import {
  isEndedState,
  type EndedJobState,
  type JobRecord,
  type JobRecordListOptions,
} from "./job-records.ts";
import { putLimit, type QueueRate, type QueueStatus } from "./queue-control.ts";
import type { QueueRequests } from "./queue-requests.ts";

export interface JobGroupSettings {
  /** Null for a deleted group, whose name is erased. */
  readonly group: string | null;
  /** Only for a deleted group: a hash of its name. Its `status` has the same hash. */
  readonly hash?: string;
  readonly paused: boolean;
  /** The limit of this group itself. */
  readonly limit: QueueStatus["limit"];
}

export interface JobGroupStatus extends JobGroupSettings, Pick<QueueStatus, "groupLimit"> {
  readonly group: string;
  /** If true, the group is paused, and takes no new job. */
  readonly deleted: boolean;
  /** The jobs that wait for their turn, the limit or the pause. */
  readonly waiting: number;
  /** The jobs that run, wait for a retry, or are suspended with a `groupMax` of 1. */
  readonly active: number;
  /** The time until the rate limit allows a take. */
  readonly limitedForMs: number;
}

interface GroupPort {
  readonly requests: (method: CheckedMethod, options: CallOptions) => QueueRequests;
  readonly list: (
    state: ListedJobState | EndedJobState,
    options: JobListOptions,
  ) => ItemListing<unknown>;
}

type Written = Promise<{ readonly revision: number }>;

export class JobGroup<T = Uint8Array, R = unknown> {
  readonly name: string;
  readonly #port: GroupPort;
  readonly #query: { readonly group: string };

  constructor(name: string, port: GroupPort) {
    if (name === "")
      throw badArgument("the name of the group is empty", "group", { outcome: "not_applied" });
    this.name = name;
    this.#port = port;
    this.#query = { group: name };
  }

  /** Sets the rate limit of this group, in place of `groupLimit` of the queue. Each run of a job counts. Null removes this limit. */
  async limit(rate: QueueRate | null, options: CallOptions = {}): Written {
    return putLimit(this.#port.requests("group.limit", options), rate, this.#query);
  }

  /** No worker gets a job of this group until `resume`. Running jobs continue, and jobs can be added. */
  async pause(options: CallOptions = {}): Written {
    const requests = this.#port.requests("group.pause", options);
    return requests.write({ method: "POST", action: "pause", query: this.#query });
  }

  /** Ends the pause. A deleted group takes jobs again. */
  async resume(options: CallOptions = {}): Written {
    const requests = this.#port.requests("group.resume", options);
    return requests.write({ method: "POST", action: "resume", query: this.#query });
  }

  async status(options: CallOptions = {}): Promise<JobGroupStatus> {
    const requests = this.#port.requests("group.status", options);
    const json = await requests.send({ method: "GET", action: "group", query: this.#query });
    if (typeof json["waiting"] !== "number") throw notOfNode();
    return json as unknown as JobGroupStatus;
  }

  /** Lists the jobs of this group in one state. The nodes also read the jobs of other groups, except those that wait in their groups. */
  list(state: ListedJobState, options?: Omit<JobListOptions, "group">): ItemListing<JobInfo<T, R>>;
  /** Lists the records of the ended jobs of this group, the newest first. */
  list(
    state: EndedJobState,
    options?: Omit<JobRecordListOptions, "group">,
  ): ItemListing<JobRecord<T, R>>;
  list(state: ListedJobState | EndedJobState, options: JobListOptions = {}): ItemListing<unknown> {
    const given = checkOptions(
      isEndedState(state) ? "jobs.list of ended jobs" : "jobs.list",
      options,
    );
    if ("group" in given)
      throw badArgument("`list` of a group takes no `group`; leave it out", "group");
    return this.#port.list(state, { ...given, ...this.#query });
  }

  /**
   * Cancels all jobs of the group, also running and failed ones, and their children. Then it erases their ids, results, progress and
   * records, and the records of their children. Until `resume`, `add` rejects a job of this group with `bad_request`. It sends several requests; after an error, call it again.
   */
  async delete(options: CallOptions = {}): Written {
    const requests = this.#port.requests("group.delete", options);
    return asOneWrite(async (effect) => {
      for (let after: string | undefined; ;) {
        const query = { ...this.#query, after };
        const part = await requests.send({ method: "DELETE", action: "group", query });
        const { revision } = part;
        if (typeof revision !== "number") throw notOfNode("unknown");
        if (part["more"] !== true) return { revision };
        effect.mark();
        after = String(part["after"]);
      }
    });
  }
}

export async function* listGroups(requests: QueueRequests): AsyncGenerator<JobGroupSettings, void> {
  for await (const group of requests.items(
    { action: "groups", query: { limit: "1000" } },
    "groups",
  ))
    yield group as unknown as JobGroupSettings;
}
