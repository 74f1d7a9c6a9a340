/**
 * A job that kills its process costs every job of that process an attempt. The nodes cannot tell which job it was, so they call a job a
 * *suspect* if its leases keep running out. If a worker with `isolation: "client"` takes a suspect, the workers of its client run it alone:
 *
 *   1. They *pause*: they take no jobs, and give all suspects back without using an attempt.
 *   2. When the other handlers have returned and no job is on its way, one place takes a suspect again, and runs it.
 *   3. When it has returned, they continue.
 *
 * A handler may run for hours, or wait for another job. So steps 2 and 3 wait only for a time, but two suspects never run together.
 */

import { after } from "../values/time.ts";
import { LastAttempts } from "./last-attempts.ts";

const stepMsMax = 10_000;

export class JobIsolation {
  /** The default isolation, which needs no pause. */
  readonly lastAttempts: LastAttempts = new LastAttempts();
  /** Null unless the workers pause. */
  #pause: Promise<void> | null = null;
  #pausing = new AbortController();
  #hasSuspect = false;
  /** The places of all workers that have a job, or wait for one. */
  #placeCount = 0;
  #onAlone = (): void => {};

  /** Resolves when the pause is over. Null without a pause. */
  get pause(): Promise<void> | null {
    return this.#pause;
  }

  /** Aborts when the next pause begins. */
  get pausing(): AbortSignal {
    return this.#pausing.signal;
  }

  /** Whether a suspect runs, or waits to run. */
  get hasSuspect(): boolean {
    return this.#hasSuspect;
  }

  /** Counts places that workers reserve. A negative count frees places. */
  reserve(count: number): void {
    this.#placeCount += count;
    if (this.#placeCount === 1) this.#onAlone();
  }

  /** Calls `before` in step 1, and `work` in step 2. The caller must have a place, and `hasSuspect` must be false. */
  async isolate<B, T>(before: () => Promise<B>, work: (before: B) => Promise<T>): Promise<T> {
    const [pause, alone] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const resume = (): void => {
      this.#pause = null;
      pause.resolve();
    };
    this.#hasSuspect = true;
    this.#pause = pause.promise;
    this.#onAlone = alone.resolve;
    this.#pausing.abort();
    this.#pausing = new AbortController();
    let cancel = after(stepMsMax, alone.resolve);
    try {
      const prepared = await before();
      if (this.#placeCount > 1) await alone.promise;
      cancel();
      cancel = after(stepMsMax, resume);
      return await work(prepared);
    } finally {
      cancel();
      resume();
      this.#hasSuspect = false;
    }
  }
}
