/**
 * A job that kills its process costs every job of that process a lease, so all these jobs reach their last attempts together. In
 * the workers of one client, the jobs that have lost a lease therefore take turns. No other job is concerned.
 *
 *   alone    a last attempt after two lost leases. It begins when no other job that has lost a lease runs
 *   shared   a last attempt after one lost lease. It does not begin while a job of the first kind runs or waits
 *   spare    a job with further attempts. It waits as a shared job does, but at most ten seconds, because a running handler may
 *            wait for this job. After that time, no spare job waits until all jobs of the first kind have ended
 *
 * A spare job may be the deadly one. So while it runs, the attempt of the first kind is *waived* (`jobs/attempt-count.ts`).
 *
 * A job waits for a *permit* in its queue (`jobs/parking.ts`). When it gets the permit, the job is *called*: it becomes due again.
 */

import { afterQuietly } from "../values/time.ts";

export type AttemptKind = "alone" | "shared" | "spare";

export interface IsolatedAttempt {
  /** Resolves when the nodes have stored the change, or cannot store it. It never rejects. */
  waive(isWaived: boolean): Promise<void>;
}

/** The permit of a called job is kept for this time, because another client may take the job. */
const calledMsMax = 5_000;
const spareWaitMsMax = 10_000;

export class LastAttempts {
  readonly #running = { alone: 0, shared: 0, spare: 0 };
  /** An abort calls the job. */
  readonly #waiting = {
    alone: new Set<AbortController>(),
    shared: new Set<AbortController>(),
    spare: new Set<AbortController>(),
  };
  /** Null unless a permit is kept for a called job. */
  #cancelCall: (() => void) | null = null;
  /** Null unless a spare job has begun to wait. */
  #cancelLimit: (() => void) | null = null;
  /** Whether the spare jobs have waited for their maximum time. */
  #isOverdue = false;
  /** The requests in flight that give back a job which has to wait. They never reject. */
  readonly returns: Set<Promise<unknown>> = new Set();

  /** The job of the kind `alone` that has entered. It resolves to null if the job does not begin. */
  isolated: Promise<IsolatedAttempt | null> | null = null;

  /** Waives the isolated attempt if a spare job has entered, and otherwise lets it count. It never rejects. */
  async updateWaiver(): Promise<void> {
    const attempt = await this.isolated;
    await attempt?.waive(this.#running.spare > 0);
  }

  /** Returns false if the job has to wait. Otherwise, `leave` must follow. */
  enter(kind: AttemptKind): boolean {
    if (!this.#mayEnter(kind)) return false;
    this.#running[kind]++;
    if (kind === "alone") {
      this.#cancelCall?.();
      this.#cancelCall = null;
    }
    return true;
  }

  #mayEnter(kind: AttemptKind): boolean {
    const { alone, shared, spare } = this.#running;
    if (kind === "alone") return alone + shared + spare === 0;
    if (kind === "spare" && this.#isOverdue) return true;
    return alone === 0 && this.#waiting.alone.size === 0 && this.#cancelCall === null;
  }

  leave(kind: AttemptKind): void {
    this.#running[kind]--;
    if (kind === "alone") this.isolated = null;
    else void this.updateWaiver();
    this.#callNext();
  }

  /** The result aborts when the job is called. The caller aborts it if the job no longer waits. */
  wait(kind: AttemptKind): { readonly signal: AbortSignal; abort(): void } {
    const permit = new AbortController();
    this.#waiting[kind].add(permit);
    permit.signal.addEventListener("abort", () => {
      this.#waiting[kind].delete(permit);
      if (kind === "alone") this.#callNext();
    });
    if (kind === "spare")
      this.#cancelLimit ??= afterQuietly(spareWaitMsMax, () => this.#callSpare());
    return permit;
  }

  #callSpare(): void {
    this.#isOverdue = true;
    for (const permit of this.#waiting.spare) permit.abort();
  }

  #callNext(): void {
    if (this.#running.alone > 0 || this.#cancelCall !== null) return;
    const [first] = this.#waiting.alone;
    if (first === undefined) {
      this.#cancelLimit?.();
      this.#cancelLimit = null;
      this.#isOverdue = false;
      for (const permit of [...this.#waiting.shared, ...this.#waiting.spare]) permit.abort();
    } else if (this.#mayEnter("alone")) {
      this.#cancelCall = afterQuietly(calledMsMax, () => {
        this.#cancelCall = null;
        this.#callNext();
      });
      first.abort();
    }
  }
}
