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
 * finishes and takes them. A taker of a single job first looks whether one is due, so that it writes nothing while it waits.
 *
 * A job is due by the time of the log, not by a wall clock. Each node knows that time to some milliseconds.
 */

import { scopedTo } from "../../api/access/key-scope.ts";
import type { JobSurroundings } from "../../api/operations/http-options.ts";
import type { Reach } from "../../api/operations/operation.ts";
import {
  dueKey,
  duePrefix,
  jobToken,
  partsOfToken,
  tokenAt,
  tokenOfDueKey,
  valueKeyOfJob,
  type JobState,
} from "../../state/commands/job-rows.ts";
import type { Row } from "../../state/commands/row.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import type {
  AddedAnswer,
  JobCountAnswer,
  JobWrite,
  MovedAnswer,
  NewJob,
  TakenJob,
  Taking,
} from "../../store/jobs.ts";
import { jobIdsOf, recentLogTime, type JobIds } from "../../store/new-jobs.ts";
import type { ListAnswer, Store } from "../../store/store.ts";
import { JobExchange } from "./job-exchange.ts";
import { additionOf, finishOf, lastMoveOf, moveOf, tokenInResults } from "./job-moves.ts";
import {
  dueMsOf,
  freeJobs,
  isUsedUp,
  jobStateIn,
  triedState,
  untriedState,
} from "../../state/keys/job-state.ts";
import type { WatchBatches } from "../../store/watching.ts";

type Waiting = Pick<Taking, "waitMs" | "gone">;

interface GivingBack {
  readonly delayMs: number | undefined;
  /** False if the taker has not begun the job. Default: true. */
  readonly wasTried?: boolean;
  /** Keeps the sign that the last lease of the job has run out. */
  readonly isSuspect?: boolean;
  readonly once: JobWrite;
}

/** The pause of a job that never fails for good. */
const pauseMsDefault = 60_000;
/** Takers choose among this number of jobs that no other taker of this node is claiming. */
const seenMax = 64;
/** If other takers are claiming all due jobs, the next look is at most this much later. */
const againMs = 1_000;
/** Takers that wake up in so many turns of the loop share a listing. */
const sharedTurns = 8;

const lost: Failure = {
  ok: false,
  code: "conflict",
  detail:
    "no job has this token now: it was finished, its lease has ended and another client has it, or it was renewed",
  field: "token",
  outcome: "not_applied",
};

/** The queues of a node for each view of the store. Each token has its own view. */
const ofNodes = new WeakMap<JobSurroundings, WeakMap<Store, JobQueues>>();

export function jobsOf({ port: { store }, node: { jobs } }: Reach): JobQueues {
  const known = ofNodes.get(jobs) ?? new WeakMap<Store, JobQueues>();
  ofNodes.set(jobs, known);
  const queues = known.get(store) ?? new JobQueues(store, jobIdsOf(jobs), jobs);
  known.set(store, queues);
  return queues;
}

export class JobQueues {
  readonly exchange: JobExchange;
  readonly #store: Store;
  readonly #options: JobSurroundings;
  readonly #ids: JobIds;
  /** The keys of jobs that this node is claiming for a taker. */
  readonly #claiming = new Set<string>();
  /** Listings that have not begun, by queue. */
  readonly #looks = new Map<string, Promise<ListAnswer>>();

  constructor(store: Store, ids: JobIds, options: JobSurroundings) {
    this.#store = store;
    this.#ids = ids;
    this.#options = options;
    this.exchange = new JobExchange({
      store,
      claiming: this.#claiming,
      now: () => this.#now(),
      hasSteps: options.hasSteps,
      fail: (queue, token, state) => this.#failOrPostpone(queue, token, state),
      below: (count) => this.#below(count),
      seenMax,
    });
  }

