/** Rejects an import if the receipts of earlier imports (`receipts.ts`) do not tell whether it would add a job or a call twice. */

import { placeOfIndexKey } from "../../client/objects/call-rows.ts";
import { exitCodes, StartError } from "../../node/process/exit.ts";
import { tokenOf } from "../../server/domains/jobs/state/job-rows.ts";
import { reusedIdIn } from "../../server/domains/jobs/state/reused-ids.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import type { RemoteStore } from "../remote/remote-store.ts";
import { BatchWriter, StoreRefused } from "./batches.ts";
import type { Exported } from "./entry.ts";
import { fitsLayout, jobIn } from "./jobs.ts";
import type { ImportFlags } from "./import-command.ts";
import { receiptOfCalls } from "./receipts.ts";
import type { TargetQueues } from "./target-queues.ts";

/** A node never makes the same id twice. A program may choose an id again after its job has ended. */
const isMadeByNode = (id: string): boolean => /^[\da-f]{20}$/.test(id) || reusedIdIn(id) !== null;

export class Repeats {
  readonly #store: RemoteStore;
  readonly #target: TargetQueues;
  readonly #flags: ImportFlags;
  /** The kinds of the pending calls in the input. */
  readonly #kinds = new Set<string>();

  constructor(store: RemoteStore, target: TargetQueues, flags: ImportFlags) {
    this.#store = store;
    this.#target = target;
    this.#flags = flags;
  }

  /** Throws a `StartError` or a `StoreRefused`. */
  async check({ key }: Exported): Promise<void> {
    const call = placeOfIndexKey(key);
    return call === null ? this.#checkJob(key) : this.#checkKind(call.kind);
  }

  async #checkKind(kind: string): Promise<void> {
    if (this.#kinds.has(kind)) return;
    this.#kinds.add(kind);
    if (this.#flags.again || this.#flags["only-calls"]) return;
    const found = await this.#store.get(receiptOfCalls(kind).key);
    if (!found.ok) throw new StoreRefused(found);
    if (found.row === null) return;
    throw new StartError(
      `an earlier import had alarms and messages of the kind ${renderKey(kind)}, and they may have run; --only-calls completes an import of the same file, and --again adds them even if they then run twice`,
      exitCodes.refused,
    );
  }

  async #checkJob(key: string): Promise<void> {
    const job = jobIn(key);
    if (job === null || isMadeByNode(job.id) || !fitsLayout(job.queue, this.#store.layout)) return;
    if (this.#flags["if-absent"] || this.#flags["only-calls"]) return;
    const { taken, imported } = await this.#target.idsOf(job.queue);
    const tokens = imported.get(job.id);
    if (tokens === undefined || tokens.includes(tokenOf(job)) || taken.has(job.id)) return;
    throw new StartError(
      `an earlier import had a job of the queue ${renderKey(job.queue)} with the id ${job.id}, and this job may be the same one; --if-absent skips such jobs, and --again adds all jobs even if they then run twice`,
      exitCodes.refused,
    );
  }

  /** Throws a `StoreRefused`. */
  async storeReceiptsOfCalls(): Promise<void> {
    const writer = new BatchWriter(this.#store, this.#store.layout, { existing: "replace" });
    for (const kind of this.#kinds) await writer.add(receiptOfCalls(kind), null);
    await writer.flush();
  }
}
