/**
 * Lets the outgoing jobs of a line reach their queue in their order (`client/objects/outgoing-jobs.ts`). Only the write that adds
 * a job waits for the job before it. The other steps of their deliveries run concurrently.
 *
 * The records tell which job is the earlier one. If this node is not delivering that job, as after an outage, the lane retries both.
 */

import type { Client } from "../../../client/client.ts";
import { recordKey, storedCallIn, type CallPlace } from "../../../client/objects/call-rows.ts";
import type { JobArrival } from "../../../client/objects/delivery.ts";
import { lineDigits } from "../../../client/objects/outgoing-jobs.ts";

interface BegunJob {
  readonly key: string;
  /** Resolves to false if the delivery ends without adding the job. */
  readonly added: Promise<boolean>;
}

class NotNext extends Error {}

export class JobLines {
  readonly #kv: Pick<Client, "list">;
  /** The deliveries in flight, by the prefix of the records of their line. A message has a line of its own. */
  readonly #lines = new Map<string, Set<BegunJob>>();

  constructor(kv: Pick<Client, "list">) {
    this.#kv = kv;
  }

  /** Resolves to null if the job has to wait for an earlier job that this node is not delivering. */
  async run<T>(place: CallPlace, deliver: (arrival: JobArrival) => Promise<T>): Promise<T | null> {
    const prefix = recordKey({ ...place, name: place.name.slice(0, lineDigits) });
    let settle!: (isAdded: boolean) => void;
    const own = {
      key: recordKey(place),
      added: new Promise<boolean>((resolve) => (settle = resolve)),
    };
    const line = this.#lines.get(prefix) ?? new Set();
    this.#lines.set(prefix, line.add(own));
    try {
      return await deliver(async (write) => {
        if (!(await this.#awaitTurn(prefix, own.key))) throw new NotNext();
        const revision = await write();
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

  /** Resolves to true if the job before `key` is in its queue, or has failed for good. */
  async #awaitTurn(prefix: string, key: string): Promise<boolean> {
    // A delivery may end or begin during the read.
    const begun = [...(this.#lines.get(prefix) ?? [])];
    for await (const record of this.#kv.list({
      start: prefix,
      end: key,
      reverse: true,
      limit: 1,
    })) {
      const call = storedCallIn(record.text());
      if (call === null || call.isDelivered || call.isFailed) return true;
      const known = [...(this.#lines.get(prefix) ?? []), ...begun];
      return known.find((each) => each.key === record.key)?.added ?? false;
    }
    return true;
  }
}
