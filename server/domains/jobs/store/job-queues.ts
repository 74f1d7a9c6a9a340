/**
 * Queues of jobs. A program adds a job, another one takes it, works on it, and finishes it. Every job is done at least
 * once: a job that is not finished in time is given to another taker. So the work has to bear a repetition.
 *
 *     add ──► due ──► taken ──┬─► finished
 *              ▲              │
 *              │              ▼
 *              └── given back, or the lease has ended ──► failed, if no try is left
 *
 * Each arrow is one operation of the state machine (`server/domains/jobs/state/job-moves.ts`). A job has the rights of its key
 * form (`../state/job-rows.ts`). Many jobs can share a transaction: `addAll` adds them, and `job-exchange.ts`
 * finishes and takes them.
 *
 * A delay, a pause and a lease pass on the clock of the log, which each node knows to some milliseconds. A date and a
 * schedule are on the wall clock on which most members agree.
 *
 *   job-search.ts    waits until a job can be taken
 *   job-offers.ts    gives a new job to an idle worker
 *   job-lookup.ts    finds a job by its id
 *   named-jobs.ts    chooses among the jobs that share an id
 *   queue-survey.ts  counts and lists the jobs of a queue
 *   queue-monitor.ts keeps the numbers of all queues for the metrics
 *   job-control.ts   cancels jobs, retries failed jobs, and sets the pause and the rate limit
 *   group-control.ts reads and changes the settings of groups, and `group-deletion.ts` deletes a group
 *   job-concurrency.ts sets the limit on taken jobs
 *   schedules.ts     adds a job for each occurrence of a schedule
 *   step-operations.ts reads the steps of a job, and sends it signals
 *
 * `server/domains/jobs/state/job-table.ts` explains how jobs are stored, and `client/jobs/worker.ts` is the worker.
 */

import type { Reach } from "../../../api/operations/operation.ts";
import { transactionAnswer } from "../../../replica/requests/command-answers.ts";
import { isInJobGroupLane, scheduleLane } from "../state/job-rows.ts";
import { transactionOf, type TransactionCommand } from "../../../state/commands/transaction.ts";
import { lineOf } from "../state/step-pages.ts";
import { failedOperationIn } from "../../../store/failure-reason.ts";
import { notApplied, type Failure, type Result } from "../../../store/failure.ts";
import { clocksOf, recentClocks, type JobSurroundings } from "./job-surroundings.ts";
import {
  lostJob,
  type AddedAnswer,
  type JobWrite,
  type MovedAnswer,
  type NewJob,
  type TakenJob,
  type Taking,
} from "./job-port.ts";
import { datedInGroup, firstTokenOf, idOfJob, jobIdsOf, putJobInOrder } from "./new-jobs.ts";
import type { Store, TransactionAnswer } from "../../../store/store.ts";
import { tokensFrom } from "../../../state/earlier/job-additions.ts";
import { reusedIdIn } from "../state/reused-ids.ts";
import { JobExchange, type AskedJobs, type Exchanged } from "./job-exchange.ts";
import { finishOf, hasToken, tokenInResults, withdrawalOf } from "./job-moves.ts";
import { JobOffers, type HoldEnd } from "./job-offers.ts";
import { JobSearch, type Waiting } from "./job-search.ts";
import { addOccurrence } from "./schedules.ts";
import { waitingTakesOn } from "./waiting-takes.ts";
import type { JobMove, MoveJobOperation } from "../state/job-operations.ts";

/** The time for which no worker gets a job that was withheld from an older worker. */
const withheldMs = 2_000;

interface LateCall {
  readonly name: string;
  readonly holdMs: number;
  /** The suspension that replaces the present one. */
  readonly move: JobMove;
}

const waitsInGroup: Failure = {
  ...lostJob,
  detail:
    "this is the token of a job that waits in its group; take the job first, and use its new token",
};

/** The queues of a node for each view of the store. Each token has its own view. */
const ofNodes = new WeakMap<JobSurroundings, WeakMap<Store, JobQueues>>();

export function jobsOf({ port: { store }, node }: Reach): JobQueues {
  const known = ofNodes.get(node) ?? new WeakMap<Store, JobQueues>();
  ofNodes.set(node, known);
  const queues = known.get(store) ?? new JobQueues(store, node);
  known.set(store, queues);
  return queues;
}

export class JobQueues {
  readonly exchange: JobExchange;
  readonly offers: JobOffers;
  readonly #store: Store;
  readonly #node: JobSurroundings;
  readonly #search: JobSearch;

