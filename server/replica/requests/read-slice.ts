/**
 * One slice of a read. It follows the scans of the read, and interrupts them with `SliceOver` when its time is over. It then
 * knows where the read was: `needs` names the rows that come next, and `rest` continues with them.
 */

import type { Clock } from "../../ports.ts";
import type { CountQuery, ListQuery, Query } from "../../state/commands/command.ts";
import type { KeyRange } from "../../state/commands/key-range.ts";
import type { Row } from "../../state/commands/row.ts";
import { rangeBehind } from "../../state/keys/listing.ts";
import { needsOfScan } from "../../state/needs.ts";
import type { Need, RangeNeed } from "../../state/port/prefetch.ts";
import type { ReadTimer, RowReader, ScanOptions } from "../../state/rows/rows.ts";
import type { KeptRows } from "./kept-rows.ts";
import { viewOf } from "../../state/declared/view.ts";

export class SliceOver extends Error {
  override name = "SliceOver";
}

/** Answers a query. It passes `timer` to the state machine, and lets `SliceOver` pass. */
export type TimedLookUp<T> = (query: Query, timer?: ReadTimer) => T;

export interface SliceRules {
  /** Earlier slices have made this many of the reads. The time of the slice begins after them, so each slice gets further. */
  readonly cachedReads: number;
  /** The slice gives the response, so it also has the time that cached rows need. */
  readonly isAttempt: boolean;
  /** If it returns true, the slice ends before it scans. */
  readonly mustWait?: () => boolean;
  /** The rows of the earlier slices of a listing. This slice adds its own. */
  readonly kept?: KeptRows | undefined;
}

export const sliceMs = 4;
/** The processor time for a cached row. The other costs are in such rows. */
const rowMs = 0.02;
/** An attempt gets at most this time for cached rows. */
const allowedMsMax = 25;
const [indexKeyCost, scanCost, bytesPerCost] = [0.15, 3, 8 << 10];
/** The rows to prefetch if the query does not tell how far its scan goes. */
const guessedRows = 1_000;

export class ReadSlice implements ReadTimer {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #rules: SliceRules;
  /** Null before the first scan. */
  #startMs: number | null = null;
  #endMs: number | null = null;
  /** The time that the reads of earlier slices have taken again. */
  #repeatedMs = 0;
  /** The time that the later reads need if they are cached. */
  #allowedMs = 0;
  #progress: Progress | null = null;
  /** Reads of rows and of files so far. */
  reads = 0;
  /** Further reads that the kept rows have served. */
  keptReads = 0;

  constructor(clock: Pick<Clock, "monotonicMs">, rules: SliceRules) {
    this.#clock = clock;
    this.#rules = rules;
  }

