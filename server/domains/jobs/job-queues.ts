/**
 * Queues of jobs. A program adds a job, another one takes it, works on it, and finishes it. Every job is done at least
 * once: a job that is not finished in time is given to another taker. So the work has to bear a repetition.
 *
 *     add ──► due ──► taken ──┬─► finished
 *              ▲              │
 *              │              ▼
 *              └── given back, or the lease has ended ──► failed, if no try is left
 *
 * A job is two ordinary rows (`commands/job-rows.ts`), and each arrow is one transaction on them (`job-moves.ts`). So
 * the rights on keys are those on jobs. Many jobs can share a transaction: `addAll` adds them, and `job-exchange.ts`
 * finishes and takes them.
 *
 * A delay, a pause and a lease pass on the clock of the log, which each node knows to some milliseconds. A date and a
 * schedule are on the wall clock on which most members agree.
 *
 *   job-search.ts    waits until a job can be taken
 *   job-lookup.ts    finds a job by its id
 *   named-jobs.ts    chooses among the jobs that share an id
 *   queue-survey.ts  counts and lists the jobs of a queue
 *   queue-monitor.ts keeps the numbers of all queues for the metrics
 *   job-control.ts   cancels jobs, retries failed jobs, and sets the pause and the rate limit
 *   job-concurrency.ts sets the limit on taken jobs
 *   schedules.ts     adds a job for each occurrence of a schedule
 *   step-operations.ts reads the steps of a job, and sends it signals
 *
 * `server/state/jobs/next-jobs.ts` finishes and takes jobs in one entry, `job-groups.ts` beside it lets groups take turns, and `client/jobs/worker.ts` is the worker.
 */

import { scopedTo } from "../../api/access/key-scope.ts";
import type { Reach } from "../../api/operations/operation.ts";
import { transactionAnswer } from "../../replica/requests/command-answers.ts";
import {
  dueKey,
  isInJobGroupLane,
  jobToken,
  neverMs,
  partsOfToken,
  priorityOf,
  scheduleLane,
  tokenAt,
  valueKeyOfJob,
  wallLane,
  type JobState,
} from "../../state/commands/job-rows.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";
import { isLeased } from "../../state/jobs/taken-jobs.ts";
import {
  isUsedUp,
  jobStateIn,
  suspectState,
  triedState,
  untriedState,
} from "../../state/jobs/job-state.ts";
import { failedOperationIn } from "../../store/failure-reason.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import { clocksOf, recentClocks, type JobSurroundings } from "../../store/job-surroundings.ts";
import {
  lostJob,
  type AddedAnswer,
  type JobWrite,
  type MovedAnswer,
  type NewJob,
  type TakenJob,
  type Taking,
} from "../../store/jobs.ts";
import { firstTokenOf, jobIdsOf, putJobInOrder } from "../../api/operations/new-jobs.ts";
import type { Store } from "../../store/store.ts";
import { addedAnswer } from "./added-jobs.ts";
import { JobExchange, type AskedJobs, type Exchanged } from "./job-exchange.ts";
import { finishOf, lastMoveOf, moveOf, tokenInResults, withdrawalOf } from "./job-moves.ts";
import { dueMsOf, JobSearch, type Waiting } from "./job-search.ts";
import { addOccurrence } from "./schedules.ts";

interface GivingBack {
  readonly delayMs: number | undefined;
  /** False if the taker has not begun the job, or postpones it. Default: true. */
  readonly wasTried?: boolean;
  /** Keeps the sign that the last lease of the job has run out. */
  readonly isSuspect?: boolean;
  /** The job fails for good, even if it has tries left. */
  readonly isFinal?: boolean;
  readonly error?: string | undefined;
  readonly errorDetail?: string | undefined;
  readonly once: JobWrite;
}

interface Suspending {
  readonly atMs: number | undefined;
  readonly wakeAt: number | undefined;
  readonly waitsFor: readonly string[] | undefined;
  readonly once: JobWrite;
}

/** The pause of a job that never fails for good. */
const pauseMsDefault = 60_000;

const waitsInGroup: Failure = {
  ...lostJob,
  detail:
    "this is the token of a job that waits in its group; take the job first, and use its new token",
};

/** The queues of a node for each view of the store. Each token has its own view. */
const ofNodes = new WeakMap<JobSurroundings, WeakMap<Store, JobQueues>>();

export function jobsOf({ port: { store }, node: { jobs } }: Reach): JobQueues {
  const known = ofNodes.get(jobs) ?? new WeakMap<Store, JobQueues>();
  ofNodes.set(jobs, known);
  const queues = known.get(store) ?? new JobQueues(store, jobs);
  known.set(store, queues);
  return queues;
}

