/**
 * Listings, counts and reads of the history. They may touch millions of rows, so they run in slices, and the node does its other work between
 * the slices. At most `runningMax` run at the same time, because each may hold some megabytes. The others
 * wait for a slot. A read waits for the leader, or for a revision, before it takes its slot, so that it delays no other.
 *
 * Rows and bytes limit these slices, so that pages are equal on every disk. `sliced-reads.ts` interrupts a slice that waits for the disk.
 *
 * A caller that can continue with a cursor gets a page, or a part of a count, after at most `partSlicesMax` slices. For other
 * callers the read goes on until it has its result, or until the client has gone.
 */

import { Buffer } from "node:buffer";
import type { ListQuery, Query, QueryResult } from "../../state/commands/command.ts";
import { afterKey, compareKeys, type KeyRange } from "../../state/commands/key-range.ts";
import { transactionOf } from "../../state/commands/transaction.ts";
import type { Row } from "../../state/commands/row.ts";
import { placeBefore } from "../../state/keys/page-place.ts";
import type { Limits } from "../../limits.ts";
import type { Clock } from "../../ports.ts";
import { assert } from "../../base/assert.ts";
import { index, type Index } from "../../raft/entry.ts";
import {
  rangeOf,
  type CountOptions,
  type KeyHistoryOptions,
  type ListRowsOptions,
  type QueryAnswer,
  type ReadMeta,
  type ReadOptions,
} from "../../store/options.ts";
import {
  abortedRead,
  badRequest,
  staleFailure,
  type Failure,
  type Result,
} from "../../store/failure.ts";
import type { ReadMeter, RoomWait } from "../../budget/response-budget.ts";
import type { CountAnswer, GetAnswer, KeyHistoryAnswer, ListAnswer } from "../../store/store.ts";
import { historyBehind, lookUpAt, type PastReplica } from "./past-reads.ts";
import { lookUpMetered, lookUpVersionsMetered } from "./metered-reads.ts";
import type { ReadSlice } from "./read-slice.ts";
import type { ReadTimer } from "../../state/rows/rows.ts";
import { Semaphore } from "./semaphore.ts";
import { tooManyReads } from "./failures.ts";
import { delay } from "../../base/delay.ts";
import { viewOf } from "../../state/declared/view.ts";

export interface RangeReadsOptions {
  readonly limits: Pick<
    Limits,
    | "listRowsDefault"
    | "listRowsMax"
    | "listBytesMax"
    | "listGoneMax"
    | "countRowsMax"
    | "pendingReadsMax"
  >;
  readonly clock: Pick<Clock, "after" | "soon" | "monotonicMs">;
  readonly read: (query: Query, options: ReadOptions, wait?: RoomWait) => Promise<QueryAnswer>;
  /** The time of day, if a key is past its date. */
  readonly overdueWallMs?: () => number | undefined;
  /** Calls `read` as soon as the response has room, and the newest rows of `query` are fetched. */
  readonly readPast: <T>(
    read: PastRead<T>,
    wait: RoomWait,
    query?: Query,
  ) => Result<T> | Promise<Result<T>>;
}

/** Calls `read` with the current state of this node and its history. */
export type WithPast = <T>(read: (past: PastReplica) => Result<T>) => Result<T>;
export type PastRead<T> = (withPast: WithPast, meter: ReadMeter, slice: ReadSlice) => Result<T>;

const runningMax = 2;
/** A slice takes 10 to 40 ms. A page of 10,000 rows that have all changed since its revision needs 22 slices. */
const partSlicesMax = 24;
const indirectSlicesMax = 3;
/** If a read has waited this long for its slot, large reads give way to the others. */
const congestedMs = 250;
const behindPauseMs = 10;
/** A query that reads nothing: no key has a NUL. */
const nothing: Query = { type: "get", key: "\0" };

const isIndirect = (query: Query): boolean => viewOf(query)?.isIndirect === true;

/** A range of one key names that key, so an overdue row is deleted first. `update` of every released client reads such a range. */
function firstQueryOf({ start, end }: KeyRange, { revision }: ReadOptions): Query {
  if (end !== afterKey(start) || revision !== undefined) return nothing;
  return { type: "transaction", reads: transactionOf([], { op: "revision", key: start }) };
}

