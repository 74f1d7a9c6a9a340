/**
 * A job that kills its process costs every job of that process a lease, so all these jobs reach their last attempts together. In
 * the workers of one client, the jobs that have lost a lease therefore take turns. No other job is concerned.
 *
 *   alone    a last attempt after two lost leases. It runs beside no other job that has lost a lease
 *   shared   any other job that has lost a lease. It does not begin while a job of the first kind runs or waits
 *
 * A job waits for its turn in its queue (`jobs/parking.ts`). When the turn has come, the job is *called*: it becomes due again.
 */

import { afterQuietly } from "../values/time.ts";

export type AttemptKind = "alone" | "shared";

/** The turn of a called job is kept for this time, because another client may take the job. */
const calledMsMax = 5_000;

export class LastAttempts {
  readonly #running = { alone: 0, shared: 0 };
  /** An abort calls the job. */
  readonly #waiting = { alone: new Set<AbortController>(), shared: new Set<AbortController>() };
  /** Null unless a turn is kept for a called job. */
  #cancelCall: (() => void) | null = null;
  /** The requests in flight that give back a job which has to wait. They never reject. */
  readonly returns: Set<Promise<unknown>> = new Set();

  /** Returns false if the job has to wait. Otherwise, `leave` must follow. */
  enter(kind: AttemptKind): boolean {
    const isClaimed = this.#waiting.alone.size > 0 || this.#cancelCall !== null;
    if (this.#running.alone > 0 || (kind === "alone" ? this.#running.shared > 0 : isClaimed))
      return false;
    this.#running[kind]++;
    this.#cancelCall?.();
    this.#cancelCall = null;
    return true;
  }

  leave(kind: AttemptKind): void {
    this.#running[kind]--;
    this.#callNext();
  }

  /** The result aborts when the job is called. The caller aborts it if the job no longer waits. */
  wait(kind: AttemptKind): { readonly signal: AbortSignal; abort(): void } {
    const turn = new AbortController();
    this.#waiting[kind].add(turn);
    turn.signal.addEventListener("abort", () => {
      this.#waiting[kind].delete(turn);
      if (kind === "alone") this.#callNext();
    });
    return turn;
  }

  #callNext(): void {
    if (this.#running.alone > 0 || this.#cancelCall !== null) return;
    const [first] = this.#waiting.alone;
    if (first === undefined) {
      for (const turn of this.#waiting.shared) turn.abort();
    } else if (this.#running.shared === 0) {
      this.#cancelCall = afterQuietly(calledMsMax, () => {
        this.#cancelCall = null;
        this.#callNext();
      });
      first.abort();
    }
  }
}
