/**
 * Keeps a repeated import from adding a job or a message twice. A job or a call that has run leaves no key, so the import
 * leaves a *receipt* in each queue and kind before it stores the first job or activates the first call:
 *
 *   QUEUE/imported/HASH      HASH covers the keys of the queue's jobs in the input
 *   KIND///imported/HASH     HASH covers the index keys of the kind's pending calls
 *
 * A receipt is deleted with the prefix of its queue or kind. Exports leave receipts out.
 */

import { createHash, type Hash } from "node:crypto";
import { placeOfIndexKey } from "../../client/objects/call-rows.ts";
import { exitCodes, StartError } from "../../node/process/exit.ts";
import { scheduleLane } from "../../server/state/commands/job-rows.ts";
import { noBytes } from "../../server/state/commands/row.ts";
import { heldIdOf } from "../../server/state/jobs/reused-ids.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import type { RemoteStore } from "../remote/remote-store.ts";
import { BatchWriter, StoreRefused } from "./batches.ts";
import type { Exported } from "./entry.ts";
import { jobIn } from "./jobs.ts";
import type { TargetQueues } from "./target-queues.ts";
import { partOfQueue } from "./unfit-queues.ts";

const receiptType = "application/x-kv-import-receipt";

export const isReceipt = ({ contentType }: Exported): boolean => contentType === receiptType;

/** A queue or a kind. */
interface Owner {
  readonly name: string;
  readonly hash: Hash;
  /** For each job, the ids of which one is taken while the cluster has the job. Null for a kind. */
  readonly jobs: (readonly string[])[] | null;
}

const receiptKey = ({ name, hash, jobs }: Owner): string =>
  `${name}${jobs === null ? "///" : "/"}imported/${hash.copy().digest("hex").slice(0, 32)}`;

/** Throws a `StoreRefused`. */
async function hasReceipt(store: RemoteStore, queue: string): Promise<boolean> {
  const prefix = `${queue}/imported/`;
  let after: string | null = null;
  do {
    const page = await store.list({ prefix, limit: 100, keysOnly: false, after });
    if (!page.ok) throw new StoreRefused(page);
    // A longer key is the receipt of a queue whose name begins with the prefix.
    if (page.rows.some((row) => isReceipt(row) && !row.key.includes("/", prefix.length)))
      return true;
    after = page.more ? page.last : null;
  } while (after !== null);
  return false;
}

export class Receipts {
  readonly #queues = new Map<string, Owner>();
  readonly #kinds = new Map<string, Owner>();

  add(entry: Exported): void {
    const call = placeOfIndexKey(entry.key);
    const job = call === null ? jobIn(entry.key) : null;
    const isJob = job !== null && job.lane !== scheduleLane && partOfQueue(entry) !== null;
    const name = isJob ? job.queue : call?.kind;
    if (name === undefined) return;
    const owners = isJob ? this.#queues : this.#kinds;
    const owner = owners.get(name) ?? { name, hash: createHash("sha256"), jobs: isJob ? [] : null };
    owners.set(name, owner);
    owner.hash.update(`${entry.key}\0`);
    if (isJob) owner.jobs?.push([job.id, heldIdOf(name, job.id, entry.value)]);
  }

  get #owners(): Owner[] {
    return [...this.#queues.values(), ...this.#kinds.values()];
  }

  /**
   * Throws a `StartError` if the import could add a job or a call for the second time, and a `StoreRefused`. A continued import
   * has only a part of its jobs, so it would not know its own receipt from that of another import.
   */
  async requireFirstTime(
    store: RemoteStore,
    target: TargetQueues,
    { isContinued }: { readonly isContinued: boolean },
  ): Promise<void> {
    for (const owner of this.#owners) {
      const found = await store.get(receiptKey(owner));
      if (!found.ok) throw new StoreRefused(found);
      const { name, jobs } = owner;
      const isSame = found.row !== null;
      if (!isSame && (jobs === null || isContinued || !(await hasReceipt(store, name)))) continue;
      if (jobs !== null) {
        // The import skips a job whose id is taken.
        const taken = await target.takenIdsOf(name);
        if (jobs.every((ids) => ids.some((id) => taken.has(id)))) continue;
      }
      const what = jobs === null ? "alarms and messages of the kind" : "jobs of the queue";
      throw new StartError(
        `an earlier import had ${isSame ? "the same " : ""}${what} ${renderKey(name)}, and they may have run; --again adds the missing ones, even if they then run twice`,
        exitCodes.refused,
      );
    }
  }

  /** Throws a `StoreRefused`. */
  async store(store: RemoteStore): Promise<void> {
    const writer = new BatchWriter(store, store.layout, { existing: "replace" });
    for (const owner of this.#owners)
      await writer.add({ key: receiptKey(owner), value: noBytes, contentType: receiptType }, null);
    await writer.flush();
  }
}
