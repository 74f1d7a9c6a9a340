/**
 * Keeps scans from blocking the thread while the disk is slow. A response shows one revision, so its rows must be read
 * without an entry in between. That is quick only if they are cached.
 *
 *   1. *Attempt*: the whole read runs. It is interrupted if it has waited a few milliseconds, or is very large.
 *   2. The rest of the interrupted scan is prefetched.
 *   3. *Rehearsal*: a list or a count reads its rest in slices of a few milliseconds. That caches what no prefetch reaches,
 *      such as the history and the first row of each group.
 *   4. The next attempt follows. It is not interrupted before it has come further than all slices before.
 *
 * So each response is the result of one whole attempt, and writes cannot keep a read from ending. A few listings of the newest
 * rows keep what their slices have read (`kept-rows.ts`). All other reads hold no rows while they wait.
 *
 * The slices of all replicas share `ResponseBudget.scanTime`, which is half of the thread, and which builds and sweeps yield to. The checks of rows and of the log, and
 * the count for `kv_keys`, have slices of 1 ms and a tenth of the thread. A slice can exceed its time by one statement, which
 * reads at most 16 rows. Applying an entry and the reads of a method are never interrupted.
 *
 * An attempt is interrupted after 4 ms of waiting, or after about 30 ms in all. The clock decides only when a read responds,
 * so pages have the same size on every disk. A count reads only the index of keys and its twin. Two listings at a time keep
 * the rows of their slices, and repeat only the keys that have changed. Other scans, such as those at a revision, repeat up
 * to 10,000 cached rows in one slice.
 */

import type { Query } from "../../state/commands/command.ts";
import type { Prefetcher } from "../../state/port/prefetch.ts";
import type { Failure } from "../../store/failure.ts";
import type { ReadMeter, ResponseBudget, RoomWait } from "../../budget/response-budget.ts";
import type { KeyFollower } from "../../state/port/changes.ts";
import { KeptRows } from "./kept-rows.ts";
import { needsOf, ReadSlice, sliceMs, SliceOver, type SliceRules } from "./read-slice.ts";
import { viewOf } from "../../state/declared/view.ts";

/** A read without effects. It may be called several times. */
export type SlicedRead<T> = (meter: ReadMeter, slice: ReadSlice) => T;

export interface SlicedOptions {
  readonly wait?: RoomWait | undefined;
  /** The only query of the read. If the data is cold, its rows are prefetched first. */
  readonly query?: Query | undefined;
  /** Set if `query` reads the newest rows. `timeMs` returns their log time. */
  readonly newest?: { readonly followers: Set<KeyFollower>; readonly timeMs: () => number } | null;
}

/** Maximum listings of a node that keep rows. Each may hold some megabytes. */
const keepingMax = 2;
/** Writes may outdate kept rows again and again, so only this many attempts use them. */
const keptAttemptsMax = 3;
/** After the kept rows, a listing looks for one more row. That must not start another rehearsal. */
const readsAfterKept = 4;

export class SlicedReads {
  readonly #responses: ResponseBudget;
  readonly #rows: Prefetcher;
  readonly #mustWait = (): boolean => this.#responses.scanTime.isSpent;

  constructor(responses: ResponseBudget, rows: Prefetcher) {
    this.#responses = responses;
    this.#rows = rows;
  }

  /** Calls `read` when its response has room, until it is not interrupted. */
  read<T>(read: SlicedRead<T>, options: SlicedOptions = {}): T | Promise<T | Failure> {
    const { query, wait } = options;
    // A prefetch of cached rows costs half as much as their scan.
    const needs = query === undefined || !this.#rows.isCold ? [] : needsOf(query);
    const fetching = needs.length === 0 ? null : this.#rows.prefetch(needs);
    if (fetching === null) return this.#begin(read, options);
    return whileWaiting(wait, new Promise<void>(fetching)).then(() => this.#begin(read, options));
  }

  #begin<T>(read: SlicedRead<T>, { query, newest, wait }: SlicedOptions): T | Promise<T | Failure> {
    const responses = this.#responses;
    // Kept rows follow the changes of their keys, which are not reported for the rows of a view.
    if (
      query?.type !== "list" ||
      viewOf(query) !== undefined ||
      !newest ||
      responses.keepingCount >= keepingMax
    ) {
      return this.#run(read, wait, undefined);
    }
    const kept = new KeptRows(query, newest.timeMs);
    const found = this.#run(read, wait, kept);
    if (!(found instanceof Promise)) return found;
    responses.keepingCount++;
    newest.followers.add(kept);
    return found.finally(() => {
      responses.keepingCount--;
      newest.followers.delete(kept);
    });
  }

