/**
 * Jobs: one program adds them, and another one does them.
 *
 *   const mails = kv.jobs("mail");
 *   await mails.add("to Ada", { delay: "5m" });
 *   await mails.work(async (job) => send(job.text()));
 *
 * Every job is done at least once. Its taker has a lease, which the client renews. If the taker dies or throws, the job
 * goes to another one, after the pauses in `retry`. After the last one, the job has failed: its value goes to
 * `keysIfFailed`, or the job to the queue `NAME/failed`.
 *
 *   job.ts           a job that was taken, and its lease
 *   taking.ts        waits for one job, and takes it
 *   worker.ts        `work`: keeps its places busy
 *   job-batches.ts   calls that share a request
 */

import { checkOptions } from "../requests/option-names.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { escaped } from "../requests/request-parts.ts";
import type { Value } from "../values/bytes.ts";
import { badArgument, KvError } from "../values/error.ts";
import { millisecondsOf, pauseMsOf, type Duration } from "../values/time.ts";
import type { JobBatches } from "./job-batches.ts";
import { Job, type JobPort } from "./job.ts";
import { newJobJson, type AddOptions } from "../requests/new-job.ts";
import { takeJob } from "./taking.ts";
import { JobWorker } from "./worker.ts";

export interface TakeOptions {
  /** If the client dies, another one gets the job after this time. Default: 30 s. */
  readonly ttl?: Duration;
  /** How long to wait for a job. Default: not at all. */
  readonly wait?: Duration;
  /** Ends the wait. If a node is handing over a job at that moment, the client first gives the job back. */
  readonly signal?: AbortSignal;
}

export interface WorkOptions extends Pick<TakeOptions, "ttl" | "signal"> {
  /** The number of jobs that are done at the same time. Default: 1. */
  readonly concurrency?: number;
  /** Is called with each error of the handler. Default: `console.error`. */
  readonly onError?: (error: unknown, job: Job) => void;
  /** Is called if a job cannot be finished or given back, so that it may run again. Default: a message to `warn` of the client, and a call of `onError`. */
  readonly onLost?: (error: unknown, job: Job) => void;
}

const ttlMsDefault = 30_000;

const reasonOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);

export class Jobs {
  readonly name: string;
  readonly #port: JobPort;
  readonly #batches: JobBatches;
  readonly #path: string;
  /** The code of the error that `work` has last warned of. Null after a success. */
  #warned: string | null = null;

  constructor(port: JobPort, batches: JobBatches, name: string) {
    this.name = name;
    this.#port = port;
    this.#batches = batches;
    if (name === "." || name === "..") {
      // URL parsers remove these names from a path, even if they are escaped.
      throw badArgument("`.` and `..` are not names of queues; use another name", "name");
    }
    this.#path = `/v1/jobs/${escaped(name, "name")}`;
  }

  /** Resolves when the job is on the disks of a majority of the nodes. `cancel` deletes it if no client has taken it. */
  async add(
    value: Value,
    options: AddOptions = {},
  ): Promise<{ readonly revision: number; readonly cancel: () => Promise<void> }> {
    options = checkOptions("jobs.add", options, this.#port.warn);
    const { token, revision } = await this.#add(newJobJson(value, options));
    const cancel = async (): Promise<void> => {
      await this.#port.write({ method: "DELETE", path: `${this.#path}/${token}` });
    };
    return { revision, cancel };
  }

  async #add(job: {
    readonly retry: readonly (string | 0)[] | undefined;
  }): ReturnType<JobBatches["add"]> {
    const body = JSON.stringify(job);
    try {
      return await this.#batches.add(this.#path, body);
    } catch (error) {
      const isRefused = KvError.is(error, "bad_request") && error.field === "retry";
      if (!isRefused || error.outcome === "unknown" || job.retry?.includes(0) !== true) throw error;
      // Nodes of older versions refuse a pause of zero.
      const retry = job.retry.map((each) => each || "1ms");
      return this.#add({ ...(JSON.parse(body) as object), retry });
    }
  }

  /** Takes the job that is due first. Resolves to undefined if no job is due in time. */
  async take(options: TakeOptions = {}): Promise<Job | undefined> {
    options = checkOptions("jobs.take", options, this.#port.warn);
    const { ttl = ttlMsDefault, wait = 0, signal } = options;
    const { closing } = this.#port;
    const held = await takeJob(this.#port, {
      path: this.#path,
      ttlMs: millisecondsOf(ttl, "ttl", "not_applied"),
      waitMs: pauseMsOf(wait, "wait", "not_applied"),
      signal: signal === undefined ? closing : AbortSignal.any([closing, signal]),
    });
    if (held === undefined) return undefined;
    return new Job(this.#port, held, (token) => this.#batches.finish(held, token));
  }

  /**
   * Takes jobs and passes them to `handler`, until `signal` aborts or the client is closed. A job is finished when the
   * handler returns, and given back if it throws, unless the handler has done one of both itself. Resolves when the last
   * handler has returned. Every job that was taken was then passed to `handler`, or given back without using up a try.
   * Rejects with an error of `onError` or `onLost`, or with one that another request would get too, such as `forbidden`.
   */
  async work(handler: (job: Job) => unknown, options: WorkOptions = {}): Promise<void> {
    options = checkOptions("jobs.work", options, this.#port.warn);
    const { concurrency = 1, ttl = ttlMsDefault, signal } = options;
    if (!Number.isSafeInteger(concurrency) || concurrency < 1) {
      throw badArgument("`concurrency` is a whole number from 1 on", "concurrency");
    }
    if (typeof handler !== "function") {
      throw badArgument("`handler` is not a function; use one that does a job", "handler");
    }
    const { onError = (error: unknown) => console.error(error) } = options;
    const { onLost = (error, job) => this.#reportLost(error, job, options) } = options;
    const ttlMs = millisecondsOf(ttl, "ttl", "not_applied");
    const worker = new JobWorker({
      port: this.#port,
      batches: this.#batches,
      queue: this.name,
      path: this.#path,
      ttlMs,
      concurrency,
      signal,
      handler,
      onError,
      onLost,
      onTaken: () => (this.#warned = null),
      onTakeError: (error) => this.#warnOnce(error),
    });
    await (this.#port.workers?.run(worker) ?? worker.run());
  }

  #warnOnce(error: unknown): void {
    const code = KvError.is(error) ? error.code : "";
    if (code === this.#warned) return;
    this.#warned = code;
    this.#port.warn(
      `kv: the worker of ${this.name} cannot take jobs, and tries again: ${reasonOf(error)}`,
    );
  }

  async #reportLost(error: unknown, job: Job, { onError }: WorkOptions): Promise<void> {
    this.#port.warn(`kv: in the worker of ${this.name}, ${reasonOf(error)}`);
    try {
      const result: unknown = onError?.(error, job);
      await result;
    } catch {
      // A program may rethrow the errors of its handler there, and a lost job must not end its worker.
    }
  }

  /** The number of jobs that can be taken now, and of those that are taken or wait for their time. */
  async count(): Promise<{ readonly due: number; readonly later: number }> {
    const { due, later } = jsonOf(await this.#port.read(this.#path));
    if (typeof due !== "number" || typeof later !== "number") throw notOfNode();
    return { due, later };
  }
}
