/**
 * Workers that end each job with `job.commit`, so that the model sees its effect. A handler may throw or make its job fail.
 * A worker may die with its jobs, or stall for longer than their leases and then go on.
 *
 * - A commit that is acknowledged has its effect at its revision. A commit that is `not_applied` never has one.
 */

import { KvError, type Client, type Job } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import { idInKeys } from "../../../../../server/domains/jobs/state/reused-ids.ts";
import type { ClientScene } from "../../scene.ts";
import { effectKey, type JobModel } from "./job-model.ts";

const ttlMs = 600;

/** The process of one worker. */
interface WorkerProcess {
  readonly kv: Client;
  /** Missing if the process has no faults of its own. */
  readonly faults?: { readonly stall: (ms: number) => Promise<void>; readonly die: () => void };
}

export interface WorkerTerms {
  /** The share of the runs in which the handler makes its job fail. */
  readonly failingShare: number;
  /** The maximum time of a handler. Default: 100 ms. */
  readonly handlerMs?: number;
  readonly isDone: () => boolean;
}

export class CommittingWorkers {
  readonly #scene: ClientScene;
  readonly #model: JobModel;
  readonly #terms: WorkerTerms;
  /** The effects of the commits that were not applied. */
  readonly #rejected: string[] = [];
  #runs = 0;

  constructor(scene: ClientScene, model: JobModel, terms: WorkerTerms) {
    this.#scene = scene;
    this.#model = model;
    this.#terms = terms;
  }

  async run(): Promise<void> {
    const scene = this.#scene;
    const frail = async (): Promise<void> => {
      while (!this.#terms.isDone()) await this.#work(this.#frailProcess());
    };
    const checking = scene.repeat(4_000, async () => this.#model.checkIndex());
    await Promise.all([this.#work({ kv: scene.connect() }), frail(), checking]);
    this.#model.checkIndex();
    for (const key of this.#rejected)
      claim(scene.history.rowAt(key, Infinity) === null, () => `${key} exists after not_applied`);
  }

  /** While the process stalls, none of its requests leaves, so it renews no lease. After its death, none ever leaves. */
  #frailProcess(): WorkerProcess {
    const scene = this.#scene;
    let [stalling, isDead] = [Promise.resolve(), false];
    const kv = scene.connect({
      fetch: async (url, init) => {
        await stalling;
        if (isDead) throw new TypeError("the process is dead");
        return fetch(url, init);
      },
    });
    const die = (): void => {
      isDead = true;
      kv[Symbol.dispose]();
    };
    return { kv, faults: { stall: (ms) => (stalling = scene.sleep(ms)), die } };
  }

  async #work(process: WorkerProcess): Promise<void> {
    const scene = this.#scene;
    const stop = new AbortController();
    void scene.until(this.#terms.isDone).then(() => stop.abort());
    const onError = (error: unknown): void => {
      if (error instanceof Error && error.name === "SimFailure") throw error;
    };
    await process.kv.jobs(this.#model.queue).work((job) => this.#handle(process, job), {
      concurrency: scene.random.pick([1, 4]),
      ttl: ttlMs,
      signal: stop.signal,
      onError,
      onLost: onError,
    });
  }

  async #handle({ kv, faults }: WorkerProcess, job: Job): Promise<void> {
    const scene = this.#scene;
    scene.note(`${job.text()} is handled, attempt ${job.attempt}`);
    await scene.rest(this.#terms.handlerMs ?? 100);
    if (!scene.isOver) {
      if (faults && scene.chance(0.08)) {
        scene.coverage.add("a worker dies with a job");
        scene.atAnyStep(faults.die, 10);
      }
      if (faults && scene.chance(0.2)) await faults.stall(ttlMs * (0.5 + 2 * scene.random.float()));
      if (scene.chance(0.1)) throw new Error("the handler fails");
      if (scene.chance(this.#terms.failingShare)) return job.fail();
    }
    await this.#commit(kv, job);
  }

  async #commit(kv: Client, job: Job): Promise<void> {
    const scene = this.#scene;
    const key = effectKey(this.#model.queue, idInKeys(job.id), ++this.#runs);
    try {
      const { revision } = await job.commit(kv.txn().do({ op: "put", key, value: job.text() }));
      const effect = scene.history.rowAt(key, Infinity);
      claim(effect?.revision === revision, () => `the acknowledged effect ${key} is missing`);
      scene.coverage.add("a job commits its effect");
    } catch (error) {
      if (!KvError.is(error)) throw error;
      scene.note(`the commit of ${key} fails: ${error.code}, ${error.outcome}`);
      scene.coverage.add(`a commit fails: ${error.code}, ${error.outcome}`);
      if (error.outcome === "not_applied") this.#rejected.push(key);
      throw error;
    }
  }
}
