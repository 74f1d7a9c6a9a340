/**
 * Finishes a batch of jobs and takes the next ones, in one transaction.
 *
 *   1. A linearizable listing finds the jobs that are due first. The node reserves them against its other takers, and
 *      reads their values from its own data.
 *   2. The transaction requires that every job still has its token. If one has not, it changes nothing, and tells which
 *      of the jobs to finish are lost. The next round goes on without them. If none is lost, it chooses other jobs to take.
 *   3. All taken jobs are due at the end of the same lease, and their rows have the revision of the transaction. By these
 *      two, the node finds the jobs of the answer.
 *
 * Each round has an idempotency key that follows from the key of the request. So a repeated request gets the stored
 * results round by round, whichever jobs it would choose itself, and step 3 finds the jobs of the first try.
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
import { dueMsOf, freeJobs, isUsedUp, jobStateIn, takenState } from "./job-state.ts";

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

/** Values by their keys, in the order in which their jobs were due. */
type JobValues = Map<string, Row>;

/** After this number of rounds a request takes no jobs, so that other takers cannot keep it from finishing its own. */
const takingRoundsMax = 3;

/** A read that follows a linearizable one, or a write, on the same node. */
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
      const values: JobValues = new Map();
      const count = round < takingRoundsMax ? asked.count : 0;
      const answer = await this.#transact(
        { ...asked, finish, count },
        { values, wasSlower, once: round === 0 ? once : scopedTo(`round ${round}`, once) },
      );
      if (!answer.ok) return answer;
      if (answer.succeeded) {
        const jobs = await this.#takenBy(asked.queue, answer, values);
        if (!Array.isArray(jobs)) return { ...jobs, outcome: "unknown" };
        const ended = new Set(finish);
        return { ok: true, finished: asked.finish.map((token) => ended.has(token)), jobs };
      }
      const isHeld = answer.results.map((each) => each.op === "revision" && each.revision !== null);
      // A job to finish that is lost is no sign of another taker, so the next round still takes the oldest jobs.
      wasSlower = isHeld.every(Boolean);
      finish = finish.filter((_, at) => isHeld[at]);
    }
  }

  /** Runs one round. `values` gets the values of the jobs that it tries to take. */
  async #transact(
    asked: Asked,
    { values, wasSlower, once }: { values: JobValues; wasSlower: boolean; once: JobWrite },
  ): Promise<TransactionAnswer> {
    const { store, claiming } = this.#port;
    const { queue, finish, count, leaseMs, gone } = asked;
    if (count === 0) return store.transact(exchangeOf(queue, finish, []), once);
    const due = await this.#reserve(asked, wasSlower);
    if (!due.ok) return notApplied(due);
    try {
      const claims = await this.#claimsOf(queue, due.rows, { values, endMs: due.nowMs + leaseMs });
      if (!Array.isArray(claims)) return notApplied(claims);
      // An empty transaction is written too, because its key may have the result of an earlier try.
      return await store.transact(exchangeOf(queue, finish, gone.aborted ? [] : claims), once);
    } finally {
      for (const { key } of due.rows) claiming.delete(key);
    }
  }

  /** Adds the keys of at most `count` due jobs to `claiming`, and returns their rows. */
  async #reserve(
    { queue, finish, count }: Asked,
    wasSlower: boolean,
  ): Promise<Result<{ readonly rows: readonly Row[]; readonly nowMs: number }>> {
    const { store, claiming, now, below, seenMax } = this.#port;
    // Takers on other nodes begin with the oldest job too.
    const wanted = count + (wasSlower ? below(seenMax) : 0);
    // A job to finish is due if its lease has ended.
    const own = new Set(finish.map((token) => dueKey(queue, token)));
    const { listRowsMax } = defaultLimits;
    for (let rowsMax = wanted + claiming.size, read = {}; ; rowsMax *= 2, read = local) {
      const limit = Math.min(rowsMax, listRowsMax);
      const listed = await store.list({ prefix: duePrefix(queue), limit, ...read });
      if (!listed.ok) return listed;
      const nowMs = await now();
      if (typeof nowMs !== "number") return nowMs;
      const times = listed.rows.map(({ key }) => dueMsOf(queue, key));
      const free = freeJobs(queue, listed.rows, { nowMs, claiming }).filter(
        ({ key }) => !own.has(key),
      );
      const hasAll = times.length < limit || times.some((ms) => ms > nowMs && ms !== Infinity);
      if (free.length < wanted && !hasAll && limit < listRowsMax) continue;
      const rows = free.slice(0, wanted).slice(-count);
      for (const { key } of rows) claiming.add(key);
      return { ok: true, rows, nowMs };
    }
  }

  /** The moves that take the jobs until `endMs`, as far as their values fit. Ends the jobs that cannot be taken. */
  async #claimsOf(
    queue: string,
    rows: readonly Row[],
    { values, endMs }: { values: JobValues; endMs: number },
  ): Promise<JobMove[] | Failure> {
    const { store, fail } = this.#port;
    const claims: JobMove[] = [];
    const endings: Promise<Result<object>>[] = [];
    let bytes = 0;
    for (const row of rows) {
      const from = tokenOfDueKey(queue, row.key);
      const state = jobStateIn(row.value);
      const value = await store.get(valueKeyOfJob(queue, from), local);
      if (!value.ok) return value;
      bytes += value.row?.value.byteLength ?? 0;
      if (bytes > defaultLimits.jobBatchBytesMax) break;
      if (value.row === null) endings.push(store.transact(removalOf(queue, from)));
      else if (isUsedUp(state)) endings.push(fail(queue, from, state));
      else {
        values.set(value.row.key, value.row);
        claims.push({ from, to: tokenAt(from, endMs), state: takenState(state) });
      }
    }
    const ended = await Promise.all(endings);
    return ended.find((each): each is Failure => !each.ok && each.code !== "conflict") ?? claims;
  }

  /** The jobs that a transaction has taken, and that no other taker has taken since. */
  async #takenBy(
    queue: string,
    { results, revision }: Extract<TransactionAnswer, { ok: true }>,
    values: JobValues,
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
        const key = valueKeyOfJob(queue, token);
        const known = values.get(key);
        const value = known ? ({ ok: true, row: known } as const) : await store.get(key, local);
        if (!value.ok) return value;
        const { attempt } = jobStateIn(row.value);
        if (value.row !== null) jobs.push({ token, attempt, value: value.row });
      }
      ({ last: after, more } = listed);
    }
    // The listing has the order of the ids. That in which the jobs were due is known for those that this try has chosen.
    const places = new Map<object, number>([...values.values()].map((row, at) => [row, at]));
    return jobs.sort((a, b) => (places.get(a.value) ?? -1) - (places.get(b.value) ?? -1));
  }
}