  async add(queue: string, job: NewJob, once: JobWrite): Promise<MovedAnswer> {
    const nowMs = await this.#now();
    if (typeof nowMs !== "number") return nowMs;
    const token = jobToken(nowMs + job.delayMs, this.#ids.next());
    return this.#moved(queue, additionOf(queue, [job], [token]), once);
  }

  /** Adds all jobs or none. Jobs with equal delays are due in the order of the list. */
  async addAll(queue: string, jobs: readonly NewJob[], once: JobWrite): Promise<AddedAnswer> {
    const nowMs = await this.#now();
    if (typeof nowMs !== "number") return nowMs;
    const first = jobToken(nowMs + (jobs[0]?.delayMs ?? 0), this.#ids.next());
    const added = await this.#moved(queue, additionOf(queue, jobs, tokensFrom(first, jobs)), once);
    if (!added.ok) return added;
    return { ok: true, tokens: tokensFrom(added.token ?? first, jobs), revision: added.revision };
  }

  #now(): Promise<number | Failure> {
    return recentLogTime(this.#store, this.#options);
  }

  /** Resolves to null if no job is due within `waitMs`. */
  async take(queue: string, asked: Taking): Promise<Result<{ readonly job: TakenJob | null }>> {
    const taken = await this.#search(queue, asked, (due) => this.#claim(queue, due, asked));
    return taken ?? { ok: true, job: null };
  }

  /** Waits as `take` does, but changes no job. So the client can disconnect at any moment. */
  async awaitDue(queue: string, asked: Waiting): Promise<Result<{ readonly isDue: boolean }>> {
    const found = await this.#search(queue, asked, async () => ({ ok: true, isDue: true }));
    return found ?? { ok: true, isDue: false };
  }

  /** Calls `use` with jobs that are due, until it returns something other than null. Null if the wait ends before. */
  async #search<T>(
    queue: string,
    { waitMs, gone }: Waiting,
    use: (due: Row) => Promise<Result<T> | null>,
  ): Promise<Result<T> | null> {
    let endMs: number | null = null;
    let wasSlower = false;
    /** The first job of the listing before the last call of `use`. */
    let firstKey: string | undefined;
    for (;;) {
      const listed = await this.#look(queue);
      if (!listed.ok) return notApplied(listed);
      const nowMs = await this.#now();
      if (typeof nowMs !== "number") return nowMs;
      if (gone.aborted) return null;
      endMs ??= nowMs + waitMs;
      const free = freeJobs(queue, listed.rows, { nowMs, claiming: this.#claiming });
      // Takers on other nodes begin with the oldest job too.
      const due = free[wasSlower ? this.#below(free.length) : 0];
      const first = listed.rows.find(({ key }) => dueMsOf(queue, key) <= nowMs)?.key;
      // A step moves the first job if it is due. If it has not, the time of this node is ahead of the log.
      const isEarly = first !== undefined && first === firstKey && this.#options.hasSteps();
      firstKey = due === undefined || isEarly ? undefined : first;
      if (due !== undefined && !isEarly) {
        const answer = await use(due);
        if (answer !== null) return answer;
        wasSlower = true;
        continue;
      }
      const times = listed.rows.map(({ key }) => dueMsOf(queue, key));
      const areAllDue = times.every((dueMs) => dueMs <= nowMs);
      // Other takers of this node are claiming all listed jobs. The next listing is longer.
      if (areAllDue && listed.more && !isEarly) continue;
      if (nowMs >= endMs) return null;
      const next = times.map((dueMs) => (dueMs <= nowMs ? nowMs + againMs : dueMs));
      const failure = await untilDue(this.#store, () => this.#options.time().ms, {
        queue,
        since: listed.revision,
        signal: gone,
        untilMs: Math.min(endMs, ...next),
      });
      if (failure !== null) return notApplied(failure);
    }
  }

  #below(count: number): number {
    return (this.#options.random.bytes(1)[0] ?? 0) % count;
  }

  /** The jobs that are due first. Takers that ask at the same time share one listing. */
  #look(queue: string): Promise<ListAnswer> {
    const known = this.#looks.get(queue);
    if (known !== undefined) return known;
    const look = this.#lookSoon(queue);
    this.#looks.set(queue, look);
    return look;
  }

  async #lookSoon(queue: string): Promise<ListAnswer> {
    for (let turn = 0; turn < sharedTurns; turn++) await Promise.resolve();
    this.#looks.delete(queue);
    return this.#store.list({ prefix: duePrefix(queue), limit: seenMax + this.#claiming.size });
  }

  /** Takes a job, because `due` is due. Returns null if there is nothing to take after all. */
  async #claim(
    queue: string,
    due: Row,
    { leaseMs, gone }: Pick<Taking, "leaseMs" | "gone">,
  ): Promise<Result<{ readonly job: TakenJob | null }> | null> {
    const from = tokenOfDueKey(queue, due.key);
    const before = jobStateIn(due.value);
    this.#claiming.add(due.key);
    try {
      if (isUsedUp(before)) {
        const failed = await this.#failOrPostpone(queue, from, before);
        return failed.ok || failed.code === "conflict" ? null : failed;
      }
      const nowMs = this.#options.time().ms;
      const taken = await this.exchange.takeOne({ queue, leaseMs, gone }, { row: due, nowMs });
      if (!taken.ok) return taken;
      const [job] = taken.jobs;
      if (job === undefined) return null;
      if (!gone.aborted) return { ok: true, job };
      // The client does not learn that it has the job, so the job is the first again.
      const { token, isSuspect = false } = job;
      await this.giveBack(queue, token, {
        delayMs: undefined,
        wasTried: false,
        isSuspect,
        once: {},
      });
      return { ok: true, job: null };
    } finally {
      this.#claiming.delete(due.key);
    }
  }