  constructor(store: Store, node: JobSurroundings) {
    this.#store = store;
    this.#node = node;
    this.#search = new JobSearch(store, node);
    this.exchange = new JobExchange({
      store,
      node,
      settle: (queue, token) =>
        token.startsWith(scheduleLane)
          ? addOccurrence({ store, node, queue }, token)
          : this.#failOrPostpone(queue, token),
      withhold: (queue, { token, isSuspect }) =>
        this.move(queue, token, { kind: "withhold", ms: withheldMs, isSuspect }, {}),
    });
    this.offers = new JobOffers(node, this.#search, this.exchange);
  }

  get #logMs(): number {
    return this.#node.replica.logTime.ms;
  }

  /** Adds all jobs whose ids are free, or none. They keep the order of the list and of the calls. */
  async add(queue: string, jobs: readonly NewJob[], once: JobWrite): Promise<AddedAnswer> {
    const clocks = await recentClocks(this.#store, this.#node);
    if ("ok" in clocks) return clocks;
    const done = await this.#store.transact(this.#additionOf(queue, jobs, clocks.wallMs), once);
    return addedAnswer(queue, jobs, done);
  }

  /** Adds each job in a log entry of its own, in the order of the list. The entries are a chain (`commands/batch.ts`). */
  async addEach(
    queue: string,
    jobs: readonly NewJob[],
    once: JobWrite,
  ): Promise<Result<{ readonly answers: AddedAnswer[] }>> {
    const clocks = await recentClocks(this.#store, this.#node);
    if ("ok" in clocks) return clocks;
    const additions = jobs.map((job) => this.#additionOf(queue, [job], clocks.wallMs));
    const done = await this.#store.transactEach(additions, { ...once, hasOwnRevisions: true });
    if (!done.ok) return done;
    const answers = done.results.map((result, at) =>
      addedAnswer(queue, jobs.slice(at, at + 1), transactionAnswer(result)),
    );
    return { ok: true, answers };
  }

  #additionOf(queue: string, jobs: readonly NewJob[], wallMs: number): TransactionCommand {
    const [nowMs, ids] = [this.#logMs, jobIdsOf(this.#node)];
    const then = jobs.map((job) =>
      putJobInOrder(queue, firstTokenOf(datedInGroup(job, wallMs), nowMs, ids), job),
    );
    return { op: "transaction", conditions: [], then, otherwise: [] };
  }

  /** Resolves to null if no job is due within `waitMs`. */
  async take(queue: string, asked: Taking): Promise<Result<{ readonly job: TakenJob | null }>> {
    const taken = await this.#search.run(queue, asked, () =>
      this.#search.countTaker(queue, this.#takeDue(queue, asked)),
    );
    return taken ?? { ok: true, job: null };
  }

  /** Waits as `take` does, but changes no job. So the client can disconnect at any moment. */
  async awaitDue(queue: string, asked: Waiting): Promise<Result<{ readonly isDue: boolean }>> {
    const found = await this.#search.run(queue, asked, async () => ({ ok: true, isDue: true }));
    return found ?? { ok: true, isDue: false };
  }

  /** Takes jobs as `exchange` does, but waits for one. If none comes, nothing is written. */
  async takeWaiting(
    asked: AskedJobs,
    waitMs: number,
    once: JobWrite,
  ): Promise<Exchanged & { readonly waited?: boolean | undefined }> {
    const found = await this.hold(asked, waitMs);
    if (!found.ok) return found;
    // Without a job there is nothing to write, unless an earlier try of the request has taken jobs.
    const taken = await this.exchange.run(asked, { ...once, isOnlyRetry: !found.isDue });
    return { ...taken, waited: found.waited };
  }

  /** Waits until a job is due or on its way (`server/domains/jobs/store/waiting-takes.ts`). */
  async hold({ queue, gone }: Pick<AskedJobs, "queue" | "gone">, waitMs: number): Promise<HoldEnd> {
    const waiting = waitingTakesOn(this.#node.replica).add(queue, waitMs);
    let waited = false;
    const onNone = (): void => void (waited = true);
    // The search notices the jobs of other nodes, delays, open gates and the end of a token.
    const search = (ms: number, until: AbortSignal) =>
      this.awaitDue(queue, { waitMs: ms, gone: until, onNone, isHeld: true });
    const leave = (): void => waiting?.end(false);
    gone.addEventListener("abort", leave);
    if (gone.aborted) leave();
    try {
      let found =
        waiting !== null && (await Promise.race([waiting.ended, search(waitMs, waiting.signal)]));
      leave();
      // An empty response must not pass over a job that is due.
      if (found === false && !waited && !gone.aborted) found = await search(0, gone);
      if (typeof found !== "boolean" && !found.ok) return notApplied(found);
      const isDue = typeof found === "boolean" ? found : found.isDue;
      return { ok: true, isDue, waited: waited || undefined };
    } finally {
      leave();
      gone.removeEventListener("abort", leave);
    }
  }

  /** Null if there is nothing to take after all. */
  async #takeDue(
    queue: string,
    { leaseMs, gone }: Taking,
  ): Promise<Result<{ readonly job: TakenJob }> | null> {
    const taken = await this.exchange.run({ queue, finish: [], count: 1, leaseMs, gone }, {});
    if (!taken.ok) return taken;
    const [job] = taken.jobs;
    if (job === undefined) return null;
    if (!gone.aborted) return { ok: true, job };
    // The client does not learn that it has the job, so the job is the first again.
    await this.move(queue, job.token, { kind: "untried", isSuspect: job.isSuspect }, {});
    return null;
  }

  // ------------------------------------------------------------------ what a taker does with its job

  /** Moves the job that has this token. It gets another one. */
  async move(queue: string, token: string, move: JobMove, once: JobWrite): Promise<MovedAnswer> {
    // A move would take the job out of the order of its group.
    if (isInJobGroupLane(token)) return waitsInGroup;
    const operation = this.#operationOf(queue, token, move);
    return this.#moved(queue, transactionOf([], operation), once);
  }

  /** Moves a job, and stores the `begin` of a call that its handler has made after the job was suspended. */
  async moveWithCall(
    queue: string,
    token: string,
    { move, ...call }: LateCall,
    once: JobWrite,
  ): Promise<MovedAnswer> {
    if (isInJobGroupLane(token)) return waitsInGroup;
    const operation = this.#operationOf(queue, token, move);
    const line = lineOf({
      kind: "begin",
      ...call,
      at: operation.wallMs,
      storedMs: operation.wallMs,
    });
    const then = [{ op: "appendStep", queue, token, isSignal: true, line } as const, operation];
    const conditions = [hasToken(queue, token)];
    return this.#moved(queue, { op: "transaction", conditions, then, otherwise: [] }, once);
  }

  #operationOf(queue: string, token: string, move: JobMove): MoveJobOperation {
    return { op: "moveJob", queue, token, move, wallMs: clocksOf(this.#node).wallMs };
  }

  /** Gives back jobs that their taker has not begun. They are due first, in the order of the list, and their tries do not count. */
  async giveAllBack(
    queue: string,
    tokens: readonly string[],
    once: JobWrite,
  ): Promise<Result<{ readonly givenBack: boolean[] }>> {
    if (tokens.some(isInJobGroupLane)) return { ...waitsInGroup, field: "tokens" };
    const moves = tokens.map((token) => this.#operationOf(queue, token, { kind: "untried" }));
    // Each job goes before all others, so the last one moves first.
    const then = moves.toReversed();
    const done = await this.#store.transact(
      { op: "transaction", conditions: [], then, otherwise: [] },
      once,
    );
    if (!done.ok) return done;
    const givenBack = done.results.map((each) => each.op === "moveJob" && each.isMoved);
    return { ok: true, givenBack: givenBack.toReversed() };
  }

  /** Deletes the job. Without a taker, this cancels it. */
  finish(queue: string, token: string, once: JobWrite): Promise<MovedAnswer> {
    const end = isInJobGroupLane(token) ? withdrawalOf : finishOf;
    return this.#moved(queue, end(queue, token), once);
  }

  /** A job that fails into several keys needs space. Without it the job waits, so that it holds up no other job. */
  async #failOrPostpone(queue: string, token: string): Promise<MovedAnswer> {
    const failed = await this.move(queue, token, { kind: "expire" }, {});
    if (failed.ok || failed.code !== "no_space") return failed;
    return this.move(queue, token, { kind: "postpone" }, {});
  }

  async #moved(
    queue: string,
    transaction: TransactionCommand,
    once: JobWrite,
  ): Promise<MovedAnswer> {
    const answer = await this.#store.transact(transaction, once);
    // The caller has sent no transaction, so the error names no operation.
    if (!answer.ok) return failedOperationIn(answer)?.cause ?? answer;
    const [first] = answer.results;
    const isLost =
      first?.op === "moveJob" ? !first.isMoved : first?.op === "delete" && first.deleted === 0;
    if (!answer.succeeded || isLost) return lostJob;
    return { ok: true, token: tokenInResults(queue, answer.results), revision: answer.revision };
  }
}

/** Reads the tokens and ids of new jobs from the result of their transaction. */
function addedAnswer(queue: string, jobs: readonly NewJob[], done: TransactionAnswer): AddedAnswer {
  if (!done.ok) return failedOperationIn(done)?.cause ?? done;
  // A repeated request gets the results of its first try, which may be from before an upgrade.
  const first = tokenInResults(queue, done.results);
  const results =
    first === null
      ? done.results.filter((result) => result.op === "putJob")
      : tokensFrom(first, jobs).map((token) => ({ token, isAdded: true }));
  const added = results.map(({ token, isAdded }, at) => ({
    token: isAdded ? token : null,
    id: idOfJob(token, jobs[at]?.options),
    uniqueId: jobs[at]?.options?.idUntil && (reusedIdIn(idOfJob(token)) ?? undefined),
  }));
  return { ok: true, jobs: added, revision: done.revision };
}
