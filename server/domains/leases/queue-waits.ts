/** The requests of this node that wait for a lock or an election. The node ends them before it stops, so that they can leave their queues. */

import type { Clock } from "../../ports.ts";

export interface QueueWaitsOptions {
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  /** Gets the exceptions of work that continues after its request. */
  readonly onBug: (error: unknown) => void;
}

export class QueueWaits {
  readonly #options: QueueWaitsOptions;
  readonly #open = new Set<AbortController>();
  #isStopping = false;

  constructor(options: QueueWaitsOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#open.size;
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Runs one request. Its signal aborts when `gone` does, or when the node stops. */
  async run<T>(
    gone: AbortSignal | undefined,
    wait: (ended: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const ending = new AbortController();
    const end = (): void => ending.abort();
    if (gone?.aborted || this.#isStopping) end();
    gone?.addEventListener("abort", end);
    this.#open.add(ending);
    try {
      return await wait(ending.signal);
    } finally {
      this.#open.delete(ending);
      gone?.removeEventListener("abort", end);
    }
  }

  stop(): void {
    this.#isStopping = true;
    for (const ending of this.#open) ending.abort();
  }

  /** Resolves after `ms`, or when `ended` aborts. */
  pause(ms: number, ended?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        ended?.removeEventListener("abort", end);
        resolve();
      };
      const timer = this.#options.clock.after(ended?.aborted ? 0 : ms, end);
      ended?.addEventListener("abort", end);
    });
  }

  inBackground(work: Promise<void>): void {
    work.catch(this.#options.onBug);
  }
}
