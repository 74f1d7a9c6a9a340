/** Logs each failure once while it lasts, and retries work that has failed. */

import { pause } from "../../../client/values/time.ts";
import { StartError } from "../../../node/process/exit.ts";
import type { Log } from "../../../node/process/log.ts";

const [retryMsFirst, retryMsMax] = [250, 10_000];

/** The keyspace was deleted. That is no trouble: its recorder ends as soon as the archiver has the new list of keyspaces. */
export class KeyspaceGone extends StartError {
  override name = "KeyspaceGone";
}

export class Troubles {
  readonly #log: Log;
  /** The newest reason of each subject that fails, such as "the upload". */
  readonly #open = new Map<string, string>();

  constructor(log: Log) {
    this.#log = log;
  }

  /** Null if nothing fails. */
  get oldest(): string | null {
    const [reason = null] = this.#open.values();
    return reason;
  }

  has(subject: string): boolean {
    return this.#open.has(subject);
  }

  /** Throws `error` unless it is a `StartError`. */
  failed(subject: string, error: unknown): void {
    if (!(error instanceof StartError)) throw error;
    if (error instanceof KeyspaceGone) return;
    if (!this.#open.has(subject))
      this.#log.warn(`${subject} fails, and is retried: ${error.message}`);
    this.#open.set(subject, error.message);
  }

  succeeded(subject: string): void {
    if (this.#open.delete(subject)) this.#log.info(`${subject} works again`);
  }

  /** The work of `subject` is no longer needed. */
  forget(subject: string): void {
    this.#open.delete(subject);
  }

  /** Resolves to null if `signal` aborts before `work` has succeeded. */
  async retry<T>(subject: string, signal: AbortSignal, work: () => Promise<T>): Promise<T | null> {
    for (let ms = retryMsFirst; !signal.aborted; ms = Math.min(retryMsMax, 2 * ms)) {
      try {
        const result = await work();
        this.succeeded(subject);
        return result;
      } catch (error) {
        this.failed(subject, error);
      }
      await pause(ms, signal);
    }
    this.forget(subject);
    return null;
  }
}
