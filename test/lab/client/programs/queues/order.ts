/**
 * A client adds bursts of jobs with one attempt and mixed options. The workers stay alive, and their handlers never fail.
 *
 * - First attempts are taken in the order in which the jobs were added, if priority and delay are equal.
 * - No job fails or ends without having run, whichever responses are lost.
 *
 * With *handovers*, single jobs come often, so that the nodes hold the requests of the workers. Further workers stop at any step,
 * or freeze with a job for longer than its lease. Only such a short lease may let a job fail unrun, and its worker must restore it.
 * Half of the jobs then have a second attempt, so that they are offered to idle workers, of which one freezes before it accepts.
 *
 * - No job runs twice in one attempt.
 * - A job that has not run loses no attempt, unless its lease was short, or its worker has stopped while its node failed.
 */

import type { Client } from "../../../../../client/client.ts";
import { claim } from "../../../../../lab/world/trace.ts";
import type { ClientScene, Program } from "../../scene.ts";
import { JobModel, type JobLife } from "./job-model.ts";

const queue = "order";

/** Jobs with equal terms keep their order. */
const allTerms = [{}, { priority: 3 }, { delay: 300 }] as const;

const shortTtlMs = 2_000;
/** The lease of the worker that stops. The default is longer. */
const stoppingTtlMs = 20_000;

export const jobOrder: Program = (scene) => new Order(scene, false).run();
export const jobHandovers: Program = (scene) => new Order(scene, true).run();

interface WorkTerms {
  readonly concurrency?: number;
  readonly ttl?: number;
  readonly onJob?: () => void;
}

class Order {
  readonly #scene: ClientScene;
  readonly #model: JobModel;
  /** The terms of each job. Its text is its position here. */
  readonly #terms: object[] = [];
  /** The texts of the jobs that a handler has got. */
  readonly #ran = new Set<string>();

  /** The jobs that were last taken with the short lease. */
  readonly #briefly = new Set<JobLife>();
  /** The jobs that may have lost an attempt without a run. */
  readonly #excused = new Set<JobLife>();
  /** The text and the attempt of each run. */
  readonly #runs = new Set<string>();
  /** The first run that has happened twice. The worker would catch an error of the handler. */
  #repeated: string | undefined;
  readonly #hasHandovers: boolean;

  constructor(scene: ClientScene, hasHandovers: boolean) {
    this.#scene = scene;
    this.#hasHandovers = hasHandovers;
    this.#model = new JobModel(scene, queue, {
      taken: (life) => this.#checkTake(life),
      // These workers commit no effect, so that they finish jobs with the requests that take the next jobs.
      cancelled: ({ text }) => claim(this.#ran.has(text), () => `job ${text} has ended unrun`),
    });
    scene.onCommit(`${queue}/failed/`, () => this.#checkFailures());
  }

