/** The steps that have rejected in one run, after their last attempts. */

import type { JobPort } from "./job-port.ts";
import type { StepReplay } from "./step-replay.ts";
import type { StepStore } from "./step-store.ts";

/** An error with which a step has rejected. */
interface Thrown {
  readonly step: string;
  readonly isHeard: () => boolean;
}

export class FailedSteps {
  readonly thrown: Map<unknown, Thrown> = new Map();
  /** The steps whose last errors the handler has got since it has made a call. */
  #lastFailed: string[] = [];
  readonly #store: StepStore;
  readonly #replay: StepReplay;
  readonly #port: JobPort;

  constructor(store: StepStore, replay: StepReplay, port: JobPort) {
    this.#store = store;
    this.#replay = replay;
    this.#port = port;
  }

  /** Call it when the handler makes a call. */
  onCall(): void {
    this.#lastFailed = [];
  }

  /** Call it when the handler gets the last error of a step. */
  onFailed(name: string): void {
    this.#lastFailed.push(name);
  }

  /** Throws the error of a step that nothing has listened to. */
  checkHeard(): void {
    for (const [error, { isHeard }] of this.thrown) if (!isHeard()) throw error;
  }

  /** Whether another attempt would fail with this error again. */
  isFinal(error: unknown): boolean {
    return this.thrown.has(error) && !this.#replay.hasDoubts;
  }

  /** Call it before the job fails. A step whose last error no later call depends on gets new attempts, for `retryFailed`. */
  async reopen(): Promise<void> {
    const { history } = this.#store;
    for (const name of this.#lastFailed.splice(0)) {
      const later = history.leftOut(this.#replay.made, history.endOf(name)?.at ?? 0);
      if (later.length > 0) continue;
      const record = { kind: "reopen", name, at: history.freeAt, holdMs: 0 } as const;
      // Without the record, the retried job fails again at once, and stores it then.
      await this.#store.put(this.#port.txn(), record).catch(() => {});
    }
  }
}