  /** The token of the same job, due after `ms`. It differs from `token`. */
  #tokenAfter(token: string, ms: number): string {
    const { dueMs, id } = partsOfToken(token) ?? { dueMs: 0, id: "" };
    const at = this.#options.time().ms + ms;
    return jobToken(at === dueMs ? at + 1 : at, id);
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
    { delayMs, wasTried = true, isSuspect = false, once }: GivingBack,
  ): Promise<MovedAnswer> {
    const state = await this.#stateOf(queue, token);
    if ("ok" in state) return state;
    const move = (to: string, next: JobState): Promise<MovedAnswer> => {
      const marked: JobState = isSuspect ? { ...next, isTaken: true } : next;
      return this.#moved(queue, moveOf(queue, { from: token, to, state: marked }), once);
    };
    if (!wasTried) {
      const to = delayMs ? this.#tokenAfter(token, delayMs) : await this.#firstToken(queue, token);
      return typeof to === "string" ? move(to, untriedState(state)) : to;
    }
    if (isUsedUp(state)) return this.#fail(queue, token, state, once);
    const pauseMs = delayMs ?? state.retryMs?.[state.attempt - 1] ?? pauseMsDefault;
    return move(this.#tokenAfter(token, pauseMs), triedState(state));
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
    const firstMs = await this.#firstMs(queue);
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
    const failure = answers.find((answer): answer is Failure => !answer.ok && answer !== lost);
    if (failure === undefined) return { ok: true, givenBack: answers.map(({ ok }) => ok) };
    const mayHaveMoved = answers.some((answer) => answer.ok || answer.outcome === "unknown");
    return mayHaveMoved ? { ...failure, outcome: "unknown" } : failure;
  }

  /** The token of the same job, due before all others. */
  async #firstToken(queue: string, token: string): Promise<string | Failure> {
    const firstMs = await this.#firstMs(queue);
    return typeof firstMs === "number" ? tokenAt(token, firstMs - 1) : firstMs;
  }

  /** A job that is due before this time is due now, and before all others. A job was the first when it was taken. */
  async #firstMs(queue: string): Promise<number | Failure> {
    const listed = await this.#store.list({ prefix: duePrefix(queue), limit: 1 });
    if (!listed.ok) return notApplied(listed);
    const times = listed.rows.map(({ key }) => dueMsOf(queue, key));
    return Math.min(this.#options.time().ms, ...times);
  }

  /** Deletes the job. Without a taker, this cancels it. */
  async finish(queue: string, token: string, once: JobWrite): Promise<MovedAnswer> {
    return this.#moved(queue, finishOf(queue, token), once);
  }

  /**
   * If no job has this token, the transaction says so. A repeated request must get as far as that, because its first
   * try may have moved the job.
   */
  async #stateOf(queue: string, token: string): Promise<JobState | Failure> {
    const nowMs = await this.#now();
    if (typeof nowMs !== "number") return nowMs;
    const answer = await this.#store.get(dueKey(queue, token));
    if (!answer.ok) return notApplied(answer);
    return answer.row === null ? { attempt: 0 } : jobStateIn(answer.row.value);
  }

  async #fail(queue: string, token: string, state: JobState, once: JobWrite): Promise<MovedAnswer> {
    const value = await this.#store.get(valueKeyOfJob(queue, token));
    if (!value.ok) return notApplied(value);
    const about = { token, state, found: value.row, nowMs: this.#options.time().ms };
    return this.#moved(queue, lastMoveOf(queue, about), once);
  }

  /** A job that fails into several keys needs space. Without it the job waits, so that it holds up no other job. */
  async #failOrPostpone(queue: string, token: string, state: JobState): Promise<MovedAnswer> {
    const failed = await this.#fail(queue, token, state, {});
    if (failed.ok || failed.code !== "no_space") return failed;
    const to = this.#tokenAfter(token, pauseMsDefault);
    return this.#moved(queue, moveOf(queue, { from: token, to, state }), {});
  }

  async #moved(
    queue: string,
    transaction: TransactionCommand,
    once: JobWrite,
  ): Promise<MovedAnswer> {
    const answer = await this.#store.transact(transaction, once);
    if (!answer.ok) return answer;
    if (!answer.succeeded) return lost;
    return { ok: true, token: tokenInResults(queue, answer.results), revision: answer.revision };
  }

  // ------------------------------------------------------------------ counting

  /** How many jobs may be taken now, and how many are taken or wait for their time. */
  async count(queue: string): Promise<JobCountAnswer> {
    const prefix = duePrefix(queue);
    const timeMs = this.#options.time().ms;
    const now = dueKey(queue, jobToken(timeMs + 1, ""));
    const due = await this.#store.count({ prefix, end: now });
    if (!due.ok) return due;
    const later = await this.#store.count({ prefix, start: now });
    if (!later.ok) return later;
    return { ok: true, due: due.count, later: later.count, timeMs, revision: due.revision };
  }
}