  async run(): Promise<void> {
    const [scene, model] = [this.#scene, this.#model];
    const stop = new AbortController();
    const working = [scene.connect(), this.#losingClient()].map((kv) =>
      this.#work(kv, stop.signal),
    );
    if (this.#hasHandovers)
      working.push(
        this.#keepStopping(stop.signal),
        this.#work(this.#freezingClient(false), stop.signal),
        this.#work(this.#freezingClient(true), stop.signal, { concurrency: 1, ttl: shortTtlMs }),
      );
    const isOpen = (life: JobLife): boolean => model.isPending(life) || !this.#ran.has(life.text);
    const adding = async (kv: Client): Promise<void> => {
      await scene.repeat(this.#hasHandovers ? 600 : 4_000, () => this.#addBurst(kv));
      await scene.until(() => !model.lives.some(isOpen));
      stop.abort();
    };
    await Promise.all([adding(scene.connect()), ...working]);
    claim(this.#repeated === undefined, () => `${this.#repeated} has run twice`);
  }

  /** Loses some of the responses that have a job, besides the faults of the run. */
  #losingClient(): Client {
    const scene = this.#scene;
    return scene.connect({
      async fetch(url, init) {
        const response = await fetch(url, init);
        if (!/\/(take|next|offer)$/.test(url) || !scene.chance(0.2)) return response;
        const body = await response.text();
        if (!/"token"|"offered":true/.test(body)) return new Response(body, response);
        scene.coverage.add("the response with a job is lost");
        throw new TypeError("terminated");
      },
    });
  }

  /** Some waiting requests get their job or their offer while the process stands still. */
  #freezingClient(hasShortLease: boolean): Client {
    const scene = this.#scene;
    let freezing = Promise.resolve();
    return scene.connect({
      async fetch(url, init) {
        await freezing;
        const response = await fetch(url, init);
        if (!new Headers(init.headers).has("kv-wait")) return response;
        const body = await response.text();
        const hasJob = body.includes('"token"');
        if (body.includes('"waited"'))
          scene.coverage.add(hasJob ? "a held request gets a job" : "a held request gets no job");
        if (body.includes('"offered":true') && scene.chance(0.4)) {
          scene.coverage.add("a worker freezes with an offer");
          // Half of these end close to the return of the job.
          const ms = scene.chance(0.5) ? 200 + scene.random.below(100) : shortTtlMs;
          await (freezing = scene.sleep(ms));
        } else if (hasJob && hasShortLease && scene.chance(0.2)) {
          scene.coverage.add("a worker freezes with a held request");
          await (freezing = scene.sleep(2 * shortTtlMs * scene.random.float()));
        }
        return new Response(body, response);
      },
    });
  }

  /** Most stops meet the held request that follows a job. */
  async #keepStopping(end: AbortSignal): Promise<void> {
    const scene = this.#scene;
    const kv = scene.connect();
    while (!end.aborted) {
      const stop = new AbortController();
      const onJob = (): void => {
        if (scene.chance(0.4)) scene.atAnyStep(() => stop.abort(), 250);
      };
      await this.#work(kv, AbortSignal.any([end, stop.signal]), { onJob, ttl: stoppingTtlMs });
      scene.coverage.add("a worker stops after a job");
    }
  }

  #work(kv: Client, signal: AbortSignal, { onJob, ...options }: WorkTerms = {}): Promise<void> {
    const scene = this.#scene;
    return kv.jobs(queue).work(
      async (job) => {
        const run = `job ${job.text()} in attempt ${job.attempt}`;
        if (this.#runs.has(run)) this.#repeated ??= run;
        this.#runs.add(run);
        this.#ran.add(job.text());
        await scene.rest(100);
        onJob?.();
      },
      { concurrency: scene.random.pick([1, 1, 3]), signal, ...options },
    );
  }

  async #addBurst(kv: Client): Promise<void> {
    const scene = this.#scene;
    const { random } = scene;
    const usual = random.pick(allTerms);
    const length = random.pick(this.#hasHandovers ? [1, 1, 1, 3] : [1, 3, 8]);
    const jobs = Array.from({ length }, () => {
      const terms = scene.chance(0.8) ? usual : random.pick(allTerms);
      const value = String(this.#terms.push(terms) - 1);
      const id = `${random.below(100)}-${value}`;
      // The keys have a hash of an id with a colon.
      const others = random.pick([{}, { id }, { id: `order:${id}` }, { keepResult: 1_000 }]);
      const retry = this.#hasHandovers && scene.chance(0.5) ? [0] : [];
      return { value, retry, ...terms, ...others };
    });
    const calls: Promise<unknown>[] = scene.chance(0.5)
      ? jobs.map(({ value, ...options }) => kv.jobs(queue).add(value, options))
      : [
          kv
            .txn()
            .do(...jobs.map((job) => ({ op: "addJob", queue, ...job }) as const))
            .commit(),
        ];
    await Promise.all(calls.map((call) => scene.ending("adding jobs", call)));
  }

  #checkTake(life: JobLife): void {
    const { text, addedAt, leaseEndMs } = life;
    const { history, revision } = this.#scene;
    if (leaseEndMs - history.timeMs(revision) <= shortTtlMs) this.#briefly.add(life);
    else this.#briefly.delete(life);
    claim(
      life.attempt === 1 || this.#ran.has(text) || this.#excused.has(life),
      () => `job ${text} has lost an attempt unrun, although its worker lives`,
    );
    if (leaseEndMs - history.timeMs(revision) <= stoppingTtlMs) this.#excused.add(life);
    for (const other of this.#model.lives) {
      if (other.wasTaken || this.#terms[Number(other.text)] !== this.#terms[Number(text)]) continue;
      const isLater = (other.addedAt - addedAt || Number(other.text) - Number(text)) > 0;
      claim(
        isLater,
        () =>
          `job ${text} of entry ${addedAt} is taken before job ${other.text} of entry ${other.addedAt}`,
      );
      if (other.addedAt === addedAt)
        this.#scene.coverage.add("a job waits behind another of its entry");
    }
  }

  #checkFailures(): void {
    for (const life of this.#model.lives) {
      if (!this.#model.isFailedAt(life, this.#scene.revision)) continue;
      claim(
        this.#ran.has(life.text) || this.#briefly.has(life),
        () => `job ${life.text} has failed unrun, although its worker lives`,
      );
    }
  }
}