  /** Starts the time, before the first scan. */
  start(): this {
    if (this.#startMs === null && this.#rules.mustWait?.() === true) throw new SliceOver();
    this.#startMs ??= this.#clock.monotonicMs();
    return this;
  }

  stop(): void {
    if (this.#startMs !== null) this.#endMs = this.#clock.monotonicMs();
  }

  /** Calls `lookUp` with this timer, if the query scans. */
  look<T>(query: Query, lookUp: TimedLookUp<T>): T {
    if (!scans(query)) return lookUp(query);
    this.start();
    this.#progress = { query, lookUp, scan: null, rows: 0, bytes: 0, passed: 0 };
    return lookUp(query, this);
  }

  get elapsedMs(): number {
    return this.#startMs === null ? 0 : (this.#endMs ?? this.#clock.monotonicMs()) - this.#startMs;
  }

  /** The time beyond what cached rows need. */
  get waitedMs(): number {
    return this.elapsedMs - this.#repeatedMs - this.#allowedMs;
  }

  /** The rows that the last query has read or skipped. */
  get passed(): number {
    return this.#progress?.passed ?? 0;
  }

  allow(cost: number): void {
    this.#allowedMs = Math.min(allowedMsMax, this.#allowedMs + cost * rowMs);
  }

  check(cost: number): void {
    const { cachedReads, isAttempt, kept } = this.#rules;
    if (kept?.isServing === true) return void this.keptReads++;
    this.allow(cost);
    if (++this.reads === cachedReads) [this.#repeatedMs, this.#allowedMs] = [this.elapsedMs, 0];
    if (this.reads <= cachedReads) return;
    const usedMs = isAttempt || cachedReads > 0 ? this.waitedMs : this.elapsedMs;
    if (usedMs > sliceMs) throw new SliceOver();
  }

  skipped(key: string): void {
    this.#pass(key);
    try {
      this.check(1);
    } catch (error) {
      // The scan may not have returned all rows before this key yet.
      if (this.#rules.kept !== undefined) this.#rules.kept.hasGap = true;
      throw error;
    }
  }

  timed(stored: RowReader): RowReader {
    const { isAttempt, kept } = this.#rules;
    const rows = (isAttempt ? kept?.serving(stored) : kept?.adding(stored)) ?? stored;
    return {
      revisions: (key) => rows.revisions(key),
      get: (key) => {
        const row = rows.get(key);
        if (this.#progress !== null) this.#progress.bytes += row?.value.byteLength ?? 0;
        this.check(scanCost + costOf(row));
        return row;
      },
      scan: (range, options) => this.#scan(rows, range, options),
    };
  }

  *#scan(rows: RowReader, range: KeyRange, options: ScanOptions): Generator<Row> {
    const progress = this.#progress as Progress;
    progress.scan = { range, options, last: null, rowsBefore: progress.rows };
    if (options.effort !== undefined) options.effort.timer = this;
    this.check(scanCost);
    for (const row of rows.scan(range, options)) {
      this.#pass(row.key);
      progress.rows++;
      progress.bytes += row.key.length + row.value.byteLength;
      yield row;
      this.check(options.indexOnly === true ? indexKeyCost : costOf(row));
    }
  }

  #pass(key: string): void {
    const progress = this.#progress as Progress;
    progress.passed++;
    if (progress.scan !== null) progress.scan.last = key;
  }

  /** Then `needs` names only a part of the rest. */
  get listsGroups(): boolean {
    const query = this.#progress?.query;
    return query?.type === "list" && query.groups !== null;
  }

  /** The rows that the interrupted scan would have read next. */
  get needs(): Need[] {
    const progress = this.#progress;
    if (!progress?.scan) return [];
    const rest = restOf(progress);
    const known = rest === null ? [] : needsOf(rest);
    if (known.length > 0) return known;
    const { options, rowsBefore } = progress.scan;
    // A listing of groups reads only the first row of each group.
    if (rest !== null && progress.rows === rowsBefore) return [];
    const [range, use] = [rangeLeft(progress.scan), options.keysOnly ? "keys" : "read"] as const;
    return needsOfScan({ kind: "range", range, use, reverse: options.reverse, limit: guessedRows });
  }

  /** Reads what the interrupted list or count has left. Null for other queries, and if the slice has passed no row. */
  get rest(): ((slice: ReadSlice) => unknown) | null {
    if (this.#progress === null || this.passed === 0) return null;
    const { lookUp } = this.#progress;
    const rest = restOf(this.#progress);
    return rest && ((slice) => slice.look(rest, lookUp));
  }
}

/** How far the current query has come. */
interface Progress {
  readonly query: Query;
  readonly lookUp: TimedLookUp<unknown>;
  scan: ScanPlace | null;
  /** The rows that its scans have returned, and about their bytes. */
  rows: number;
  bytes: number;
  /** `rows`, and the skipped rows. */
  passed: number;
}

interface ScanPlace {
  readonly range: KeyRange;
  readonly options: ScanOptions;
  /** The rows that earlier scans of the query have returned. */
  readonly rowsBefore: number;
  last: string | null;
}

const costOf = (row: Row | null): number => 1 + (row?.value.byteLength ?? 0) / bytesPerCost;

const rangeLeft = ({ range, last, options }: ScanPlace): KeyRange =>
  last === null ? range : rangeBehind(range, last, options.reverse);

function restOf({ query, scan, rows, bytes }: Progress): Query | null {
  if (scan === null || (query.type !== "list" && query.type !== "count")) return null;
  const goneMax = scan.options.effort?.left ?? Infinity;
  const left = { range: rangeLeft(scan), limit: query.limit - rows, goneMax };
  if (left.limit < 0 || goneMax < 0) return null;
  if (query.type === "count") return { ...query, ...left };
  const bytesMax = query.bytesMax - bytes;
  return bytesMax < 0 ? null : { ...query, ...left, after: null, bytesMax };
}

/** The rows of a count, or of a listing without groups. Both read one more row, to see if there are more. */
export function needsOf(query: Query): Need[] {
  if (query.type !== "list" && query.type !== "count") return [];
  const scan = scanOf(query);
  if (scan === null) return [];
  const own = viewOf(query)?.needOfScan?.(scan, query.goneMax);
  return own === undefined ? needsOfScan(scan) : [own];
}

function scanOf(query: ListQuery | CountQuery): RangeNeed | null {
  if (query.type === "count")
    return { kind: "range", range: query.range, limit: query.limit + 1, use: "count" };
  if (query.groups !== null) return null;
  const { after, bytesMax, keysOnly, limit, reverse } = query;
  const range = after === null ? query.range : rangeBehind(query.range, after, reverse);
  const need = { kind: "range", range, limit: limit + 1, reverse } as const;
  return keysOnly ? { ...need, use: "keys" } : { ...need, use: "read", bytesMax };
}

/** Whether the query reads other rows than those that it names. */
export function scans(query: Query): boolean {
  if (query.type !== "transaction") return query.type !== "get";
  const { then, otherwise } = query.reads;
  return then.some(({ op }) => op === "range") || otherwise.some(({ op }) => op === "range");
}
