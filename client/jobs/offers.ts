/**
 * An idle worker waits with `POST QUEUE/offer`. The node takes a new job in the round of its add, and *offers* it. The worker
 * accepts with a second request under the same idempotency key (`next-request.ts`), which overlaps with that round.
 *
 * The node gives back a job that is not accepted in time. So the worker may end the wait at any moment, as it ends a read.
 *
 * The held claim after a job (`taking.ts`) uses the same path. It gets a job that comes at once, and an offer for a later one.
 */

import { abortedBy } from "../requests/limit.ts";
import type { WaitPart } from "../requests/long-wait.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonPost } from "../requests/request-parts.ts";
import { isOutage, KvError } from "../values/error.ts";
import { withKey, type HeldJob, type JobWriteCall, type JobPort } from "./job-port.ts";

/** An offer without a job costs a write. The cause may last: adds of taken ids, or a worker that is too far away to accept in time. */
const afterMissMs = 10_000;
/** A proxy or a node may not know the path. */
const afterRejectionMs = 60_000;
/** A node gives back an offered job after this time. */
const acceptMs = 250;

type OfferTerms = Pick<HeldJob, "path" | "ttlMs">;

/** The node may have taken a job with this idempotency key. */
export interface JobOffer {
  readonly key: string;
}

export const acceptingCall = ({ path, ttlMs }: OfferTerms): JobWriteCall =>
  jsonPost(`${path}/offer`, { ttl: `${ttlMs}ms` });

/** The offers for one worker. */
export class JobOffers {
  readonly #port: JobPort;
  /** Until this time of `performance.now()`, the worker waits with a read. */
  #pausedUntilMs = 0;
  /** Until this time, a held claim gets no offers. */
  #heldPausedUntilMs = 0;

  constructor(port: JobPort) {
    this.#port = port;
  }

  get isOn(): boolean {
    return performance.now() >= this.#pausedUntilMs;
  }

  get isOnForHeld(): boolean {
    return performance.now() >= this.#heldPausedUntilMs;
  }

  /** Resolves to undefined if no job is due within this part of the wait. */
  async wait(
    terms: OfferTerms & { readonly signal: AbortSignal },
    part: WaitPart,
  ): Promise<JobOffer | "due" | undefined> {
    const { signal } = terms;
    const offer = { key: this.#port.newKey() };
    const { headers, ...call } = withKey(acceptingCall(terms), offer.key);
    const over = new AbortController();
    const end = (): void => over.abort();
    signal.addEventListener("abort", end);
    if (signal.aborted) end();
    try {
      const waiting = { ...call, headers: { ...headers, "KV-Wait": `${part.holdMs}ms` }, ...part };
      // A node that has failed may have taken a job, and no longer gives it back. So a doubt ends the wait, and the worker accepts.
      const reply = await this.#port.awaitOffer({ ...waiting, onDoubt: end }, over.signal);
      const { isDue, offered, jobs } = jsonOf(reply);
      // If a proxy drops the header, the request takes a due job.
      if (Array.isArray(jobs) && jobs.length > 0) return offer;
      if (typeof isDue !== "boolean") throw notOfNode("unknown");
      if (offered === true || over.signal.aborted) return offer;
      return isDue ? "due" : undefined;
    } catch (error) {
      if (signal.aborted) throw abortedBy(signal);
      if (over.signal.aborted) return offer;
      this.#passOver(error);
      return undefined;
    } finally {
      signal.removeEventListener("abort", end);
    }
  }

  /** Follows the request that accepts an offer. */
  async accepted(accepting: Promise<{ readonly jobs: HeldJob[] }>): Promise<HeldJob | undefined> {
    try {
      const [job] = (await accepting).jobs;
      if (job === undefined) this.#pausedUntilMs = performance.now() + afterMissMs;
      return job;
    } catch (error) {
      this.#passOver(error);
      return undefined;
    }
  }

  /** Follows a held claim. An empty offer is usual there, so only an offer that may have been accepted too late causes a pause. */
  async held(
    claiming: Promise<{ readonly jobs: HeldJob[]; readonly offered: boolean }>,
  ): Promise<HeldJob | undefined> {
    const lateMs = performance.now() + acceptMs;
    try {
      const { jobs, offered } = await claiming;
      if (offered && jobs.length === 0 && performance.now() >= lateMs)
        this.#heldPausedUntilMs = performance.now() + afterMissMs;
      return jobs[0];
    } catch (error) {
      this.#passOver(error);
      return undefined;
    }
  }

  /** If a rejection concerns the worker and not the path, the read that follows gets it too. */
  #passOver(error: unknown): void {
    if (!KvError.is(error) || isOutage(error) || error.code === "aborted") throw error;
    this.#pausedUntilMs = this.#heldPausedUntilMs = performance.now() + afterRejectionMs;
  }
}
