/**
 * The requests about jobs that calls can share. Calls on one queue that are in flight together become one request
 * (`keys/call-queue.ts`):
 *
 *   add         `POST QUEUE/add`, whose jobs get one log entry and one revision
 *   finish      `POST QUEUE/next`, which also takes the next job for each free place of a worker
 *   give back   `POST QUEUE/back`, for jobs that a stopped worker has not begun
 *
 * Every batch has an idempotency key, so it counts once however often it is sent. If a proxy rejects batches, or the nodes reject a
 * batch because of one of its jobs, each call gets the request for a single job.
 */

import { CallQueue, type QueueLoad, type Sender } from "../keys/call-queue.ts";
import type { Call, Reply } from "../requests/call.ts";
import { jsonOf } from "../requests/reply.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { AddOrder, type AddTerms } from "./add-order.ts";
import {
  addCall,
  addedJobIn,
  addedJobsIn,
  exchangedJobsMax,
  jobsBody,
  jobsPerRequestMax,
  oneEach,
  restShareMax,
  type AddedJob,
} from "./batch-forms.ts";
import type { HeldJob, JobPort, JobWriteCall } from "./job-port.ts";
import { gaveBack, hasAged } from "./handover.ts";
import { requestNext } from "./next-request.ts";

/** A job with more UTF-16 code units of JSON is *large*. It counts as several jobs, so that a batch fits into a log entry. */
const jobUnitsMax = 16 << 10;
/** Up to this size, a large job shares a request if it has to wait for earlier jobs. Independent large jobs are faster alone. */
const burstJobUnitsMax = 128 << 10;

const fewJobsMax = 16;
const manyJobsMin = 30;

export interface JobBatchPort extends JobPort {
  /** The maximum time of a call. */
  readonly timeoutMs: number;
  /** Whether calls can share a request at this moment. */
  readonly sharesRequests: () => boolean;
  /** Does what `write` does, for a batch. */
  readonly batch: (call: JobWriteCall & Pick<Call, "isUncut" | "signal">) => Promise<Reply>;
  /** Does what `add` does, for a batch. */
  readonly addBatch: JobPort["write"];
}

/** The place of a worker in which a job is done. */
export interface JobPlace {
  /** Whether the worker wants another job for this place now. */
  readonly isFree: () => boolean;
  /** The job that was taken for this place, when its last job was finished. */
  next: HeldJob | undefined;
}

interface Finishing {
  readonly token: string;
  readonly place: JobPlace | undefined;
}

/** The queue of a job, and the time of its lease. */
type JobTerms = Pick<HeldJob, "path" | "ttlMs">;

type JobSender<T, R> = Omit<Sender<T, R>, "isWrite" | "timeoutMs" | "restShareMax">;

/** A queue of calls for each name. It exists as long as it has calls, because a program may use any number of names. */
class NamedCalls<T, R> {
  readonly #timeoutMs: number;
  readonly #queues = new Map<string, { readonly queue: CallQueue<T, R>; calls: number }>();

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  async call(name: string, item: T, senderOf: () => JobSender<T, R>, terms?: AddTerms): Promise<R> {
    const known = this.#queues.get(name) ?? {
      queue: new CallQueue({
        ...senderOf(),
        isWrite: true,
        restShareMax,
        timeoutMs: this.#timeoutMs,
      }),
      calls: 0,
    };
    this.#queues.set(name, known);
    known.calls++;
    try {
      return await known.queue.call(item, terms?.signal, terms?.strand);
    } finally {
      if (--known.calls === 0) this.#queues.delete(name);
    }
  }
}

export class JobBatches {
  readonly #port: JobBatchPort;
  /** Each call has the JSON of its job. */
  readonly #adds: NamedCalls<string, AddedJob>;
  /** The result is false if the job is not finished yet. */
  readonly #finishes: NamedCalls<Finishing, boolean>;
  readonly #returns: NamedCalls<HeldJob, boolean>;
  readonly #addOrder = new AddOrder();

  constructor(port: JobBatchPort) {
    this.#port = port;
    this.#adds = new NamedCalls(port.timeoutMs);
    this.#finishes = new NamedCalls(port.timeoutMs);
    this.#returns = new NamedCalls(port.timeoutMs);
  }

  /** Whether batches are sent at this moment. */
  get isOn(): boolean {
    return !this.#port.support.isRefused && this.#port.sharesRequests();
  }

