/**
 * Knows whether the cluster takes a kind of batch of writes. The client asks for that before it sends a write there: if a silent node
 * had the write and the next one rejected it, the outcome would be unknown.
 */

import { BatchSupport } from "../requests/batch-support.ts";
import type { Call, Reply } from "../requests/call.ts";
import { isOutage, KvError } from "../values/error.ts";

export class CallsSupport extends BatchSupport {
  readonly path: string;
  readonly #emptyBatch: Uint8Array;
  /** Whether the cluster has said yes. A promise while the client asks. */
  #answer: boolean | Promise<void> = false;

  constructor(path: string, emptyBatch: Uint8Array, pauseMs?: number) {
    super(pauseMs);
    this.path = path;
    this.#emptyBatch = emptyBatch;
  }

  get isConfirmed(): boolean {
    return this.#answer === true;
  }

  override refused(): void {
    super.refused();
    this.#answer = false;
  }

  /** Asks the cluster with an empty batch, unless that question is under way. Rejects if no node answers. */
  confirm(ask: (call: Call) => Promise<Reply>): Promise<void> {
    if (typeof this.#answer === "boolean") this.#answer = this.#ask(ask);
    return this.#answer;
  }

  async #ask(ask: (call: Call) => Promise<Reply>): Promise<void> {
    const body = this.#emptyBatch;
    try {
      await ask({ method: "POST", path: this.path, body, write: false, repeatable: true });
      this.#answer = true;
    } catch (error) {
      this.#answer = false;
      if (!KvError.is(error) || isOutage(error) || error.code === "aborted") throw error;
      this.refused();
    }
  }
}
