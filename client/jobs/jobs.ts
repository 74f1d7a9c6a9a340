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
 */

import { jsonOfValue } from "../locks/lock.ts";
import type { Reply } from "../requests/call.ts";
import { checkOptions } from "../requests/option-names.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { outageMsMax } from "../requests/long-wait.ts";
import { escaped, jsonHeaders } from "../requests/request-parts.ts";
import type { Value } from "../values/bytes.ts";
import { badArgument, errorWith, isOutage, KvError } from "../values/error.ts";
import { millisecondsOf, pause, pauseMsOf, type Duration } from "../values/time.ts";
import { Job, pauseJson, type JobPort } from "./job.ts";
import { takeJob } from "./taking.ts";

export interface AddOptions {
  /** The job can be taken after this time, which is at most 3650d. If it is 0 or negative, at once. */
  readonly delay?: Duration;
  /** The pauses between the tries. Default: 100 ms, 1 s, 5 s, 30 s and 1 min, so there are six tries. */
  readonly retry?: readonly Duration[];
  /** Keys that get the value if the job fails. They begin with the name of the queue and a slash. */
  readonly keysIfFailed?: readonly string[];
  readonly contentType?: string;
}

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
  /** Is called with each error of the handler, and if a job cannot be finished or given back. Default: `console.error`. */
  readonly onError?: (error: unknown, job: Job) => void;
}

const ttlMsDefault = 30_000;
/** Requests for a job that `work` has under way at the same time. */
const takersMax = 4;
/** The pause after a request that has failed. */
const againMs = 1_000;
/** Errors that another try would get too, unless they come from a proxy without a node behind it. */
const lasting = [
  ...(["bad_request", "unauthorized", "forbidden", "not_found", "protocol"] as const),
  ...(["method_not_allowed", "not_implemented", "too_large", "key_too_long"] as const),
];

export class Jobs {
  readonly name: string;
  readonly #port: JobPort;
  readonly #path: string;
  /** The code of the error that `work` has last warned of. Null after a success. */
  #warned: string | null = null;

