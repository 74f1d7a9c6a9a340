/**
 * Lets the workers of `node.kv` keep up with `skipTime`. They have *settled* if they have no job, and could take none.
 *
 * A handler may hang, and a queue may never be empty. Both waits have a limit in real time, after which the skip continues.
 */

import type { Client } from "../../client/client.ts";
import { escaped } from "../../client/requests/request-parts.ts";
import type { LocalWorker, LocalWorkers } from "../../client/requests/local-workers.ts";
import { jsonOf } from "../../client/requests/reply.ts";
import { delay } from "../../server/base/delay.ts";
import { keepingAlive, realTime } from "../process/real-time.ts";

/** A busy worker that begins no job for this time counts as settled. */
const stallMsMax = 3_000;
/** One skip waits at most this long for all workers. */
const skipMsMax = 10_000;
const pollMs = 2;

interface SettlingOptions {
  readonly kv: Client;
  readonly workers: LocalWorkers;
  /** Resolves when no write is pending. */
  readonly calm: () => Promise<void>;
  readonly warn: (message: string) => void;
}

/** The last observed state of a busy worker. It is kept across skips, so that a handler that hangs costs only one wait. */
interface Sighting {
  readonly state: string;
  readonly sinceMs: number;
  isStalled: boolean;
}

const sightings = new WeakMap<LocalWorker, Sighting>();

/** The waits of one skip. */
export class WorkerSettling {
  readonly #options: SettlingOptions;
  readonly #endMs = realTime.monotonicMs() + skipMsMax;
  #hasTimedOut = false;

  constructor(options: SettlingOptions) {
    this.#options = options;
  }

  /** Resolves when the workers have settled, to the time until their next job is due. Infinity if the skip need not stop. */
  async settle(): Promise<number> {
    const { workers, calm, warn } = this.#options;
    while (!workers.isEmpty && !this.#hasTimedOut) {
      await calm();
      const all = workers.all;
      const looks = await Promise.all(all.map((worker) => this.#look(worker)));
      // A take may have been in flight during the looks.
      await calm();
      const isSettled = workers.all.every((worker) => {
        const look = looks[all.indexOf(worker)];
        return look?.isBusy === false && look.activity === activityOf(worker);
      });
      if (isSettled) return Math.min(...looks.map(({ nextMs }) => nextMs));
      this.#hasTimedOut = realTime.monotonicMs() >= this.#endMs;
      if (this.#hasTimedOut)
        warn(`skipTime jumps to its end, because workers are still busy after ${skipMsMax} ms`);
      else await keepingAlive(delay(realTime, pollMs));
    }
    return Infinity;
  }

  async #look(worker: LocalWorker) {
    const activity = activityOf(worker);
    const hasJob = worker.activity.running > 0;
    // A worker may wait for a keyspace that does not exist yet.
    const { isDue, nextMs } = await this.#queueOf(worker).catch(() => noJobs);
    if (!hasJob && !isDue) sightings.delete(worker);
    const isBusy = (hasJob || isDue) && !this.#isStalled(worker, `${activity} ${isDue}`);
    return { activity, isBusy, nextMs };
  }

  async #queueOf({ activity: { keyspace, queue } }: LocalWorker): Promise<typeof noJobs> {
    const kv = this.#options.kv.keyspace(keyspace);
    const jobs = kv.jobs(queue);
    const { due, delayed, paused, limit } = await jobs.status();
    if (paused) return noJobs;
    let nextMs = due > 0 && limit !== null ? limit.perMs : Infinity;
    if (delayed > 0) {
      for await (const { dueInMs = Infinity } of jobs.list("delayed"))
        nextMs = Math.min(nextMs, dueInMs);
    }
    // This read comes last, because a job may become due between the reads.
    const path = `/v1/jobs/${escaped(queue, "name")}/due`;
    return { isDue: jsonOf(await kv.request({ method: "GET", path }))["isDue"] === true, nextMs };
  }

  #isStalled(worker: LocalWorker, state: string): boolean {
    const nowMs = realTime.monotonicMs();
    let seen = sightings.get(worker);
    if (seen?.state !== state) seen = { state, sinceMs: nowMs, isStalled: false };
    sightings.set(worker, seen);
    if (!seen.isStalled && nowMs - seen.sinceMs >= stallMsMax) {
      seen.isStalled = true;
      const queue = JSON.stringify(worker.activity.queue);
      this.#options.warn(
        `skipTime no longer waits for the worker of ${queue}, because it has ended no job for ${stallMsMax} ms`,
      );
    }
    return seen.isStalled;
  }
}

const noJobs = { isDue: false, nextMs: Infinity };

const activityOf = ({ activity: { begun, running } }: LocalWorker): string => `${begun} ${running}`;
