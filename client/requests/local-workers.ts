/** The calls of `work` on the client of a node in this process. The node ends them before it stops, while it can still write. */

export interface WorkerActivity {
  readonly keyspace: string;
  readonly queue: string;
  /** The number of handlers that have been called. */
  readonly begun: number;
  /** The number of jobs that the worker has now. */
  readonly running: number;
}

/** One call of `work`. */
export interface LocalWorker {
  readonly activity: WorkerActivity;
  /** Takes no more jobs. Running handlers continue. */
  stopTaking(): void;
  /** Aborts the signals of the running jobs, and gives the jobs back without using up a try. Resolves to their number. */
  abandon(): Promise<number>;
  run(): Promise<void>;
}

export interface GuardedJob {
  readonly queue: string;
  readonly token: string;
}

/** Keeps a handler that blocks its node from blocking other nodes (`node/watchdog/`). */
export interface JobGuard {
  /** Resolves when handlers may run. */
  start(): Promise<void>;
  /** A `confined` job may be blocking another node, and must not run here. A `guilty` job also loses its attempt. */
  verdictOn(job: GuardedJob): Promise<"free" | "confined" | "guilty">;
  run(job: GuardedJob, handler: () => unknown): Promise<unknown>;
}

export class LocalWorkers {
  readonly guard: JobGuard | undefined;
  readonly #runs = new Map<LocalWorker, Promise<void>>();
  #isStopped = false;

  constructor(guard?: JobGuard) {
    this.guard = guard;
  }

  get isEmpty(): boolean {
    return this.#runs.size === 0;
  }

  get all(): LocalWorker[] {
    return [...this.#runs.keys()];
  }

  async run(worker: LocalWorker): Promise<void> {
    if (this.#isStopped) return;
    const run = worker.run();
    this.#runs.set(worker, run);
    try {
      await run;
    } finally {
      this.#runs.delete(worker);
    }
  }

  /** Takes no more jobs. Resolves when all handlers have returned and their jobs have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const worker of this.#runs.keys()) worker.stopTaking();
    await Promise.allSettled(this.#runs.values());
  }

  /** Gives back the jobs whose handlers still run. Resolves to their number. */
  async abandon(): Promise<number> {
    const counts = await Promise.all([...this.#runs.keys()].map((worker) => worker.abandon()));
    return counts.reduce((sum, count) => sum + count, 0);
  }
}