export class RangeReads {
  readonly #options: RangeReadsOptions;
  readonly #slots: Semaphore;
  /** The last read that got a slot has waited `congestedMs` for it. */
  #isCongested = false;

  constructor(options: RangeReadsOptions) {
    this.#options = options;
    this.#slots = new Semaphore({ runningMax, waitingMax: options.limits.pendingReadsMax });
  }

  async list(options: ListRowsOptions): Promise<ListAnswer> {
    const { limits } = this.#options;
    const { after = null, limit = limits.listRowsDefault, delimiter, prefix = "" } = options;
    const { onlyKeys } = options;
    const { keysOnly = false, reverse = false, withAddresses = false, signal, earlyEnd } = options;
    const invalid = this.#invalidLimit(limit);
    if (invalid !== null) return invalid;
    const bytesMax = Math.min(limits.listBytesMax, options.bytesMax ?? Infinity);
    const groups = delimiter === undefined ? null : { prefix, delimiter };
    const shape = { after, reverse, limit, keysOnly, bytesMax, groups, withAddresses };
    const query = { type: "list", range: rangeOf(options), onlyKeys, ...shape } as const;
    if (earlyEnd === undefined && isIndirect(query)) return this.#firstPageWithRows(options);
    return this.#inSlot(
      options,
      (local) =>
        this.#list(
          { ...query, ...this.#hiding(options, groups !== null) },
          { ...local, ...(signal && { signal }), ...(earlyEnd && { earlyEnd }) },
        ),
      firstQueryOf(query.range, options),
    );
  }

  /**
   * Each slice is a local read, so the level of the caller decides. On other levels, `live-rows.ts` checks the rows of a page.
   * It cannot check a summary, which is a count or a group of keys.
   */
  #hiding(options: ReadOptions, isSummary: boolean): Pick<ListQuery, "wallMs"> {
    const isLocal = options.level === "local";
    const { hidesPastDates = isLocal, revision } = options;
    const isHidden = hidesPastDates && (isLocal || (isSummary && revision === undefined));
    const wallMs = isHidden ? this.#options.overdueWallMs?.() : undefined;
    return wallMs === undefined ? {} : { wallMs };
  }

  #invalidLimit(limit: number): Failure | null {
    const { listRowsMax } = this.#options.limits;
    if (Number.isSafeInteger(limit) && limit >= 1 && limit <= listRowsMax) return null;
    return badRequest(`limit must be a whole number from 1 to ${listRowsMax}`, "limit");
  }

  /** Reads a key at `options.revision`. That may search all files of the history. */
  getPast(key: string, options: ReadOptions): Promise<GetAnswer> {
    return this.#inSlot(options, async (local): Promise<GetAnswer> => {
      const found = await this.#runSlice({ type: "get", key }, local);
      if (!found.ok) return found;
      assert(found.answer.type === "get", "the result is that of a get");
      return { ok: true, ...found.meta, row: found.answer.row, revision: found.revision };
    });
  }

  async history(key: string, options: KeyHistoryOptions): Promise<KeyHistoryAnswer> {
    const { limits, read } = this.#options;
    const { limit = limits.listRowsDefault } = options;
    const query = { key, limit, bytesMax: limits.listBytesMax };
    const run = async ({ revision, ...local }: ReadOptions): Promise<KeyHistoryAnswer> => {
      const ready = await read(nothing, local);
      if (!ready.ok) return ready;
      const found = await this.#readPast((withPast, meter, slice) =>
        withPast((past) =>
          lookUpVersionsMetered(meter, { ...past, timer: slice.start() }, { ...query, revision }),
        ),
      );
      return found.ok ? { ...found, ...ready.meta } : found;
    };
    return this.#invalidLimit(limit) ?? this.#inSlot(options, run);
  }

  /** Answers one query, from the newest rows or at `revision`. The caller holds `heldBytes` of earlier slices. */
  async #runSlice(
    query: Query,
    { revision, ...options }: ReadOptions,
    heldBytes = 0,
  ): Promise<QueryAnswer> {
    const { read } = this.#options;
    if (revision === undefined) return read(query, options, this.#wait(heldBytes));
    const ready = await read(nothing, options);
    if (!ready.ok) return ready;
    const readAt: PastRead<{ readonly answer: QueryResult }> = (withPast, meter, slice) => {
      // A get needs a timer too, because it searches the files of the history.
      const lookUp = (limited: Query, timer: ReadTimer = slice.start()) =>
        withPast((past) => lookUpAt({ ...past, timer }, limited, revision));
      return lookUpMetered(meter, query, (limited) => slice.look(limited, lookUp));
    };
    const found = await this.#readPast(readAt, heldBytes, query);
    return found.ok ? { ...found, meta: ready.meta, revision: index(revision) } : found;
  }

  async #readPast<T>(read: PastRead<T>, heldBytes = 0, query?: Query): Promise<Result<T>> {
    for (;;) {
      const found = await this.#options.readPast(read, this.#wait(heldBytes), query);
      if (found !== historyBehind) return found;
      await this.#giveWay(behindPauseMs);
    }
  }

  /** While a large read waits for room, small reads use its slot. */
  #wait(heldBytes: number): RoomWait {
    return {
      heldBytes,
      givesWay: this.#isCongested,
      during: (waiting) => this.#slots.lendWhile(waiting),
    };
  }

  /** Lets other work and other reads run. The caller must hold no rows. */
  async #giveWay(pauseMs = 0): Promise<void> {
    await delay(this.#options.clock, pauseMs);
    await this.#slots.giveWay();
  }

  /** Calls `run` when the state is as new as `options` require, and a slot is free. */
  async #inSlot<T extends Result<ReadMeta>>(
    options: ReadOptions,
    run: (local: ReadOptions) => Promise<T>,
    first: Query = nothing,
  ): Promise<T | Failure> {
    const { revision, ...recency } = options;
    // This node may not have the revision yet. A linearizable read brings it up to date, and a local read waits for it.
    if (revision !== undefined && options.level === "local") {
      recency.minRevision = Math.max(revision, options.minRevision ?? 0);
    }
    const ready = await this.#options.read(first, recency);
    if (!ready.ok) return ready;
    const { clock } = this.#options;
    const arrivedMs = clock.monotonicMs();
    if (!(await this.#slots.enter())) return tooManyReads;
    this.#isCongested = clock.monotonicMs() - arrivedMs >= congestedMs;
    try {
      // A node that has replaced damaged files meanwhile may have an older state.
      const answer = await run({ ...sliceOptionsOf(options), minRevision: ready.revision });
      if (!answer.ok || ready.meta.level === "local") return answer;
      const { ageMs: _, ...found } = answer;
      return { ...found, ...ready.meta } as T;
    } finally {
      // The node does its other work before the next listing.
      clock.soon(() => this.#slots.leave());
    }
  }

  /** Pages of an indirect view always end early, because one slice over all its dead entries would block the node. */
  async #firstPageWithRows(options: ListRowsOptions): Promise<ListAnswer> {
    for (let { after = null } = options; ;) {
      const page = await this.list({ ...options, after, earlyEnd: "anywhere" });
      if (!page.ok || !page.more || page.rows.length > 0) return page;
      if (isAbandoned(options, true)) return abortedRead;
      after = page.last;
    }
  }

  /**
   * A listing shows the state at one revision. It usually takes one slice. If the state machine passes over very many
   * deleted rows, it takes several slices. If an entry was applied between two slices, the listing is repeated in one.
   *
   * A listing at a revision may have to pass over millions of newer keys. It gives way to other reads until it has found
   * a row, and then ends with the first slice that finds none.
   */
  async #list(
    query: ListQuery,
    options: ReadOptions & Pick<ListRowsOptions, "earlyEnd">,
    goneMax = this.#options.limits.listGoneMax,
  ): Promise<ListAnswer> {
    const first = await this.#runSlice({ ...query, goneMax }, options);
    if (!first.ok) return first;
    assert(first.answer.type === "list", "the result is that of a list");
    if (first.answer.unsettled !== undefined) return staleFailure(first.answer.unsettled);
    const { rows, prefixes } = first.answer;
    let { more, last, rest } = first.answer;
    let bytesLeft = query.bytesMax - bytesOf(rows);
    const isPast = options.revision !== undefined;
    const mayEndInGroup = options.earlyEnd === "anywhere";
    // After a write, all slices are repeated as one. Each dead entry of an indirect view needs a search then.
    const slicesMax = isIndirect(query) ? indirectSlicesMax : partSlicesMax;
    const pageGoneMax = slicesMax * this.#options.limits.listGoneMax;
    for (let gone = goneMax; rest !== null && bytesLeft > 0; gone += goneMax) {
      const limit = query.limit - rows.length - prefixes.length;
      if (limit === 0) break;
      const isLong = gone >= pageGoneMax;
      if (isLong && options.earlyEnd !== undefined) {
        last ??= placeBefore(rest, query, mayEndInGroup);
        if (last !== null) break;
      }
      if (isAbandoned(options, isLong)) return abortedRead;
      await (isPast && last === null ? this.#giveWay() : delay(this.#options.clock, 0));
      const asked = { ...query, range: rest, after: null, limit, bytesMax: bytesLeft, goneMax };
      const next = await this.#runSlice(asked, sliceOptionsOf(options), query.bytesMax - bytesLeft);
      if (!next.ok) return next;
      assert(next.answer.type === "list", "the result is that of a list");
      if (next.answer.unsettled !== undefined) return staleFailure(next.answer.unsettled);
      if (next.revision !== first.revision) {
        const mayEnd = mayEndInGroup || (options.earlyEnd !== undefined && query.groups === null);
        return this.#list(query, options, mayEnd ? pageGoneMax : Infinity);
      }
      rows.push(...next.answer.rows);
      prefixes.push(...next.answer.prefixes);
      bytesLeft -= bytesOf(next.answer.rows);
      ({ more, rest } = next.answer);
      if (isPast && last !== null && next.answer.last === null) break;
      last = next.answer.last ?? last;
    }
    return { ok: true, ...first.meta, rows, prefixes, more, last, revision: first.revision };
  }

  async count(options: CountOptions): Promise<CountAnswer> {
    return this.#inSlot(options, (local) => this.#count(options, local));
  }

  /** The first slice reads as `local` says. Without a revision, rows that change between two slices may be missed. */
  async #count(options: CountOptions, local: ReadOptions): Promise<CountAnswer> {
    const { countRowsMax: limit, listGoneMax: goneMax } = this.#options.limits;
    let range: KeyRange | null = rangeOf(options);
    const { from = range.start, withAddresses = false, onlyAddresses = false, onlyKeys } = options;
    if (compareKeys(from, range.start) > 0) range = { ...range, start: from };
    let first: (ReadMeta & { readonly revision: Index }) | null = null;
    let count = 0;
    const hiding = this.#hiding(options, true);
    for (let slices = 1; range !== null; slices++) {
      const level: ReadOptions = first === null ? local : sliceOptionsOf(options);
      const answer = await this.#runSlice(
        { type: "count", range, limit, goneMax, withAddresses, onlyAddresses, onlyKeys, ...hiding },
        level,
      );
      if (!answer.ok) return answer;
      assert(answer.answer.type === "count", "the result is that of a count");
      first ??= { ...answer.meta, revision: answer.revision };
      count += answer.answer.count;
      range = answer.answer.rest;
      if (range === null) break;
      const isLong = slices >= partSlicesMax;
      if (isLong && options.isPartial === true)
        return { ok: true, ...first, count, next: range.start };
      if (isAbandoned(options, isLong)) return abortedRead;
      await this.#giveWay();
    }
    assert(first !== null, "a range was counted");
    return { ok: true, ...first, count };
  }
}

/** A client that has closed its direction of the connection may still read, so it gets a short read of the newest rows. */
const isAbandoned = ({ signal, revision }: ReadOptions, isLong: boolean): boolean =>
  signal?.aborted === true && (isLong || revision !== undefined);

/** The options for each slice of a read. */
const sliceOptionsOf = ({ revision }: ReadOptions): ReadOptions =>
  revision === undefined ? { level: "local" } : { level: "local", revision };

/** Bytes of keys and values, as the state machine counts them for `bytesMax`. */
function bytesOf(rows: readonly Row[]): number {
  let bytes = 0;
  for (const { key, value } of rows) bytes += Buffer.byteLength(key) + value.byteLength;
  return bytes;
}
