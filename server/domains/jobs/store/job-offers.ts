/**
 * Gives an idle worker a new job in one round. That worker may be frozen or gone, so it gets the job only if it asks again:
 *
 *   1. The worker waits in the line of its queue (`search-line.ts`), with an idempotency key.
 *   2. When this node proposes an add, it proposes a take with that key right behind it, and responds with an *offer*.
 *   3. While both entries are replicated, the worker *accepts* with the same key. That request gets the result of the take.
 *   4. If no such request comes within `acceptMs`, the node gives the job back. No worker has seen the token, so no attempt is used.
 *
 * A worker that has just had a job sends a *held claim* in step 1. If a job comes within `promptMs`, that request has shown that
 * the worker runs, and gets the job itself. A later job is offered, whatever its kind.
 *
 * A request may also accept on another node, or too late. It gets the stored result of the key, and then competes with step 4:
 * both write a *verdict* under one idempotency key, so only the first counts. So no job is given back while a worker has it.
 *
 * Only the node whose take was executed may respond without a verdict, or give the job back. If that node fails during
 * these steps, the worker accepts on another node. If the worker is gone too, the job returns after its lease.
 * That attempt counts, because the log is the same as if the worker had accepted and begun. To tell the two apart, the handler would
 * have to wait until the acceptance is replicated, which is the second round.
 */

import { scopedTo } from "../../../api/access/key-scope.ts";
import type { ReplicaAccess } from "../../../api/access/replica-access.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { httpStatusOf, notApplied, type Result } from "../../../store/failure.ts";
import type { TransactionAnswer } from "../../../store/store.ts";
import type { JobOperation } from "../state/job-operations.ts";
import { partsOfToken } from "../state/job-rows.ts";
import type { AskedJobs, Exchanged, JobExchange } from "./job-exchange.ts";
import type { JobWrite, TakenJob } from "./job-port.ts";
import type { JobSearch } from "./job-search.ts";
import { clocksOf, recentClocks, type JobSurroundings } from "./job-surroundings.ts";
import { waitingTakesOn } from "./waiting-takes.ts";

/** A worker that does not accept delays the job by this time. */
export const acceptMs = 250;
/** A shorter lease could end before the job is given back. */
const leaseMsMin = 4 * acceptMs;
/** About the time of a round. A worker may freeze during any take for that long. */
const promptMs = 10;
const returnTriesMax = 20;

const never = new AbortController().signal;
const verdictFingerprint = new Uint8Array(32);
const clockOf = ({ clock }: ReplicaAccess) => clock;

type OfferTerms = Pick<AskedJobs, "queue" | "leaseMs" | "gone">;

/** `waited` says that the queue had no job to take at first. */
export type HoldEnd = Result<{ readonly isDue: boolean; readonly waited: boolean | undefined }>;

type Accepted = Result<{ jobs: TakenJob[]; failed?: string[] | undefined; ageMs?: number }>;

interface Offer {
  /** Resolves to null unless this node has executed the take. */
  readonly taken: Promise<TakenJob[] | null>;
  timer: { cancel(): void } | null;
}

export class JobOffers {
  readonly #node: JobSurroundings;
  readonly #search: JobSearch;
  readonly #exchange: JobExchange;
  /** The offers that are neither accepted nor overdue. Each token has its own, so no other token can accept them. */
  readonly #open = new Map<string, Offer>();

  constructor(node: JobSurroundings, search: JobSearch, exchange: JobExchange) {
    this.#node = node;
    this.#search = search;
    this.#exchange = exchange;
  }

