/**
 * Finishes a batch of jobs and takes the next ones, in one transaction.
 *
 *   1. A listing finds the jobs that are due first, and the node reserves them against its other takers. If there are jobs
 *      to finish, the listing is local, so that they wait for no other node before their write.
 *   2. The transaction requires that every job still has its token. If one has not, it changes nothing, and tells which
 *      of the jobs to finish are lost. The next round goes on without them. If none is lost, it chooses other jobs to take.
 *   3. After its own write, the node has all writes that were acknowledged before the request. If a local listing has
 *      missed a job that is due before a taken one, the taken jobs return to their places, and the answer has none.
 *   4. All taken jobs are due at the end of the same lease, and their rows have the revision of the transaction. By these
 *      two, the node finds the jobs of the answer, and reads their values.
 *
 * Each round has an idempotency key that follows from the key of the request. So a repeated request gets the stored
 * results round by round, whichever jobs it would choose itself, and step 4 finds the jobs of the first try.
 */

import { scopedTo } from "../../api/access/key-scope.ts";
import { defaultLimits } from "../../limits.ts";
import {
  dueKey,
  duePrefix,
  jobToken,
  partsOfToken,
  tokenAt,
  tokenOfDueKey,
  type JobState,
} from "../../state/commands/job-rows.ts";
import type { Row } from "../../state/commands/row.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import type { JobWrite, MovedAnswer, TakenJob, Taking } from "../../store/jobs.ts";
import type { ReadOptions } from "../../store/options.ts";
import type { Store, TransactionAnswer } from "../../store/store.ts";
import { exchangeOf, removalOf, tokenInResults, valueKeyOfJob, type JobMove } from "./job-moves.ts";
import { dueMsOf, freeJobs, isUsedUp, jobStateIn } from "./job-state.ts";

/** The parts of `JobQueues` that a batch shares with the takers of single jobs. */
export interface JobExchangePort {
  readonly store: Store;
  /** The keys of jobs that this node is claiming for a taker. */
  readonly claiming: Set<string>;
  /** The time of the log, or why it is unknown. */
  readonly now: () => Promise<number | Failure>;
  /** Ends a job that has no try left. */
  readonly fail: (queue: string, token: string, state: JobState) => Promise<MovedAnswer>;
  /** A random whole number from 0 to before `count`. */
  readonly below: (count: number) => number;
  /** A taker that was slower than another one skips fewer jobs than this. */
  readonly seenMax: number;
}

interface Asked extends Pick<Taking, "leaseMs" | "gone"> {
  readonly queue: string;
  /** Different tokens. */
  readonly finish: readonly string[];
  /** Maximum number of jobs to take. */
  readonly count: number;
}

interface Round {
  /**
   * How new the listing is. `current`: local, after a write of this request. `unconfirmed`: local, so it may lack writes
   * that were acknowledged before the request.
   */
  readonly view: "linearizable" | "current" | "unconfirmed";
  readonly wasSlower: boolean;
  readonly once: JobWrite;
  /** Gets the tokens of the jobs that the round tries to take, in the order in which they were due. */
  readonly chosen: string[];
}

interface Claim extends JobMove {
  /** The state of the job before it was taken. */
  readonly before: JobState;
}

/** After this number of rounds a request takes no jobs, so that other takers cannot keep it from finishing its own. */
const takingRoundsMax = 4;

const local: ReadOptions = { level: "local" };

export class JobExchange {
  readonly #port: JobExchangePort;

  constructor(port: JobExchangePort) {
    this.#port = port;
  }