  constructor(port: JobPort, name: string) {
    this.name = name;
    this.#port = port;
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
    checkOptions("jobs.add", options, this.#port.warn);
    const { delay, retry, keysIfFailed, contentType } = options;
    if (!Array.isArray(retry ?? [])) {
      const detail = '`retry` is a list of pauses, such as ["1s", "1m"], or [] for a single try';
      throw badArgument(detail, "retry", { outcome: "not_applied" });
    }
    const reply = await this.#add({
      ...jsonOfValue(value),
      ...{ contentType, keysIfFailed },
      ...(delay === undefined ? {} : { delay: pauseJson(delay, "delay") }),
      retry: retry?.map((each: Duration) => pauseJson(each, "retry")),
    });
    const { token, revision } = jsonOf(reply);
    if (typeof token !== "string" || typeof revision !== "number") throw notOfNode("unknown");
    const cancel = async (): Promise<void> => {
      await this.#port.write({ method: "DELETE", path: `${this.#path}/${token}` });
    };
    return { revision, cancel };
  }

  async #add(job: { readonly retry: readonly (string | 0)[] | undefined }): Promise<Reply> {
    const body = JSON.stringify(job);
    try {
      return await this.#port.add({ method: "POST", path: this.#path, headers: jsonHeaders, body });
    } catch (error) {
      const isRefused = KvError.is(error, "bad_request") && error.field === "retry";
      if (!isRefused || job.retry?.includes(0) !== true) throw error;
      // Nodes of older versions refuse a pause of zero.
      const retry = job.retry.map((each) => each || "1ms");
      return this.#add({ ...(JSON.parse(body) as object), retry });
    }
  }

  /** Takes the job that is due first. Resolves to undefined if no job is due in time. */
  async take(options: TakeOptions = {}): Promise<Job | undefined> {
    checkOptions("jobs.take", options, this.#port.warn);
    const { ttl = ttlMsDefault, wait = 0, signal } = options;
    const { closing } = this.#port;
    const held = await takeJob(this.#port, {
      path: this.#path,
      ttlMs: millisecondsOf(ttl, "ttl", "not_applied"),
      waitMs: pauseMsOf(wait, "wait", "not_applied"),
      signal: signal === undefined ? closing : AbortSignal.any([closing, signal]),
    });
    return held === undefined ? undefined : new Job(this.#port, held);
  }

  /**
   * Takes jobs and passes them to `handler`, until `signal` aborts or the client is closed. A job is finished when the
   * handler returns, and given back if it throws, unless the handler has done one of both itself. Resolves when the last
   * handler has returned. Every job that was taken was then passed to `handler`, or given back without using up a try.
   * Rejects with an error of `onError`, or with one that another request would get too, such as `forbidden`.
   */
  async work(handler: (job: Job) => unknown, options: WorkOptions = {}): Promise<void> {
    checkOptions("jobs.work", options, this.#port.warn);
    const { concurrency = 1, ttl = ttlMsDefault, signal } = options;
    if (!Number.isSafeInteger(concurrency) || concurrency < 1) {
      throw badArgument("`concurrency` is a whole number from 1 on", "concurrency");
    }
    if (typeof handler !== "function") {
      throw badArgument("`handler` is not a function; use one that does a job", "handler");
    }
    const { onError = (error: unknown) => console.error(error) } = options;
    const over = new AbortController();
    const ends = [this.#port.closing, over.signal, ...(signal === undefined ? [] : [signal])];
    const until = AbortSignal.any(ends);
    const running = new Set<Promise<void>>();
    let taking = 0;
    const taker = async (): Promise<void> => {
      while (!until.aborted) {
        if (running.size + taking >= concurrency) {
          await Promise.race(running);
          continue;
        }
        taking++;
        const job = await this.#next(ttl, until).finally(() => taking--);
        if (job === undefined) continue;
        const doing = doJob(handler, job, onError)
          // No taker may be waiting for this job to end.
          .catch((error: unknown) => over.abort(error))
          .finally(() => running.delete(doing));
        running.add(doing);
      }
    };
    const takers = Array.from({ length: Math.min(concurrency, takersMax) }, taker);
    try {
      await Promise.all(takers);
      await Promise.all(running);
      over.signal.throwIfAborted();
    } finally {
      over.abort();
      await Promise.allSettled([...takers, ...running]);
    }
  }

  /** Waits for a job. Rejects only with errors that another try would get too. */
  async #next(ttl: Duration, signal: AbortSignal): Promise<Job | undefined> {
    try {
      const job = await this.take({ ttl, wait: outageMsMax, signal });
      this.#warned = null;
      return job;
    } catch (error) {
      if (KvError.is(error, ...lasting) && !isOutage(error)) throw error;
      if (!signal.aborted) this.#warnOnce(error);
      await pause(againMs, signal);
      return undefined;
    }
  }

  #warnOnce(error: unknown): void {
    const code = KvError.is(error) ? error.code : "";
    if (code === this.#warned) return;
    this.#warned = code;
    const reason = error instanceof Error ? error.message : String(error);
    this.#port.warn(`kv: the worker of ${this.name} cannot take jobs, and tries again: ${reason}`);
  }

  /** The number of jobs that can be taken now, and of those that are taken or wait for their time. */
  async count(): Promise<{ readonly due: number; readonly later: number }> {
    const { due, later } = jsonOf(await this.#port.read(this.#path));
    if (typeof due !== "number" || typeof later !== "number") throw notOfNode();
    return { due, later };
  }
}

async function doJob(
  handler: (job: Job) => unknown,
  job: Job,
  onError: (error: unknown, job: Job) => void,
): Promise<void> {
  let hasFailed = false;
  try {
    await handler(job);
  } catch (error) {
    hasFailed = true;
    onError(error, job);
  } finally {
    if (!job.isOver) {
      const ending = hasFailed ? job.giveBack() : job.finish();
      await ending.catch((error: unknown) => onError(notEnded(error, job, hasFailed), job));
    }
  }
}

/** The error for a job that could not be finished or given back. */
function notEnded(error: unknown, { signal }: Job, hasFailed: boolean): unknown {
  if (!KvError.is(error)) return error;
  const { message } = KvError.is(signal.reason) ? signal.reason : error;
  const what = hasFailed ? "given back" : "finished, and may be done again";
  return errorWith(error, { message: `the job could not be ${what}: ${message}` });
}
