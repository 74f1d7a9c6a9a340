/** Stores the states of jobs in their order. Each transaction has jobs of one queue, and their receipt (`receipts.ts`). */

import { operationsMax } from "../../server/state/commands/transaction.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { batchBytesMax, inTransaction, StoreRefused } from "./batches.ts";
import type { Exported } from "./entry.ts";
import { receiptOfJobs } from "./receipts.ts";

interface Batch {
  readonly queue: string;
  readonly states: Exported[];
  readonly tokens: string[];
  bytes: number;
}

export class JobBatches {
  /** The number of states that are stored. */
  count = 0;
  readonly #store: Pick<CommandStore, "send">;
  #batch: Batch | null = null;

  constructor(store: Pick<CommandStore, "send">) {
    this.#store = store;
  }

  /** `token` is the token of the job in the input. Throws a `StoreRefused`. */
  async add(queue: string, state: Exported, token: string): Promise<void> {
    const { states = [], bytes = 0 } = this.#batch ?? {};
    const isFull =
      states.length === operationsMax - 1 || bytes + state.value.length > batchBytesMax;
    if (isFull || this.#batch?.queue !== queue) await this.flush();
    this.#batch ??= { queue, states: [], tokens: [], bytes: 0 };
    this.#batch.states.push(state);
    this.#batch.tokens.push(token);
    this.#batch.bytes += state.value.length;
  }

  /** Throws a `StoreRefused`. */
  async flush(): Promise<void> {
    if (this.#batch === null) return;
    const { queue, states, tokens } = this.#batch;
    const receipt = receiptOfJobs(queue, tokens);
    // With this condition, a retry of the request adds no job twice.
    const isFirstTry = { key: receipt.key, exists: false };
    const stored = await inTransaction(this.#store, [...states, receipt], [isFirstTry]);
    if (!stored.ok) throw new StoreRefused(stored);
    this.count += states.length;
    this.#batch = null;
  }
}