export class JobQueues {
  readonly exchange: JobExchange;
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
      settle: (queue, token, state) =>
        token.startsWith(scheduleLane)
          ? addOccurrence({ store, node, queue }, token)
          : this.#failOrPostpone(queue, token, state),
    });
  }

  get #logMs(): number {
    return this.#node.replica.logTime.ms;
  }

  /** Adds all jobs whose ids are free, or none. They keep the order of the list and of the calls. */
  async add(queue: string, jobs: readonly NewJob[], once: JobWrite): Promise<AddedAnswer> {
    const clocks = await recentClocks(this.#store, this.#node);
    if ("ok" in clocks) return clocks;
    const done = await this.#store.transact(this.#additionOf(queue, jobs), once);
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
    const additions = jobs.map((job) => this.#additionOf(queue, [job]));
    const done = await this.#store.transactEach(additions, { ...once, hasOwnRevisions: true });
    if (!done.ok) return done;
    const answers = done.results.map((result, at) =>
      addedAnswer(queue, jobs.slice(at, at + 1), transactionAnswer(result)),
    );
    return { ok: true, answers };
  }

  #additionOf(queue: string, jobs: readonly NewJob[]): TransactionCommand {
    const [nowMs, ids] = [this.#logMs, jobIdsOf(this.#node)];
    const then = jobs.map((job) => putJobInOrder(queue, firstTokenOf(job, nowMs, ids), job));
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

  /**
   * Takes jobs as `exchange` does, but waits until a job is due or on its way (`server/domains/jobs/waiting-takes.ts`). If none comes,
   * nothing is written. `waited` says that the queue had no job to take at first.
   */
  async takeWaiting(
    asked: AskedJobs,
    waitMs: number,
    once: JobWrite,
  ): Promise<Exchanged & { readonly waited?: boolean | undefined }> {
    const { queue, gone } = asked;
    const waiting = this.#node.replica.waitingTakes.add(queue, waitMs);
    let waited = false;
    const onNone = (): void => void (waited = true);
    // The search notices the jobs of other nodes, delays, open gates and the end of a token.
    const search = (ms: number, until: AbortSignal) =>
      this.awaitDue(queue, { waitMs: ms, gone: until, onNone });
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
      // Without a job there is nothing to write, unless an earlier try of the request has taken jobs.
      const taken = await this.exchange.run(asked, { ...once, isOnlyRetry: !isDue });
      return { ...taken, waited: waited || undefined };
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
    const { token, isSuspect = false } = job;
    await this.giveBack(queue, token, { delayMs: undefined, wasTried: false, isSuspect, once: {} });
    return null;
  }

  /** The token of the same job, due after `ms`. It differs from `token`. */
  #tokenAfter(token: string, ms: number): string {
    const at = this.#logMs + ms;
    return tokenAt(token, at === partsOfToken(token)?.dueMs ? at + 1 : at);
  }

  // ------------------------------------------------------------------ what a taker does with its job

  /** Gives the lease its whole time again. The job gets another token. */
  async renew(queue: string, token: string, leaseMs: number, once: JobWrite): Promise<MovedAnswer> {
    const state = await this.#stateOf(queue, token);
    if ("ok" in state) return state;
    const to = this.#tokenAfter(token, leaseMs);
    return this.#moved(queue, moveOf(queue, { from: token, to, state }), once);
  }

  /** Gives the job to another taker, after a pause. Without `delayMs` the job says how long. */
  async giveBack(
    queue: string,
    token: string,
    {
      delayMs,
      wasTried = true,
      isSuspect = false,
      isFinal = false,
      error,
      errorDetail,
      once,
    }: GivingBack,
  ): Promise<MovedAnswer> {
    const stored = await this.#stateOf(queue, token);
    if ("ok" in stored) return stored;
    const state = error === undefined ? stored : { ...stored, error, errorDetail };
    const move = (to: string, next: JobState): Promise<MovedAnswer> => {
      const marked: JobState = isSuspect ? suspectState(next, wasTried) : next;
      return this.#moved(queue, moveOf(queue, { from: token, to, state: marked }), once);
    };
    if (!wasTried) {
      const to = delayMs ? this.#tokenAfter(token, delayMs) : await this.#firstToken(queue, token);
      return typeof to === "string" ? move(to, untriedState(state)) : to;
    }
    if (isFinal || isUsedUp(state))
      return this.#fail(queue, token, isSuspect ? state : triedState(state), once);
    const pauseMs = delayMs ?? state.retryMs?.[state.attempt - 1] ?? pauseMsDefault;
    return move(this.#tokenAfter(token, pauseMs), triedState(state));
  }

  /** Gives the job back with its attempt. It is due at `atMs` on the wall clock, or once it has `wakeAt` records of steps. */
  async suspend(
    queue: string,
    token: string,
    { atMs = neverMs, wakeAt, waitsFor = [], once }: Suspending,
  ): Promise<MovedAnswer> {
    const stored = await this.#stateOf(queue, token);
    if ("ok" in stored) return stored;
    const { id = "", lane = "" } = partsOfToken(token) ?? {};
    const to = jobToken(atMs, id, wallLane(priorityOf(lane)));
    const suspension = { wakeAt, waitsFor, sinceMs: clocksOf(this.#node).wallMs };
    const state = { ...untriedState(stored), suspension };
    return this.#moved(queue, moveOf(queue, { from: token, to, state }), once);
  }

  /**
   * Gives back jobs that their taker has not begun. They are due first, in the order of the list, and their tries do not
   * count. Each job has a transaction of its own, because this is rare.
   */
  async giveAllBack(
    queue: string,
    tokens: readonly string[],
    once: JobWrite,
  ): Promise<Result<{ readonly givenBack: boolean[] }>> {
    if (tokens.some(isInJobGroupLane)) return { ...waitsInGroup, field: "tokens" };
    const firstMs = await this.#firstMs(queue, tokens);
    if (typeof firstMs !== "number") return firstMs;
    const giveBack = async (from: string, at: number): Promise<MovedAnswer> => {
      const state = await this.#stateOf(queue, from);
      if ("ok" in state) return state;
      const move = {
        from,
        to: tokenAt(from, firstMs - tokens.length + at),
        state: untriedState(state),
      };
      return this.#moved(queue, moveOf(queue, move), scopedTo(`job ${at}`, once));
    };
    const answers = await Promise.all(tokens.map(giveBack));
    const failure = answers.find((answer): answer is Failure => !answer.ok && answer !== lostJob);
    if (failure === undefined) return { ok: true, givenBack: answers.map(({ ok }) => ok) };
    const mayHaveMoved = answers.some((answer) => answer.ok || answer.outcome === "unknown");
    return mayHaveMoved ? { ...failure, outcome: "unknown" } : failure;
  }

  /** The token of the same job, due before all others. */
  async #firstToken(queue: string, token: string): Promise<string | Failure> {
    const firstMs = await this.#firstMs(queue, [token]);
    return typeof firstMs === "number" ? tokenAt(token, firstMs - 1) : firstMs;
  }

  /** A job that is due before this time is due now, and before all others in the lanes of `tokens`. A job was the first when it was taken. */
  async #firstMs(queue: string, tokens: readonly string[]): Promise<number | Failure> {
    const times: number[] = [];
    for (const lane of new Set(tokens.map((token) => partsOfToken(token)?.lane ?? ""))) {
      const listed = await this.#store.list({ prefix: dueKey(queue, lane), limit: 1 });
      if (!listed.ok) return notApplied(listed);
      times.push(...listed.rows.map(({ key }) => dueMsOf(queue, key, clocksOf(this.#node))));
    }
    return Math.min(this.#logMs, ...times);
  }

  /** Deletes the job. Without a taker, this cancels it. */
  finish(queue: string, token: string, once: JobWrite): Promise<MovedAnswer> {
    const end = isInJobGroupLane(token) ? withdrawalOf : finishOf;
    return this.#moved(queue, end(queue, token), once);
  }

  /**
   * If no job has this token, the transaction says so. A repeated request must get as far as that, because its first
   * try may have moved the job.
   */
  async #stateOf(queue: string, token: string): Promise<JobState | Failure> {
    // A move would take the job out of the order of its group.
    if (isInJobGroupLane(token)) return waitsInGroup;
    const clocks = await recentClocks(this.#store, this.#node);
    if ("ok" in clocks) return clocks;
    const answer = await this.#store.get(dueKey(queue, token));
    if (!answer.ok) return notApplied(answer);
    if (answer.row === null) return { attempt: 0 };
    const state = jobStateIn(answer.row.value);
    return state.isTaken && !isLeased(answer.row.value) ? { ...state, isGivenBack: true } : state;
  }

  async #fail(queue: string, token: string, state: JobState, once: JobWrite): Promise<MovedAnswer> {
    const value = await this.#store.get(valueKeyOfJob(queue, token));
    if (!value.ok) return notApplied(value);
    const about = { token, state, found: value.row, clocks: clocksOf(this.#node) };
    return this.#moved(queue, lastMoveOf(queue, about), once);
  }

  /** A job that fails into several keys needs space. Without it the job waits, so that it holds up no other job. */
  async #failOrPostpone(queue: string, token: string, state: JobState): Promise<MovedAnswer> {
    const failed = await this.#fail(queue, token, state, {});
    if (failed.ok || failed.code !== "no_space") return failed;
    const to = this.#tokenAfter(token, pauseMsDefault);
    const move = { from: token, to, state: { ...state, isGivenBack: true } } as const;
    return this.#moved(queue, moveOf(queue, move), {});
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
    if (!answer.succeeded || (first?.op === "delete" && first.deleted === 0)) return lostJob;
    return { ok: true, token: tokenInResults(queue, answer.results), revision: answer.revision };
  }
}
