/**
 * Finishes jobs and takes the next ones, in one log entry.
 *
 *   1. The operation `nextJobs` finishes the jobs and chooses the next ones (`server/domains/jobs/state/job-moves.ts`).
 *   2. The node reads the taken jobs from its own data. A repeated request gets the stored result, and leaves out the jobs
 *      that have moved since. It names the jobs that have failed with their lease, so that the client can restore them.
 *   3. The node ends the due jobs that have no try left, and adds the occurrences of due schedules. A request for a single
 *      job that has got none then begins again, in another try.
 *   4. If the request is from a worker of 2.0.0, the node gives back the jobs whose records that worker would misread.
 *
 * Each try has an idempotency key that follows from the key of the request. So a repeated request gets the stored results
 * try by try.
 */

import { scopedTo } from "../../../api/access/key-scope.ts";
import { dueKey, partsOfToken, valueKeyOfJob, type JobState } from "../state/job-rows.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { wasStored } from "../../../state/keys/once.ts";
import { jobInRecord, recordKeyOf } from "../state/job-record.ts";
import { jobStateIn, scheduleIn } from "../state/job-state.ts";
import { hasNewKind } from "../state/step-pages.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { clocksOf, type JobSurroundings } from "./job-surroundings.ts";
import type { JobWrite, TakenJob, Taking } from "./job-port.ts";
import { idOfJob } from "./new-jobs.ts";
import type { Store, TransactionAnswer } from "../../../store/store.ts";
import { reasonIn } from "./job-info.ts";
import { findJob } from "./job-lookup.ts";
import { localRows } from "./local-rows.ts";
import { readPages } from "./stored-steps.ts";
import { local } from "./queue-lanes.ts";

/** The parts of `JobQueues` that finishing and taking jobs needs. */
interface JobExchangePort {
  readonly store: Store;
  readonly node: JobSurroundings;
  /** Ends a job that has no try left, or adds the occurrence of a schedule. */
  readonly settle: (queue: string, token: string) => Promise<Result<object>>;
  /** Gives a job back with its attempt, so that a newer worker can take it. */
  readonly withhold: (queue: string, job: TakenJob) => Promise<unknown>;
}

export interface AskedJobs extends Pick<Taking, "leaseMs" | "gone"> {
  readonly queue: string;
  /** Different tokens. */
  readonly finish: readonly string[];
  /** Maximum number of jobs to take. */
  readonly count: number;
  /** The taker replays steps by the rules of an earlier version. */
  readonly isOldWorker?: boolean;
  /** Is called if an earlier request with the idempotency key has executed a try. */
  readonly onStored?: () => void;
}

/** `finished` has an element for each token to finish: false if the job is lost. `failed` has ids, and is missing if it is empty. */
export type Exchanged = Result<{
  readonly finished: boolean[];
  readonly jobs: TakenJob[];
  readonly failed?: string[];
}>;

export class JobExchange {
  readonly #port: JobExchangePort;

  constructor(port: JobExchangePort) {
    this.#port = port;
  }

  async run(asked: AskedJobs, once: JobWrite): Promise<Exchanged> {
    const isSingle = asked.count === 1 && asked.finish.length === 0;
    /** The tokens that the last try had to settle, as text. */
    let settled = "";
    for (let number = 0; ; number++) {
      const key = number === 0 ? once : scopedTo(`round ${number}`, once);
      const answer = await this.#propose(asked, key);
      if (asked.onStored && answer.ok && answer.results.some(wasStored)) asked.onStored();
      const done = await this.#outcomeOf(asked, answer);
      const usedUp = isSingle ? obstaclesIn(answer) : "";
      if (!done.ok) return done;
      if (usedUp === "" || usedUp === settled)
        return asked.isOldWorker === true
          ? { ...done, jobs: await this.#forOldWorker(asked.queue, done.jobs) }
          : done;
      settled = usedUp;
    }
  }

  #propose(
    { queue, finish, count, leaseMs, gone }: AskedJobs,
    once: JobWrite,
  ): Promise<TransactionAnswer> {
    const take = gone.aborted ? 0 : count;
    const { store, node } = this.#port;
    // The exchange may wait here for a leader, so it must not carry a time that only this node has.
    const wallMs = node.replica.awaitsClocks ? 0 : clocksOf(node).wallMs;
    const exchange = transactionOf([], { op: "nextJobs", queue, finish, take, leaseMs, wallMs });
    return store.transact(exchange, once);
  }

