/** The queues of the cluster into which an import stores jobs. */

import type { ShardLayout } from "../../client/wire/shard-key.ts";
import {
  duePrefix,
  failedQueue,
  jobOfKey,
  jobValueKey,
  partsOfToken,
  receiptPrefix,
} from "../../server/domains/jobs/state/job-rows.ts";
import { laneOfState } from "../../server/domains/jobs/state/job-groups.ts";
import { jobStateIn } from "../../server/domains/jobs/state/job-state.ts";
import {
  heldIdOf,
  idInKeys,
  stemOf,
  stemOfId,
} from "../../server/domains/jobs/state/reused-ids.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { StoreRefused } from "./batches.ts";
import type { Exported } from "./entry.ts";
import { tokensInReceipt } from "./receipts.ts";

export type JobStore = Pick<CommandStore, "send" | "list"> & {
  readonly layout: ShardLayout | null;
};

export interface QueueContent {
  /** The ids of the jobs and schedules, and the stems that they hold. */
  readonly ids: Set<string>;
  /** The lanes of the groups that have unfinished jobs. */
  readonly jobGroupLanes: ReadonlySet<string>;
  /** For the id of each child, the queue of its parent. */
  readonly parentQueues: ReadonlyMap<string, string>;
}

export interface KnownIds {
  readonly taken: ReadonlySet<string>;
  /** For each job of an earlier import, the tokens that it had in the inputs. */
  readonly imported: ReadonlyMap<string, readonly string[]>;
}

const pageRowsMax = 1_000;

export class TargetQueues {
  readonly #store: JobStore;
  readonly #readsReceipts: boolean;
  readonly #knownIds = new Map<string, KnownIds>();
  readonly #knownStems = new Map<string, ReadonlySet<string>>();

  constructor(store: JobStore, { readsReceipts }: { readonly readsReceipts: boolean }) {
    this.#readsReceipts = readsReceipts;
    this.#store = store;
  }

  /** Reads the queue as it is now. Throws a `StoreRefused`. */
  async contentOf(queue: string): Promise<QueueContent> {
    const [ids, jobGroupLanes] = [new Set<string>(), new Set<string>()];
    const parentQueues = new Map<string, string>();
    for await (const { key, value } of this.#rowsBelow(duePrefix(queue), { keysOnly: false })) {
      const id = jobOfKey(key)?.id ?? "";
      ids.add(id).add(heldIdOf(queue, id, value));
      const lane = laneOfState(value);
      if (lane !== null) jobGroupLanes.add(lane);
      const { parent } = jobStateIn(value);
      if (parent) parentQueues.set(id, parent.queue);
    }
    return { ids, jobGroupLanes, parentQueues };
  }

  /**
   * The ids at the time of the first call for this queue. A job moves between a queue and its queue of failed jobs, and may
   * be remembered after its end. Throws a `StoreRefused`.
   */
  async idsOf(queue: string): Promise<KnownIds> {
    const known = this.#knownIds.get(queue);
    if (known !== undefined) return known;
    const { ids } = await this.contentOf(queue);
    const imported = new Map<string, string[]>();
    await this.#readReceipts(queue, imported);
    const origin = queue.replace(/\/failed$/, "");
    const other = origin === queue ? failedQueue(queue) : origin;
    const valuePrefix = jobValueKey(origin, "");
    try {
      for (const id of (await this.contentOf(other)).ids) ids.add(id);
      await this.#readReceipts(other, imported);
      for await (const { key } of this.#rowsBelow(valuePrefix, {
        keysOnly: true,
        withAddresses: true,
      })) {
        if (key.endsWith(".done")) ids.add(key.slice(valuePrefix.length, -".done".length));
      }
    } catch (error) {
      // The token may have rights only on the keys of this queue.
      if (!(error instanceof StoreRefused) || error.failure.code !== "forbidden") throw error;
    }
    this.#knownIds.set(queue, { taken: ids, imported });
    return { taken: ids, imported };
  }

  /** Whether `idsOf` has a job that a program calls `id`. Throws a `StoreRefused`. */
  async knows({ queue, id }: { readonly queue: string; readonly id: string }): Promise<boolean> {
    const { taken, imported } = await this.idsOf(queue);
    const stems =
      this.#knownStems.get(queue) ?? new Set([...taken, ...imported.keys()].map(stemOfId));
    this.#knownStems.set(queue, stems);
    return stems.has(idInKeys(id)) || stems.has(stemOf(id));
  }

  async #readReceipts(queue: string, imported: Map<string, string[]>): Promise<void> {
    if (!this.#readsReceipts) return;
    for await (const row of this.#rowsBelow(receiptPrefix(queue), { keysOnly: false })) {
      for (const token of tokensInReceipt(queue, row)) {
        const id = partsOfToken(token)?.id ?? "";
        imported.set(id, [...(imported.get(id) ?? []), token]);
      }
    }
  }

  async *#rowsBelow(
    prefix: string,
    shown: { readonly keysOnly: boolean; readonly withAddresses?: boolean },
  ): AsyncGenerator<Exported> {
    let after: string | null = null;
    do {
      const page = await this.#store.list({ prefix, limit: pageRowsMax, ...shown, after });
      if (!page.ok) throw new StoreRefused(page);
      yield* page.rows;
      after = page.more ? page.last : null;
    } while (after !== null);
  }
}