/**
 * The tokens of jobs that are added together. They follow from the token of the first job, so the stored result of the
 * request needs only that one. The ids of the others end with their position.
 */
function tokensFrom(first: string, jobs: readonly NewJob[]): string[] {
  const { dueMs, id } = partsOfToken(first) ?? { dueMs: 0, id: "" };
  const addedMs = dueMs - (jobs[0]?.delayMs ?? 0);
  return jobs.map(({ delayMs }, at) =>
    at === 0 ? first : jobToken(addedMs + delayMs, id + at.toString(16).padStart(2, "0")),
  );
}

interface UntilDue {
  readonly queue: string;
  /** The revision at which the known jobs were read. */
  readonly since: number;
  /** The time at which the wait ends at the latest. */
  readonly untilMs: number;
  readonly signal: AbortSignal;
}

/**
 * Waits until a job may be due: one that is known, or one that is added or given back meanwhile.
 * Returns null when it is time to look again.
 */
async function untilDue(
  store: Pick<Store, "watch">,
  timeMs: () => number,
  { queue, signal, since, untilMs }: UntilDue,
): Promise<Failure | null> {
  let next: Earlier = { since, dueMs: untilMs };
  for (;;) {
    const forMs = next.dueMs - timeMs();
    if (forMs <= 0 || signal.aborted) return null;
    const prefix = duePrefix(queue);
    const watch = await store.watch({ prefix, since: next.since, forMs, signal });
    // Without the history, the jobs have to be read again.
    if (!watch.ok) return watch.code === "compacted" ? null : watch;
    const heard = await earlierIn(watch.batches, queue, next.dueMs);
    if (heard === null || "ok" in heard) return heard;
    next = heard;
  }
}

interface Earlier {
  readonly dueMs: number;
  readonly since: number;
}

/** The first job that is due before `untilMs`. Null if the watch ends without one. */
async function earlierIn(
  batches: WatchBatches,
  queue: string,
  untilMs: number,
): Promise<Earlier | Failure | null> {
  for await (const batch of batches) {
    for (const event of batch) {
      if (event.type === "over") return event.failure;
      if (event.type !== "put") continue;
      const { dueMs } = partsOfToken(tokenOfDueKey(queue, event.key)) ?? { dueMs: Infinity };
      // Other jobs may have the same revision, so the next watch begins before it.
      if (dueMs < untilMs) return { dueMs, since: event.revision - 1 };
    }
  }
  return null;
}
