/** Collects keys and stores them in transactions. */

import { operationJson } from "../../server/features/keys/transaction-request.ts";
import { sendTransaction } from "../../server/features/keys/transaction.ts";
import { operationsMax } from "../../server/state/commands/transaction.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { Exported } from "./entry.ts";

/** Maximum bytes of the values in a batch, if it has more than one. */
const batchBytesMax = 1 << 20;

/** The cluster did not store a batch, or it is not known whether it did. */
export class StoreRefused extends Error {
  override name = "StoreRefused";
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.detail);
    this.failure = failure;
  }
}

export interface Batches {
  /** The number of keys that are stored. */
  readonly count: number;
  /** The line of the first key that is not stored yet. Null if the keys come from a document. */
  readonly line: number | null;
  /** Throws a `StoreRefused`. */
  add(entry: Exported, line: number | null): Promise<void>;
  flush(): Promise<void>;
}

export class BatchWriter implements Batches {
  count = 0;
  line: number | null = null;
  readonly #store: Pick<CommandStore, "send">;
  #puts: object[] = [];
  #bytes = 0;

  constructor(store: Pick<CommandStore, "send">) {
    this.#store = store;
  }

  async add(put: Exported, line: number | null): Promise<void> {
    const isFull = this.#puts.length === operationsMax;
    if (isFull || this.#bytes + put.value.length > batchBytesMax) await this.flush();
    if (this.#puts.length === 0) this.line = line;
    this.#puts.push(operationJson({ ...put, op: "put" }));
    this.#bytes += put.value.length;
  }

  async flush(): Promise<void> {
    if (this.#puts.length === 0) return;
    const answer = await sendTransaction(this.#store, { then: this.#puts });
    if (!answer.ok) throw new StoreRefused(answer);
    this.count += this.#puts.length;
    this.#puts = [];
    this.#bytes = 0;
  }
}
