/**
 * Workers that are stopped at any step and started again, while another client adds jobs.
 *
 * - No job is lost: a handler finishes it, or it has failed after its last try.
 * - Every try reaches a handler. Only a fault can use up a try, by losing the answer to a `take`.
 * - A worker runs no more handlers than it has places, whether it takes single jobs or batches.
 * - An idle worker gets a new job in time, and `work` never rejects.
 */

import type { Job, Jobs } from "../../../../client/client.ts";
import { bytesOf, textOf } from "../../../../client/values/bytes.ts";
import type { CommittedChanges } from "../../../../lab/state/changes.ts";
import { claim } from "../../../../lab/world/trace.ts";
import { duePrefix } from "../../../../server/domains/jobs/state/job-rows.ts";
import { jobStateIn } from "../../../../server/domains/jobs/state/job-state.ts";
import type { Program, ClientScene } from "../scene.ts";

const queue = "jobs";
const ttlMs = 1_000;

interface AddedJob {
  readonly tries: number;
  /** The cluster that has acknowledged the job. */
  history: CommittedChanges | null;
  isRefused: boolean;
  /** Calls of a handler. */
  runs: number;
  isDone: boolean;
}

export const jobWorkers: Program = (scene) => new Workers(scene).run();

class Workers {
  readonly #scene: ClientScene;
  /** By their text. */
  readonly #jobs = new Map<string, AddedJob>();
  /** The workers that have not been told to stop, with the number of their running handlers. */
  readonly #working = new Set<{ handlers: number }>();
  #runs = 0;
  #isAdding = true;

  constructor(scene: ClientScene) {
    this.#scene = scene;
  }

  async run(): Promise<void> {
    const scene = this.#scene;
    scene.demand(() => this.#owed());
    const jobs = scene.connect({ sharedRevisions: scene.chance(0.5) }).jobs(queue);
    const adding = scene.repeat(6_000, () => {
      const count = scene.random.pick([1, 1, 3, 12]);
      return Promise.all(Array.from({ length: count }, () => this.#add(jobs)));
    });
    const workers = Array.from({ length: scene.random.pick([1, 2, 2]) }, () => this.#keepWorking());
    await Promise.all([adding.then(() => (this.#isAdding = false)), ...workers]);
    const failed = this.#rows(`${queue}/failed/job/`).map(({ value }) => textOf(value));
    for (const [text, job] of this.#jobs) {
      if (job.history !== scene.history || job.isDone) continue;
      claim(failed.includes(text), () => `${text} is lost`);
      this.#checkTries(text, job, job.tries);
    }
  }

  async #add(jobs: Jobs): Promise<void> {
    const scene = this.#scene;
    const text = `job ${this.#jobs.size + 1}`;
    const [value, retry] = [bytesOf(text), scene.random.pick([[], [50], [50, 50, 50]])];
    const tries = retry.length + 1;
    const job: AddedJob = { tries, history: null, isRefused: false, runs: 0, isDone: false };
    this.#jobs.set(text, job);
    const adding = jobs.add(value, { retry });
    value.fill("!".charCodeAt(0));
    retry.push(3_600_000);
    const added = await scene.ending(`adding ${text}`, adding);
    if ("value" in added) job.history = added.history;
    else job.isRefused = added.error.outcome === "not_applied";
  }

  async #keepWorking(): Promise<void> {
    const scene = this.#scene;
    while (!this.#isDrained) {
      const kv = scene.connect();
      while (!this.#isDrained && scene.chance(0.8)) await this.#work(kv.jobs(queue));
      await this.#work(kv.jobs(queue), () => kv[Symbol.dispose]());
    }
  }

  /** With `close`, the worker is stopped by closing its client, and not by its signal. */
  async #work(jobs: Jobs, close?: () => void): Promise<void> {
    const scene = this.#scene;
    const stop = new AbortController();
    const worker = { handlers: 0 };
    this.#working.add(worker);
    stop.signal.addEventListener("abort", () => this.#working.delete(worker));
    if (close) stop.signal.addEventListener("abort", close);
    void scene.until(() => stop.signal.aborted || this.#isDrained).then(() => stop.abort());
    if (scene.chance(0.3)) scene.atAnyStep(() => stop.abort());
    const stopShare = scene.random.pick([0, 0.3, 0.3]);
    const handler = async (job: Job): Promise<void> => {
      if (scene.chance(stopShare)) scene.atAnyStep(() => stop.abort());
      worker.handlers++;
      claim(worker.handlers <= concurrency, () => "a worker has more jobs than places");
      await this.#handle(job).finally(() => worker.handlers--);
    };
    const onError = (error: unknown): void => {
      if (error instanceof Error && error.name === "SimFailure") throw error;
    };
    const concurrency = scene.random.pick([1, 2, 8]);
    scene.note("a worker starts");
    await jobs.work(handler, {
      concurrency,
      ttl: ttlMs,
      onError,
      onLost: onError,
      ...(close ? {} : { signal: stop.signal }),
    });
    scene.note("a worker has stopped");
    claim(stop.signal.aborted, () => "a worker ends by itself");
    claim(worker.handlers === 0, () => "a worker ends before its handlers");
  }

  async #handle(taken: Job): Promise<void> {
    const scene = this.#scene;
    const text = taken.text();
    const job = this.#jobs.get(text);
    scene.note(`${text} is handled, attempt ${taken.attempt}`);
    claim(job !== undefined, () => `a job has the value "${text}", which no call had`);
    claim(!job.isRefused, () => `${text} exists after not_applied`);
    job.runs++;
    this.#runs++;
    this.#checkTries(text, job, taken.attempt);
    await scene.rest(scene.chance(0.05) ? 3 * ttlMs : 10);
    if (scene.chance(0.15)) throw new Error("the handler fails");
    job.isDone = true;
    scene.coverage.add("a job is done");
  }

  #checkTries(text: string, { runs }: AddedJob, tries: number): void {
    if (this.#scene.faults.hasStruck(0)) return;
    claim(
      runs === tries,
      () => `without a fault, ${text} has used ${tries} tries for ${runs} runs`,
    );
  }

  #owed(): string | null {
    if (![...this.#working].some(({ handlers }) => handlers === 0)) return null;
    const rows = this.#rows(duePrefix(queue));
    const fresh = rows.filter(({ value }) => jobStateIn(value).attempt === 0).map(({ key }) => key);
    const [first] = fresh.sort();
    return first === undefined
      ? null
      : `an idle worker does not take ${first} after run ${this.#runs}`;
  }

  get #isDrained(): boolean {
    return !this.#isAdding && this.#rows(duePrefix(queue)).length === 0;
  }

  #rows(prefix: string) {
    const { jobHistory, revision } = this.#scene;
    return jobHistory.rowsAt(revision, (key) => key.startsWith(prefix));
  }
}