  /** Steps 1 and 2. A job that comes in another way is only reported as due. */
  async wait(
    terms: OfferTerms,
    waitMs: number,
    once: JobWrite,
  ): Promise<Result<{ readonly isDue: boolean; readonly offered: boolean }>> {
    const { replica } = this.#node;
    // The waiting takes see the adds, and pass them to the line.
    waitingTakesOn(replica);
    const offered = Promise.withResolvers<"offered">();
    const over = new AbortController();
    const end = (): void => over.abort();
    terms.gone.addEventListener("abort", end);
    if (terms.gone.aborted) end();
    const onJob = terms.leaseMs < leaseMsMin ? undefined : () => offered.resolve("offered");
    const searching = this.#search.run(terms.queue, { waitMs, gone: over.signal, onJob }, () =>
      Promise.resolve({ ok: true }),
    );
    try {
      const found = await Promise.race([offered.promise, searching]);
      if (found === "offered") {
        this.#offer(terms, once);
        // An abort is slow, and so overlaps with the sync of the entries.
        replica.part(clockOf).soon(end);
        return { ok: true, isDue: true, offered: true };
      }
      if (found?.ok === false) return notApplied(found);
      return { ok: true, isDue: found !== null, offered: false };
    } finally {
      terms.gone.removeEventListener("abort", end);
    }
  }

  /** Steps 1 and 2 for a held claim. `hold` waits for a job. */
  async claim(
    terms: OfferTerms,
    hold: () => Promise<HoldEnd>,
    once: JobWrite,
  ): Promise<Accepted & { readonly offered?: true; readonly waited?: boolean | undefined }> {
    const { replica } = this.#node;
    // If the response is lost, a node of 2.0.0 would reject the retry.
    if (!replica.hasFeature("release-3")) return { ok: true, jobs: [] };
    const beganMs = replica.logTime.ms;
    const found = await hold();
    if (!found.ok) return found;
    const { isDue, waited } = found;
    if (isDue && replica.logTime.ms - beganMs > promptMs) {
      this.#offer(terms, once);
      return { ok: true, jobs: [], offered: true, waited };
    }
    let isStored = false;
    const asked = { ...oneJob(terms), onStored: () => void (isStored = true) };
    const taken = await this.#exchange.run(asked, { ...once, isOnlyRetry: !isDue });
    // An earlier try may have got an offer.
    if (isStored) return this.accept(terms, once);
    return taken.ok ? { ok: true, jobs: taken.jobs, failed: taken.failed, waited } : taken;
  }

  #offer(terms: OfferTerms, once: JobWrite): void {
    const name = nameOf(terms, once);
    if (this.#open.has(name)) return;
    let isStored = false;
    const onStored = (): void => void (isStored = true);
    const taking = this.#exchange.run({ ...oneJob(terms), gone: never, onStored }, once);
    const taken = this.#search.countTaker(terms.queue, taking).then(
      (done) => (done.ok && !isStored ? done.jobs : null),
      // The request that accepts repeats the take, and reports the error.
      () => null,
    );
    const offer: Offer = { taken, timer: null };
    this.#open.set(name, offer);
    void this.#startTimer(terms.queue, name, offer);
  }

  async #startTimer(queue: string, name: string, offer: Offer): Promise<void> {
    const jobs = await offer.taken;
    if (this.#open.get(name) !== offer) return;
    offer.timer = this.#node.replica.part(clockOf).after(acceptMs, () => {
      // After a pause of the node, the timer and the acceptance may both have been waiting.
      if (this.#open.get(name) !== offer) return;
      this.#open.delete(name);
      for (const job of jobs ?? []) void this.#giveBack(queue, job, returnTriesMax);
    });
  }

  /** Step 4. */
  async #giveBack(queue: string, job: TakenJob, triesLeft: number): Promise<void> {
    const { token, isSuspect } = job;
    const [move, { wallMs }] = [{ kind: "untried", isSuspect } as const, clocksOf(this.#node)];
    const done = await this.#writeVerdict(job, { op: "moveJob", queue, token, move, wallMs });
    const mayPass = !done.ok && (done.code === "overloaded" || httpStatusOf(done.code) >= 503);
    if (!mayPass || triesLeft === 1) return;
    const again = (): void => void this.#giveBack(queue, job, triesLeft - 1);
    this.#node.replica.part(clockOf).after(acceptMs, again);
  }

  /** Step 3. If no offer was made with the key, it takes a due job. `ageMs` is the part of the lease that has passed. */
  async accept(terms: OfferTerms, once: JobWrite): Promise<Accepted> {
    const name = nameOf(terms, once);
    const offer = this.#open.get(name);
    this.#open.delete(name);
    offer?.timer?.cancel();
    const own = await offer?.taken;
    const taken: Exchanged = own
      ? { ok: true, finished: [], jobs: own }
      : await this.#takeStored(terms, once);
    if (!taken.ok) return taken;
    const [job] = taken.jobs;
    if (job === undefined) return { ok: true, jobs: [], failed: taken.failed };
    const clocks = await recentClocks(this.#node.replica, this.#node);
    if ("ok" in clocks) return { ...clocks, outcome: "unknown" };
    const takenMs = (partsOfToken(job.token)?.dueMs ?? 0) - terms.leaseMs;
    return { ok: true, jobs: [job], ageMs: Math.max(0, Math.ceil(clocks.logMs - takenMs)) };
  }

  async #takeStored(terms: OfferTerms, once: JobWrite): Promise<Exchanged> {
    const taken = await this.#exchange.run(oneJob(terms), once);
    const [job] = taken.ok ? taken.jobs : [];
    if (job === undefined) return taken;
    const { queue, leaseMs } = terms;
    // This operation changes nothing, and goes on when space is short.
    const nothing = { op: "nextJobs", queue, finish: [], take: 0, leaseMs } as const;
    const verdict = await this.#writeVerdict(job, nothing);
    if (!verdict.ok) return { ...verdict, outcome: "unknown" };
    return verdict.results[0]?.op === "nextJobs" ? taken : { ok: true, finished: [], jobs: [] };
  }

  /** The take has checked the rights. A worker's token may have expired since, and its job must still return. */
  #writeVerdict(
    { token }: TakenJob,
    operation: JobOperation & { readonly queue: string },
  ): Promise<TransactionAnswer> {
    const idempotencyKey = `${operation.queue}\0${token}`;
    const once = { idempotencyKey, isShortLived: true, fingerprint: verdictFingerprint };
    return this.#node.replica.transact(transactionOf([], operation), scopedTo("job offer", once));
  }
}

const oneJob = (terms: OfferTerms): AskedJobs => ({ ...terms, finish: [], count: 1 });

const nameOf = ({ queue, leaseMs }: OfferTerms, { idempotencyKey }: JobWrite): string =>
  `${queue}\0${leaseMs}\0${idempotencyKey}`;
