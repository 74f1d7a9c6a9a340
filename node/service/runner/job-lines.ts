/**
 * Lets the outgoing jobs of a line reach their queue in their order (`client/objects/outgoing-jobs.ts`). Only the write that adds
 * a job waits for the job before it. The other steps of their deliveries run concurrently. A write includes the jobs that
 * wait behind it, because one commit for each job would let a busy object fill the kind runner.
 *
 * The records tell which job is the earlier one. If this node is not delivering that job, as after an outage, the kind runner retries both.
 */

import type { Client } from "../../../client/client.ts";
import {
  commitPlan,
  recordKey,
  storedCallIn,
  type CallPlace,
  type CallPlan,
} from "../../../client/objects/call-rows.ts";
import type { JobArrival } from "../../../client/objects/delivery.ts";
import { lineDigits } from "../../../client/objects/outgoing-jobs.ts";
import { isPassing } from "../../../client/values/error.ts";

/** A job and its receipt take three of the 128 operations of a transaction. */
const jobsPerWriteMax = 42;
/** Maximum UTF-16 code units of JSON that the waiting jobs add to a write. */
const joinedUnitsMax = 512 << 10;

interface BegunJob {
  readonly key: string;
  /** Resolves to false if the delivery ends without adding the job. */
  readonly added: Promise<boolean>;
  /** The job that waits for this one, and its write. */
  next?: { readonly job: BegunJob; readonly plan: CallPlan };
  /** Set if the write of an earlier job has added this one. */
  revision?: number;
}

class NotNext extends Error {}

export class JobLines {
  readonly #kv: Pick<Client, "get" | "list" | "txn">;
  /** The deliveries in flight, by the prefix of the records of their line. A message has a line of its own. */
  readonly #lines = new Map<string, Set<BegunJob>>();

  constructor(kv: Pick<Client, "get" | "list" | "txn">) {
    this.#kv = kv;
  }

  /** Resolves to null if the job has to wait for an earlier job that this node is not delivering. */
  async run<T>(place: CallPlace, deliver: (arrival: JobArrival) => Promise<T>): Promise<T | null> {
    const prefix = recordKey({ ...place, name: place.name.slice(0, lineDigits) });
    let settle!: (isAdded: boolean) => void;
    const own: BegunJob = {
      key: recordKey(place),
      added: new Promise<boolean>((resolve) => (settle = resolve)),
    };
    const line = this.#lines.get(prefix) ?? new Set();
    this.#lines.set(prefix, line.add(own));
    try {
      return await deliver(async (plan) => {
        if (!(await this.#awaitPrevious(prefix, own, plan))) throw new NotNext();
        const revision =
          own.revision ??
          (await this.#writeJoined(own, plan)) ??
          (await commitPlan(this.#kv, plan));
        if (revision !== null) settle(true);
        return revision;
      });
    } catch (error) {
      if (error instanceof NotNext) return null;
      throw error;
    } finally {
      settle(false);
      line.delete(own);
      if (line.size === 0) this.#lines.delete(prefix);
    }
  }

  /** Resolves to null if no job waits behind `first`, or if one of the jobs prevents the write. */
  async #writeJoined(first: BegunJob, plan: CallPlan): Promise<number | null> {
    const parts = [{ job: first, plan }];
    let units = 0;
    for (let { next } = first; next && parts.length < jobsPerWriteMax; { next } = next.job) {
      units += JSON.stringify(next.plan).length;
      if (units > joinedUnitsMax) break;
      parts.push(next);
    }
    if (parts.length === 1) return null;
    const revision = await commitPlan(this.#kv, {
      when: parts.flatMap((part) => part.plan.when),
      do: parts.flatMap((part) => part.plan.do),
    }).catch((error: unknown) => {
      if (isPassing(error)) throw error;
      return null;
    });
    if (revision !== null) for (const { job } of parts) job.revision = revision;
    return revision;
  }

  /** Resolves to true if the job before `job` is in its queue, or has failed for good. */
  async #awaitPrevious(prefix: string, job: BegunJob, plan: CallPlan): Promise<boolean> {
    // A delivery may end or begin during the read.
    const begun = [...(this.#lines.get(prefix) ?? [])];
    for await (const record of this.#kv.list({
      start: prefix,
      end: job.key,
      reverse: true,
      limit: 1,
    })) {
      const call = storedCallIn(record.text());
      if (call === null || call.isDelivered || call.isFailed) return true;
      const known = [...(this.#lines.get(prefix) ?? []), ...begun];
      const before = known.find((each) => each.key === record.key);
      if (before === undefined) return false;
      before.next = { job, plan };
      return before.added;
    }
    return true;
  }
}
