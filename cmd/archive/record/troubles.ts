/** Logs each reason of a failure once while it lasts, and retries work that has failed. */

import { StartError } from "../../../node/process/exit.ts";
import type { Log } from "../../../node/process/log.ts";
import type { ArchiveClock } from "./archive-clock.ts";

const [retryMsFirst, retryMsMax] = [250, 10_000];
const loggedMax = 16;
const eventMs = 3_600_000;

/** The keyspace was deleted. That is no trouble: its recorder ends as soon as the archiver has the new list of keyspaces. */
export class KeyspaceGone extends StartError {
  override name = "KeyspaceGone";
}

interface Trouble {
  /** The newest reason. */
  readonly reason: string;
  /** By the monotonic clock. */
  readonly sinceMs: number;
}

export class Troubles {
  readonly #log: Log;
  readonly #clock: ArchiveClock;
  /** By the subject that fails, such as "the upload". */
  readonly #open = new Map<string, Trouble & { readonly logged: readonly string[] }>();
  #event: Trouble | null = null;

  constructor(log: Log, clock: ArchiveClock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** Null if nothing fails. */
  get oldest(): Trouble | null {
    const [trouble] = this.#open.values();
    const isRecent = this.#clock.monotonicMs - (this.#event?.sinceMs ?? -Infinity) < eventMs;
    return trouble ?? (isRecent ? this.#event : null);
  }

  /** A loss that no retry undoes. It counts as a trouble for an hour, so that an operator sees it. */
  happened(reason: string): void {
    this.#log.warn(reason);
    this.#event = { reason, sinceMs: this.#clock.monotonicMs };
  }

  has(subject: string): boolean {
    return this.#open.has(subject);
  }

  /** Throws `error` unless it is a `StartError`. */
  failed(subject: string, error: unknown): void {
    if (!(error instanceof StartError)) throw error;
    if (error instanceof KeyspaceGone) return;
    const known = this.#open.get(subject);
    // Retries go to the nodes in turn, and a reason may contain a time or an id.
    const kind = error.message.replace(/[\da-f-]*\d[\da-f-]*/g, "");
    const others = known?.logged.filter((each) => each !== kind) ?? [];
    if (known === undefined) this.#log.warn(`${subject} fails, and is retried: ${error.message}`);
    else if (!known.logged.includes(kind))
      this.#log.warn(`${subject} still fails: ${error.message}`);
    const logged = [...others, kind].slice(-loggedMax);
    const sinceMs = known?.sinceMs ?? this.#clock.monotonicMs;
    this.#open.set(subject, { reason: error.message, sinceMs, logged });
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
      await this.#clock.pause(ms, signal);
    }
    this.forget(subject);
    return null;
  }
}
