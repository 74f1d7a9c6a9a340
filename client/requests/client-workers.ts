/** The calls of `work` on one client, which its `close` stops first. */

/** One call of `work`. */
export interface StoppableWorker {
  /** Takes no more jobs. Running handlers continue. */
  stopTaking(): void;
  /** Whether the running code belongs to one of its handlers. Such code must not wait for the end of the worker. */
  readonly isCaller: boolean;
}

export class ClientWorkers {
  /** The workers of all keyspaces. Null if these are the workers of the client that `connect` has returned. */
  readonly #all: ClientWorkers | null;
  readonly #runs = new Map<StoppableWorker, Promise<void>>();
  #isStopped = false;

  constructor(all: ClientWorkers | null = null) {
    this.#all = all;
  }

  get hasCaller(): boolean {
    return [...this.#runs.keys()].some(({ isCaller }) => isCaller);
  }

  async run(worker: StoppableWorker, start: () => Promise<void>): Promise<void> {
    if (this.#isStopped) return;
    const run = this.#all?.run(worker, start) ?? start();
    this.#runs.set(worker, run);
    await run.finally(() => this.#runs.delete(worker));
  }

  /** Null if no worker runs. Otherwise it resolves when all workers have ended, in any way. */
  stop(): Promise<unknown> | null {
    this.#isStopped = true;
    for (const worker of this.#runs.keys()) worker.stopTaking();
    return this.#runs.size === 0 ? null : Promise.allSettled(this.#runs.values());
  }
}