  /** `finished` has an element for each token in `finish`: false if the job is lost. */
  async run(
    asked: Asked,
    once: JobWrite,
  ): Promise<Result<{ readonly finished: boolean[]; readonly jobs: TakenJob[] }>> {
    let { finish } = asked;
    let wasSlower = false;
    for (let round = 0; ; round++) {
      const chosen: string[] = [];
      const count = round < takingRoundsMax ? asked.count : 0;
      const view = round > 0 ? "current" : finish.length > 0 ? "unconfirmed" : "linearizable";
      const answer = await this.#transact(
        { ...asked, finish, count },
        { view, chosen, wasSlower, once: round === 0 ? once : scopedTo(`round ${round}`, once) },
      );
      if (!answer.ok) return answer;
      if (answer.succeeded) {
        const jobs = await this.#takenBy(asked.queue, answer, chosen);
        if (!Array.isArray(jobs)) return { ...jobs, outcome: "unknown" };
        const ended = new Set(finish);
        return { ok: true, finished: asked.finish.map((token) => ended.has(token)), jobs };
      }
      const isHeld = answer.results.map((each) => each.op === "revision" && each.revision !== null);
      // A lost job to finish and old data are no signs of another taker, so the next round still takes the oldest jobs.
      wasSlower = view !== "unconfirmed" && isHeld.every(Boolean);
      finish = finish.filter((_, at) => isHeld[at]);
    }
  }

  async #transact(asked: Asked, round: Round): Promise<TransactionAnswer> {
    const { store, claiming } = this.#port;
    const { queue, finish, count, leaseMs, gone } = asked;
    if (count === 0) return store.transact(exchangeOf(queue, finish, []), round.once);
    const due = await this.#reserve(asked, round);
    if (!due.ok) return notApplied(due);
    try {
      const possible = await this.#claimsOf(queue, due.rows, due.nowMs + leaseMs);
      if (!Array.isArray(possible)) return notApplied(possible);
      const claims = gone.aborted ? [] : possible;
      round.chosen.push(...claims.map(({ to }) => to));
      // An empty transaction is written too, because its key may have the result of an earlier try.
      const answer = await store.transact(exchangeOf(queue, finish, claims), round.once);
      if (!answer.ok || !answer.succeeded || round.view !== "unconfirmed") return answer;
      const revisions = { listed: due.revision, written: answer.revision };
      const failure = await this.#keepOrder(queue, claims, revisions);
      return failure === null ? answer : { ...failure, outcome: "unknown" };
    } finally {
      for (const { key } of due.rows) claiming.delete(key);
    }
  }

  /** Adds the keys of at most `count` due jobs to `claiming`, and returns their rows. */
  async #reserve(
    { queue, finish, count }: Asked,
    { view, wasSlower }: Round,
  ): Promise<Result<{ rows: readonly Row[]; nowMs: number; revision: number }>> {
    const { store, claiming, now, below, seenMax } = this.#port;
    // Takers on other nodes begin with the oldest job too.
    const wanted = count + (wasSlower ? below(seenMax) : 0);
    // A job to finish is due if its lease has ended.
    const own = new Set(finish.map((token) => dueKey(queue, token)));
    const { listRowsMax } = defaultLimits;
    let read = view === "linearizable" ? {} : local;
    for (let rowsMax = wanted + claiming.size; ; rowsMax *= 2, read = local) {
      const limit = Math.min(rowsMax, listRowsMax);
      const listed = await store.list({ prefix: duePrefix(queue), limit, ...read });
      if (!listed.ok) return listed;
      const nowMs = await now();
      if (typeof nowMs !== "number") return nowMs;
      const free = freeJobs(queue, listed.rows, { nowMs, claiming }).filter(
        ({ key }) => !own.has(key),
      );
      const mayHaveMore = free.length < wanted && listed.rows.length === limit;
      if (mayHaveMore && limit < listRowsMax && !hasLaterJob(queue, listed.rows, nowMs)) continue;
      const rows = free.slice(0, wanted).slice(-count);
      for (const { key } of rows) claiming.add(key);
      return { ok: true, rows, nowMs, revision: listed.revision };
    }
  }

  /** The moves that take the jobs until `endMs`, as far as their values fit. Ends the jobs that cannot be taken. */
  async #claimsOf(queue: string, rows: readonly Row[], endMs: number): Promise<Claim[] | Failure> {
    const { store, fail } = this.#port;
    const claims: Claim[] = [];
    const endings: Promise<Result<object>>[] = [];
    let bytes = 0;
    for (const row of rows) {
      const from = tokenOfDueKey(queue, row.key);
      const before = jobStateIn(row.value);
      const value = await store.get(valueKeyOfJob(queue, from), local);
      if (!value.ok) return value;
      bytes += value.row?.value.byteLength ?? 0;
      if (bytes > defaultLimits.jobBatchBytesMax) break;
      if (value.row === null) endings.push(store.transact(removalOf(queue, from)));
      else if (isUsedUp(before)) endings.push(fail(queue, from, before));
      else {
        const state = { ...before, attempt: before.attempt + 1 };
        claims.push({ from, to: tokenAt(from, endMs), state, before });
      }
    }
    const ended = await Promise.all(endings);
    return ended.find((each): each is Failure => !each.ok && each.code !== "conflict") ?? claims;
  }

  /** Returns the claimed jobs to their places if a job was put before them between the listing and the transaction. */
  async #keepOrder(
    queue: string,
    claims: readonly Claim[],
    { listed, written }: { listed: number; written: number },
  ): Promise<Failure | null> {
    const { store } = this.#port;
    const last = claims.at(-1);
    if (last === undefined || written <= listed + 1) return null;
    const range = { prefix: duePrefix(queue), end: dueKey(queue, last.from) };
    const earlier = await store.list({ ...range, limit: defaultLimits.listRowsMax, ...local });
    if (!earlier.ok) return earlier;
    const isMissed = ({ key, revision }: Row): boolean =>
      revision > listed && revision < written && dueMsOf(queue, key) !== Infinity;
    if (!earlier.rows.some(isMissed)) return null;
    const returns = claims.map(({ from, to, before }) => ({ from: to, to: from, state: before }));
    const answer = await store.transact(exchangeOf(queue, [], returns));
    return answer.ok ? null : answer;
  }

  /** The jobs that a transaction has taken, and that no other taker has taken since. */
  async #takenBy(
    queue: string,
    { results, revision }: Extract<TransactionAnswer, { ok: true }>,
    chosen: readonly string[],
  ): Promise<TakenJob[] | Failure> {
    const { store } = this.#port;
    const first = partsOfToken(tokenInResults(queue, results) ?? "");
    if (first === null) return [];
    const prefix = dueKey(queue, jobToken(first.dueMs, ""));
    const jobs: TakenJob[] = [];
    for (let after: string | null = null, more = true; more;) {
      const listed = await store.list({ prefix, after, ...local });
      if (!listed.ok) return listed;
      for (const row of listed.rows.filter((each) => each.revision === revision)) {
        const token = tokenOfDueKey(queue, row.key);
        const value = await store.get(valueKeyOfJob(queue, token), local);
        if (!value.ok) return value;
        const { attempt } = jobStateIn(row.value);
        if (value.row !== null) jobs.push({ token, attempt, value: value.row });
      }
      ({ last: after, more } = listed);
    }
    // The listing has the order of the ids. That in which the jobs were due is known for those that this try has chosen.
    const places = new Map(chosen.map((token, at) => [idOf(token), at]));
    const placeOf = ({ token }: TakenJob): number => places.get(idOf(token)) ?? -1;
    return jobs.sort((a, b) => placeOf(a) - placeOf(b));
  }
}

const idOf = (token: string): string => token.slice(token.indexOf("-") + 1);

/** Whether the listing reaches beyond the jobs that are due. */
const hasLaterJob = (queue: string, rows: readonly Row[], nowMs: number): boolean =>
  rows.map(({ key }) => dueMsOf(queue, key)).some((ms) => ms > nowMs && ms !== Infinity);
