/**
 * Finishes and takes jobs until the feature `job-steps` is in force. The node chooses the jobs, because older members know
 * only plain transactions.
 *
 *   1. A linearizable listing finds the jobs that are due first. The node reserves them against its other takers.
 *   2. The transaction requires that every job still has its token. If one has not, it changes nothing, and tells which
 *      of the jobs to finish are lost.
 *   3. All taken jobs are due at the end of the same lease, and their rows have the revision of the transaction. By these
 *      two, the node finds the jobs of a stored result.
 */

import { defaultLimits } from "../../limits.ts";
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
import { isUsedUp, jobStateIn, takenState } from "../../state/jobs/job-state.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import { recentClocks, type JobSurroundings } from "../../store/job-surroundings.ts";
import type { JobWrite, Taking } from "../../store/jobs.ts";
import type { Store, TransactionAnswer } from "../../store/store.ts";
import { exchangeOf, removalOf, tokenInResults, type JobMove } from "./job-moves.ts";
import { dueMsOf, randomBelow, seenMax } from "./job-search.ts";
import { local } from "./queue-lanes.ts";

/** The parts of `JobQueues` that finishing and taking jobs needs. */
export interface JobExchangePort {
  readonly store: Store;
  /** The keys of jobs that this node is claiming for a taker. */
  readonly claiming: Set<string>;
  readonly node: JobSurroundings;
  /** Ends a job that has no try left, or adds the occurrence of a schedule. */
  readonly settle: (queue: string, token: string, state: JobState) => Promise<Result<object>>;
}

export interface AskedJobs extends Pick<Taking, "leaseMs" | "gone"> {
  readonly queue: string;
  /** Different tokens. */
  readonly finish: readonly string[];
  /** Maximum number of jobs to take. */
  readonly count: number;
}

/** The answer of a transaction. */
export interface JobRound {
  readonly answer: TransactionAnswer;
  /** The new tokens of the jobs that this node has chosen, in the order in which they were due. */
  readonly chosen: readonly string[];
}

export class ListedClaims {
  readonly #port: JobExchangePort;

  constructor(port: JobExchangePort) {
    this.#port = port;
  }

  /** Steps 1 and 2. `wasSlower`: another taker has got a job that the last round had chosen. */
  async listAndClaim(asked: AskedJobs, wasSlower: boolean, once: JobWrite): Promise<JobRound> {
    if (asked.count === 0) return this.#transact(asked, [], once);
    const due = await this.#reserve(asked, wasSlower);
    if (!due.ok) return { answer: notApplied(due), chosen: [] };
    try {
      return await this.claim(asked, due, once);
    } finally {
      for (const { key } of due.rows) this.#port.claiming.delete(key);
    }
  }

  /** Step 2, for the reserved `rows`. */
  async claim(
    asked: AskedJobs,
    { rows, nowMs }: { readonly rows: readonly Row[]; readonly nowMs: number },
    once: JobWrite,
  ): Promise<JobRound> {
    const claims = await this.#claimsOf(asked.queue, rows, nowMs + asked.leaseMs);
    if (!Array.isArray(claims)) return { answer: notApplied(claims), chosen: [] };
    return this.#transact(asked, asked.gone.aborted ? [] : claims, once);
  }

  /** An empty transaction is written too, because its key may have the result of an earlier try. */
  async #transact(
    { queue, finish }: AskedJobs,
    claims: readonly JobMove[],
    once: JobWrite,
  ): Promise<JobRound> {
    const answer = await this.#port.store.transact(exchangeOf(queue, finish, claims), once);
    return { answer, chosen: claims.map(({ to }) => to) };
  }

  /** Adds the keys of at most `count` due jobs to `claiming`, and returns their rows. */
  async #reserve(
    { queue, finish, count }: AskedJobs,
    wasSlower: boolean,
  ): Promise<Result<{ readonly rows: readonly Row[]; readonly nowMs: number }>> {
    const { store, claiming, node } = this.#port;
    // Takers on other nodes begin with the oldest job too.
    const wanted = count + (wasSlower ? randomBelow(node, seenMax) : 0);
    // A job to finish is due if its lease has ended.
    const own = new Set(finish.map((token) => dueKey(queue, token)));
    const { listRowsMax } = defaultLimits;
    for (let rowsMax = wanted + claiming.size, read = {}; ; rowsMax *= 2, read = local) {
      const limit = Math.min(rowsMax, listRowsMax);
      const listed = await store.list({ prefix: duePrefix(queue), limit, ...read });
      if (!listed.ok) return listed;
      const clocks = await recentClocks(store, node);
      if ("ok" in clocks) return clocks;
      const nowMs = clocks.logMs;
      const times = listed.rows.map(({ key }) => dueMsOf(queue, key, clocks));
      const free = listed.rows.filter(
        ({ key }, at) => (times[at] ?? Infinity) <= nowMs && !claiming.has(key) && !own.has(key),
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
    endMs: number,
  ): Promise<JobMove[] | Failure> {
    const { store, settle } = this.#port;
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
      else if (isUsedUp(state)) endings.push(settle(queue, from, state));
      else claims.push({ from, to: tokenAt(from, endMs), state: takenState(state, false) });
    }
    const ended = await Promise.all(endings);
    return ended.find((each): each is Failure => !each.ok && each.code !== "conflict") ?? claims;
  }

  /** Step 3: the tokens of the jobs that a transaction has taken. */
  async tokensOf(
    queue: string,
    { results, revision }: Extract<TransactionAnswer, { ok: true }>,
    chosen: readonly string[],
  ): Promise<string[] | Failure> {
    const first = partsOfToken(tokenInResults(queue, results) ?? "");
    if (first === null) return [];
    const prefix = dueKey(queue, jobToken(first.dueMs, ""));
    const tokens: string[] = [];
    for (let after: string | null = null, more = true; more;) {
      const listed = await this.#port.store.list({ prefix, after, ...local });
      if (!listed.ok) return listed;
      const own = listed.rows.filter((row) => row.revision === revision);
      tokens.push(...own.map(({ key }) => tokenOfDueKey(queue, key)));
      ({ last: after, more } = listed);
    }
    // The listing has the order of the ids. That in which the jobs were due is known for those that this try has chosen.
    return tokens.sort((a, b) => chosen.indexOf(a) - chosen.indexOf(b));
  }
}