  async #outcomeOf({ queue, finish }: AskedJobs, answer: TransactionAnswer): Promise<Exchanged> {
    if (!answer.ok) return answer;
    const [exchange] = answer.results;
    // A stored result of an earlier release does not name its jobs. They return when their leases end.
    if (exchange?.op !== "nextJobs")
      return { ok: true, finished: finish.map(() => answer.succeeded), jobs: [] };
    const { taken: tokens, usedUp } = exchange;
    const jobs = await this.#jobsWith(queue, tokens, exchange.suspects);
    if ("ok" in jobs) return { ...jobs, outcome: "unknown" };
    const failed = jobs.length < tokens.length ? await this.#failedAmong(queue, tokens) : [];
    if ("ok" in failed) return { ...failed, outcome: "unknown" };
    const finished = finish.map((_, at) => exchange.finished[at] === true);
    const failure = usedUp.length > 0 ? await this.#settleAll(queue, usedUp) : null;
    // The client must learn what was done. A later request meets the jobs without a try again.
    const hasMoved = jobs.length + failed.length > 0 || finished.includes(true);
    return failure === null || hasMoved
      ? { ok: true, finished, jobs, ...(failed.length > 0 && { failed }) }
      : failure;
  }

  /** The jobs that still have these tokens. */
  async #jobsWith(
    queue: string,
    tokens: readonly string[],
    suspects: readonly string[] = [],
  ): Promise<TakenJob[] | Failure> {
    const { store, node } = this.#port;
    // The take has checked the rights. Most jobs are one small record, and the others are read in their key form.
    const recordKeys = tokens.map((token) =>
      recordKeyOf(queue, token.slice(token.indexOf("-") + 1)),
    );
    const records = await localRows(node.replica, recordKeys);
    if ("ok" in records) return records;
    const whole = tokens.map((token, at) => {
      const job = records[at] && jobInRecord(queue, records[at]);
      const value = job?.token === token &&
        job.value && { value: job.value, contentType: job.contentType };
      return job && value ? takenJobOf(token, job.state, value) : null;
    });
    const keys = tokens.flatMap((token, at) =>
      whole[at] ? [] : [dueKey(queue, token), valueKeyOfJob(queue, token)],
    );
    const rows = await localRows(store, keys);
    if ("ok" in rows) return rows;
    const jobs: TakenJob[] = [];
    for (let [at, next] = [0, 0]; at < tokens.length; at++) {
      const token = tokens[at] as string;
      const [state, value] = whole[at] ? [] : [rows[next++], rows[next++]];
      const job = state && value ? takenJobOf(token, jobStateIn(state.value), value) : whole[at];
      if (job) jobs.push(suspects.includes(token) ? { ...job, isSuspect: true } : job);
    }
    return jobs;
  }

  /** Step 4. If the records cannot be read here, the worker's own read of them fails. */
  async #forOldWorker(queue: string, jobs: readonly TakenJob[]): Promise<TakenJob[]> {
    const { store, withhold } = this.#port;
    const unlessNew = async (job: TakenJob): Promise<TakenJob[]> => {
      if (job.isFresh === true) return [job];
      const pages = await readPages(store, queue, partsOfToken(job.token)?.id ?? "");
      if ("ok" in pages || !pages.some(hasNewKind)) return [job];
      await withhold(queue, job);
      return [];
    };
    return (await Promise.all(jobs.map(unlessNew))).flat();
  }

  /** The ids of the jobs that have failed because a lease has ended. */
  async #failedAmong(queue: string, tokens: readonly string[]): Promise<string[] | Failure> {
    const { store, node } = this.#port;
    const ids: string[] = [];
    for (const token of tokens) {
      const found = await findJob({ store, node, queue }, partsOfToken(token)?.id ?? "");
      if (!found.ok) return found;
      if (found.job?.place !== "failed") continue;
      const state = jobStateIn(found.job.state.value);
      if (state.failure?.hasLeaseEnded === true) ids.push(idOfJob(token, state));
    }
    return ids;
  }

  /** Step 3. Another node may be faster. */
  async #settleAll(queue: string, tokens: readonly string[]): Promise<Failure | null> {
    const { store, settle } = this.#port;
    const end = async (token: string): Promise<Result<object>> => {
      const found = await store.get(dueKey(queue, token), local);
      return found.ok && found.row !== null ? settle(queue, token) : found;
    };
    const ended = await Promise.all(tokens.map(end));
    return ended.find((each): each is Failure => !each.ok && each.code !== "conflict") ?? null;
  }
}

/** The tokens that an exchange has met instead of a job to take, as text. They are stored, so a repeated request makes the same tries. */
function obstaclesIn(answer: TransactionAnswer): string {
  const exchange = answer.ok ? answer.results[0] : undefined;
  return exchange?.op === "nextJobs" && exchange.taken.length === 0 ? exchange.usedUp.join() : "";
}

const takenJobOf = (token: string, state: JobState, value: TakenJob["value"]): TakenJob => ({
  token,
  attempt: state.attempt,
  lostLeases: state.lostLeases,
  clearedLeases: state.clearedLeases || undefined,
  isFresh:
    (state.attempt === 1 && !state.lostLeases && state.clearedLeases === undefined) || undefined,
  hasSteps: state.clearedLeases !== undefined || undefined,
  ordersSteps: true,
  id: idOfJob(token, state),
  attemptsLeft: state.retryMs && Math.max(0, state.retryMs.length + 1 - state.attempt),
  wantsResult: state.keepResultMs || state.parent ? true : undefined,
  acceptsLateResult: state.parent || state.keepResultMs ? true : undefined,
  schedule: scheduleIn(state),
  group: state.group,
  traceparent: state.traceparent,
  ...(state.failure && reasonIn(state, state.failure.hasLeaseEnded)),
  value,
});
