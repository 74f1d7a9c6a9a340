/** Gives the keys of a lease its remaining time as their time to live, because an export has no leases. */

import { sendOperation } from "../../server/api/operations/sending.ts";
import { showLease } from "../../server/domains/leases/operations.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { StoreRefused } from "./batches.ts";
import type { Exported } from "./entry.ts";

const knownLeasesMax = 100_000;

export class LeaseTimes {
  readonly #store: Pick<CommandStore, "send">;
  /** By the id of the lease. Null if the token may not read the lease. An import then asks what to do with its keys. */
  readonly #remainingMs = new Map<number, number | null>();

  constructor(store: Pick<CommandStore, "send">) {
    this.#store = store;
  }

  /** Throws a `StoreRefused`. */
  async exported(row: Exported): Promise<Exported> {
    if (row.lease === undefined) return row;
    if (!this.#remainingMs.has(row.lease)) await this.#read(row.lease);
    const ttlMs = this.#remainingMs.get(row.lease) ?? null;
    return ttlMs === null ? row : { ...row, ttlMs };
  }

  async #read(id: number): Promise<void> {
    if (this.#remainingMs.size === knownLeasesMax) this.#remainingMs.clear();
    const found = await sendOperation(this.#store, showLease, { id });
    if (found.ok) this.#remainingMs.set(id, found.answer.remainingMs);
    else if (found.code === "not_found") this.#remainingMs.set(id, 0);
    else if (found.code === "forbidden") this.#remainingMs.set(id, null);
    else throw new StoreRefused(found);
  }
}