  /** `job` is the JSON of the job, and `path` that of its queue. */
  add(path: string, job: string, signal?: AbortSignal): Promise<AddedJob> {
    const unitsMax = this.#addOrder.hasBurst(path) ? burstJobUnitsMax : jobUnitsMax;
    const isShared = job.length <= unitsMax && this.isOn;
    return this.#addOrder.add(path, { isShared, signal }, (terms) =>
      isShared ? this.#addWithOthers(path, job, terms) : this.#addOne(path, job, signal),
    );
  }

  #addWithOthers(path: string, job: string, terms: AddTerms): Promise<AddedJob> {
    const senderOf = (): JobSender<string, AddedJob> => ({
      newRequest: () => roomOf(placesOf, jobsPerRequestMax),
      together: (jobs) => this.#unlessRejected(this.#addAll(path, jobs)),
      alone: (each, signal) => this.#addOne(path, each, signal),
    });
    return this.#adds.call(path, job, senderOf, terms);
  }

  async #addOne(path: string, body: string, signal?: AbortSignal): Promise<AddedJob> {
    return addedJobIn(await this.#port.add(addCall(path, body), signal));
  }

  async #addAll(path: string, jobs: readonly string[]): Promise<AddedJob[]> {
    return addedJobsIn(await this.#port.addBatch(addCall(`${path}/add`, jobsBody(jobs))), jobs);
  }

  /** Rejects with `conflict` if the job is lost. A free `place` gets its next job even then. */
  async finish({ path, ttlMs }: JobTerms, token: string, place?: JobPlace): Promise<void> {
    const together = (calls: readonly Finishing[]) =>
      this.#unlessRejected(this.#finishAll({ path, ttlMs }, calls));
    const senderOf = (): JobSender<Finishing, boolean> => ({
      newRequest: () => roomOf((call) => (call.place === undefined ? 1 : 2), exchangedJobsMax),
      isWorthMore,
      together,
      alone: async (call) => {
        const isWorthIt = call.place?.isFree() === true && this.isOn;
        const results = isWorthIt ? await together([call]) : null;
        return results?.[0] ?? this.#finishAlone(path, call.token);
      },
    });
    const isFinished =
      this.isOn && (await this.#finishes.call(`${ttlMs} ${path}`, { token, place }, senderOf));
    // For a job that is lost, this request gets the error of the node.
    if (!isFinished) await this.#finishAlone(path, token);
  }

  async #finishAlone(path: string, token: string): Promise<true> {
    await this.#port.write({ method: "DELETE", path: `${path}/${token}` });
    return true;
  }

  async #finishAll(terms: JobTerms, calls: readonly Finishing[]): Promise<boolean[]> {
    const places = calls.flatMap(({ place }) => (place?.isFree() === true ? [place] : []));
    const finish = calls.map(({ token }) => token);
    const { finished, jobs } = await this.#exchange(terms, {
      finish,
      take: places.length,
      signal: this.#port.closing,
    });
    for (const [at, place] of places.entries()) place.next = jobs[at];
    return finished;
  }

  /**
   * Takes at most `count` jobs, and does not wait. Resolves to none after an error, because the request for a single job
   * that follows reports it. `signal` prevents further tries, but does not cut one off.
   */
  async take(terms: JobTerms, count: number, signal: AbortSignal): Promise<HeldJob[]> {
    const taking = this.#unlessRejected(this.#exchange(terms, { finish: [], take: count, signal }));
    return (await taking.catch(() => null))?.jobs ?? [];
  }

  async #exchange(
    { path, ttlMs }: JobTerms,
    { finish, take, signal }: { finish: readonly string[]; take: number; signal: AbortSignal },
  ): Promise<{ readonly finished: boolean[]; readonly jobs: HeldJob[] }> {
    const port = this.#port;
    const { finished, jobs } = await requestNext(port, {
      path,
      ttlMs,
      finish,
      take,
      signal,
      send: (call, until) =>
        port.batch(take === 0 ? call : { ...call, isUncut: true, signal: until }),
      // A call of `finish` keeps its time limit.
      endMs: finish.length === 0 ? Infinity : 0,
    });
    return { finished: oneEach(finished, finish).map((each) => each === true), jobs };
  }

  /** Gives back a job that no program has seen. Resolves to false if this client may still have the job. */
  giveBack(job: HeldJob): Promise<boolean> {
    const mayHaveFailed = job.attemptsLeft === 0 && hasAged(job);
    if (!this.isOn || job.isSuspect === true || mayHaveFailed) return gaveBack(this.#port, job);
    return this.#returns
      .call(job.path, job, () => ({
        newRequest: () => roomOf(() => 1, exchangedJobsMax),
        together: (jobs) => this.#unlessRejected(this.#giveAllBack(job.path, jobs)),
        alone: (each) => gaveBack(this.#port, each),
      }))
      .catch(() => false);
  }

  async #giveAllBack(path: string, jobs: readonly HeldJob[]): Promise<boolean[]> {
    const call = jsonPost(`${path}/back`, { tokens: jobs.map(({ token }) => token) });
    const { givenBack } = jsonOf(await this.#port.batch({ ...call, isUncut: true }));
    // The client does not have a job that is lost either.
    return oneEach(givenBack, jobs).map(() => true);
  }

  /** Resolves to null if the nodes have rejected the batch, and some of its calls may succeed alone. */
  async #unlessRejected<T>(batch: Promise<T>): Promise<T | null> {
    try {
      return await batch;
    } catch (error) {
      if (this.#port.support.isForSome(error)) return null;
      throw error;
    }
  }
}

/** A code unit has at most three bytes. */
const placesOf = ({ length }: string): number =>
  length <= jobUnitsMax ? 1 : Math.ceil((3 * length) / jobUnitsMax);

/** Begins a request, in which each call counts as `jobsOf` jobs. The function that it returns tells whether a call fits. */
function roomOf<T>(jobsOf: (call: T) => number, jobsMax: number): (call: T) => boolean {
  let count = 0;
  return (call) => (count += jobsOf(call)) <= jobsMax;
}

/**
 * Small requests never merge while each has a connection of its own, and the nodes pay for each one. So a busy worker sends a third
 * request only if it is large. A worker with few jobs waits for the network, and not for the nodes.
 */
const isWorthMore = ({ requests, sent, waiting }: QueueLoad): boolean =>
  requests < 2 || sent + waiting <= fewJobsMax || waiting >= manyJobsMin;
