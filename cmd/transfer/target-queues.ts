/** The queues of the cluster into which an import stores jobs. */

import type { ShardLayout } from "../../client/wire/shard-key.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { olderNodeText } from "../../server/features/jobs/job-text.ts";
import { getSteps } from "../../server/features/jobs/step-operations.ts";
import { sendTransaction } from "../../server/features/keys/transaction.ts";
import {
  duePrefix,
  failedQueue,
  jobOfKey,
  jobToken,
  jobValueKey,
  partsOfToken,
  tokenOf,
} from "../../server/state/commands/job-rows.ts";
import { laneOfGroup, laneOfState } from "../../server/state/jobs/job-groups.ts";
import { heldIdOf } from "../../server/state/jobs/reused-ids.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import { StoreRefused } from "./batches.ts";
import type { Exported } from "./entry.ts";
import { receiptPrefix, tokensInReceipt } from "./receipts.ts";

export type JobStore = Pick<CommandStore, "send" | "list"> & {
  readonly layout: ShardLayout | null;
};

export interface QueueContent {
  /** The ids of the jobs and schedules, and the stems that they hold. */
  readonly ids: Set<string>;
  /** The lanes of the groups that have unfinished jobs. */
  readonly groupLanes: ReadonlySet<string>;
}

export interface KnownIds {
  readonly taken: ReadonlySet<string>;
  /** For each job of an earlier import, the tokens that it had in the inputs. */
  readonly imported: ReadonlyMap<string, readonly string[]>;
}

const pageRowsMax = 1_000;

const conflict = (detail: string): StoreRefused =>
  new StoreRefused({ ok: false, code: "conflict", detail, outcome: "not_applied" });

export class TargetQueues {
  readonly #store: JobStore;
  readonly #readsReceipts: boolean;
  readonly #knownIds = new Map<string, KnownIds>();
  #hasOptions = false;
  #hasGroups = false;
  #hasSteps = false;
  #hasTurns: boolean | null = null;

  constructor(store: JobStore, { readsReceipts }: { readonly readsReceipts: boolean }) {
    this.#readsReceipts = readsReceipts;
    this.#store = store;
  }

  /** Reads the queue as it is now. Throws a `StoreRefused`. */
  async contentOf(queue: string): Promise<QueueContent> {
    const [ids, groupLanes] = [new Set<string>(), new Set<string>()];
    for await (const { key, value } of this.#rowsBelow(duePrefix(queue), { keysOnly: false })) {
      const id = jobOfKey(key)?.id ?? "";
      ids.add(id).add(heldIdOf(queue, id, value));
      const lane = laneOfState(value);
      if (lane !== null) groupLanes.add(lane);
    }
    return { ids, groupLanes };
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
      for await (const { key } of this.#rowsBelow(valuePrefix, { keysOnly: true })) {
        if (key.endsWith(".done")) ids.add(key.slice(valuePrefix.length, -".done".length));
      }
    } catch (error) {
      // The token may have rights only on the keys of this queue.
      if (!(error instanceof StoreRefused) || error.failure.code !== "forbidden") throw error;
    }
    this.#knownIds.set(queue, { taken: ids, imported });
    return { taken: ids, imported };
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

  /** Throws a `StoreRefused` unless the cluster has the feature `job-options`. Without it, workers miss lanes and ignore a pause. */
  async requireOptions(queue: string): Promise<void> {
    this.#hasOptions ||= await this.#accepts(queue, jobToken(0, "_"));
    if (this.#hasOptions) return;
    const has = `the queue ${renderKey(queue)} has a priority, a date, a schedule, a pause or a rate limit`;
    const detail = `${has}, which this cluster would ignore; upgrade all nodes to version 1.1.0 or later first`;
    throw conflict(detail);
  }

  /** Throws a `StoreRefused` unless the cluster has the feature `job-turns`. */
  async requireTurns(queue: string): Promise<void> {
    if (await this.hasTurns(queue)) return;
    const has = `the queue ${renderKey(queue)} has a limit on its concurrency or a schedule`;
    const detail = `${has} that this cluster would misread; upgrade all nodes to version 1.2.0 or later first, without --features-of 1.1.0`;
    throw conflict(detail);
  }

  /** Throws a `StoreRefused` unless the cluster has the feature `job-groups`. Without it, no worker gets a job that waits in a group. */
  async requireGroups(queue: string): Promise<void> {
    this.#hasGroups ||= await this.#accepts(queue, jobToken(0, "_", laneOfGroup("_")));
    if (this.#hasGroups) return;
    const has = `the queue ${renderKey(queue)} has jobs with a group, which this cluster would ignore`;
    const detail = `${has}; upgrade all nodes to version 1.4.0 or later first, without --features-of`;
    throw conflict(detail);
  }

  /** Throws a `StoreRefused` unless the cluster has the feature `step-records`. Without it, nothing wakes a suspended job. */
  async requireSteps(queue: string): Promise<void> {
    if (this.#hasSteps) return;
    const found = await sendOperation(this.#store, getSteps, { queue, id: "_" });
    this.#hasSteps = found.ok || found.code === "not_found";
    if (found.ok || this.#hasSteps) return;
    if (found.code !== "conflict" && olderNodeText(found) === null) throw new StoreRefused(found);
    const has = `the queue ${renderKey(queue)} has jobs with steps, which this cluster would ignore`;
    const detail = `${has}; upgrade all nodes to version 1.4.0 or later first, without --features-of`;
    throw conflict(detail);
  }

  /** Whether the cluster has the feature `job-turns`. Throws a `StoreRefused`. */
  async hasTurns(queue: string): Promise<boolean> {
    this.#hasTurns ??= await this.#accepts(
      queue,
      tokenOf({ lane: "", dueMs: 0, turn: 1, id: "_" }),
    );
    return this.#hasTurns;
  }

  /** Whether the cluster has the features to finish a job with this token. The status would need the right `monitor`. */
  async #accepts(queue: string, token: string): Promise<boolean> {
    // The transaction changes nothing, because `else` does not run.
    const finish = { op: "finishJob", queue, token };
    const done = await sendTransaction(this.#store, { then: [], else: [finish] });
    if (done.ok || done.code === "conflict" || done.code === "bad_request") return done.ok;
    throw new StoreRefused(done);
  }

  async *#rowsBelow(
    prefix: string,
    { keysOnly }: { readonly keysOnly: boolean },
  ): AsyncGenerator<Exported> {
    let after: string | null = null;
    do {
      const page = await this.#store.list({ prefix, limit: pageRowsMax, keysOnly, after });
      if (!page.ok) throw new StoreRefused(page);
      yield* page.rows;
      after = page.more ? page.last : null;
    } while (after !== null);
  }
}
