/**
 * Knows whether the cluster takes `/v1/batch/calls`. The client asks for that before it sends a write there: if a silent node
 * had the write and the next one rejected it, the outcome would be unknown.
 */

import { writesBody } from "./batch.ts";
import { BatchSupport } from "../requests/batch-support.ts";
import type { Call, Reply } from "../requests/call.ts";
import { isOutage, KvError } from "../values/error.ts";

export const callsPath = "/v1/batch/calls";

export class CallsSupport extends BatchSupport {
  /** Whether the cluster has said yes. A promise while the client asks. */
  #answer: boolean | Promise<void> = false;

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
    const body = writesBody([]);
    try {
      await ask({ method: "POST", path: callsPath, body, write: false, repeatable: true });
      this.#answer = true;
    } catch (error) {
      this.#answer = false;
      if (!KvError.is(error) || isOutage(error) || error.code === "aborted") throw error;
      this.refused();
    }
  }
}