  #run<T>(
    read: SlicedRead<T>,
    wait: RoomWait | undefined,
    kept: KeptRows | undefined,
  ): T | Promise<T | Failure> {
    const finish = <Found>(found: Found | ReadSlice): Found | Promise<T | Failure> =>
      found instanceof ReadSlice ? this.#continue(read, found, { wait, kept }) : found;
    const rules = { cachedReads: 0, isAttempt: true, mustWait: this.#mustWait, kept };
    const found = this.#attempt(read, rules, wait);
    return found instanceof Promise ? found.then(finish<T | Failure>) : finish<T>(found);
  }

  /** Returns the slice if it was interrupted. */
  #attempt<T>(read: SlicedRead<T>, rules: SliceRules, wait: RoomWait | undefined) {
    return this.#responses.read((meter) => {
      const { slice, result } = this.#runSlice((timer) => read(meter, timer), rules);
      if (result === slice) meter.bytes = 0;
      // A result without room is dropped, and the read may wait long.
      else rules.kept?.replaced();
      return result;
    }, wait);
  }

  #runSlice<T>(
    run: (slice: ReadSlice) => T,
    rules: SliceRules,
  ): { slice: ReadSlice; result: T | ReadSlice } {
    const { scanTime } = this.#responses;
    const slice = new ReadSlice(scanTime.clock, rules);
    try {
      const result = run(slice);
      // Reading cached rows at the first attempt is ordinary work.
      scanTime.spend(rules.isAttempt && rules.cachedReads === 0 ? slice.waitedMs : slice.elapsedMs);
      return { slice, result };
    } catch (error) {
      if (!(error instanceof SliceOver)) throw error;
      slice.stop();
      scanTime.spend(slice.elapsedMs);
      return { slice, result: slice };
    }
  }

  async #continue<T>(
    read: SlicedRead<T>,
    first: ReadSlice,
    { wait, kept }: { wait: RoomWait | undefined; kept: KeptRows | undefined },
  ): Promise<T | Failure> {
    let found: T | Failure | ReadSlice = first;
    for (let attempt = 1; found instanceof ReadSlice; attempt++) {
      const used = attempt <= keptAttemptsMax ? kept : undefined;
      const reads: number = await whileWaiting(wait, this.#rehearse(found, used));
      const cachedReads = used === undefined ? reads : Math.min(reads, readsAfterKept);
      const rules: SliceRules = { cachedReads, isAttempt: true, kept: used };
      found = await this.#responses.scanTime.run<T | Failure | ReadSlice>(() =>
        this.#attempt(read, rules, wait),
      );
    }
    return found;
  }

  /** Caches the rest of an interrupted attempt. Returns how many of its reads are cached then. */
  async #rehearse(attempt: ReadSlice, kept: KeptRows | undefined): Promise<number> {
    let { reads, rest } = attempt;
    await this.#fetchFor(attempt);
    for (let cachedReads = 0; rest !== null;) {
      const [run, rules] = [rest, { cachedReads, isAttempt: false, kept }];
      const { slice, result } = await this.#responses.scanTime.run(() =>
        this.#runSlice(run, rules),
      );
      reads += slice.passed;
      if (result !== slice) break;
      // A slice that has reached no row is repeated, and gets further then.
      cachedReads = slice.passed === 0 ? slice.reads : 0;
      if (slice.passed > 0) rest = slice.rest;
      if (slice.listsGroups && slice.waitedMs > sliceMs / 2) await this.#fetchFor(slice);
    }
    return attempt.keptReads + reads;
  }

  async #fetchFor({ needs }: ReadSlice): Promise<void> {
    const fetching = needs.length === 0 ? null : this.#rows.prefetch(needs);
    if (fetching !== null) await new Promise<void>(fetching);
  }
}

/** A read without rows of earlier slices needs no slot while it waits for the disk. */
const whileWaiting = <T>(wait: RoomWait | undefined, waiting: Promise<T>): Promise<T> =>
  wait?.heldBytes === 0 && wait.during !== undefined ? wait.during(waiting) : waiting;
