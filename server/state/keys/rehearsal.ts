/**
 * Finds the rows that work will read and change, by running the work itself on an overlay (`../port/prefetch.ts`).
 *
 *   1. A row that is not fetched yet counts as missing, and becomes a need. So one run finds all rows that do not depend on each other.
 *   2. The work runs again after the fetch, until it misses no row. It may throw before that, because it sees a partial state.
 *   3. The changes of the last run name the pages of the flush.
 *
 * The overlay has no deadlines, leases, counters or watchers of the real rows, so a rehearsal leaves no trace. Work that finds its
 * rows one after the other needs a run for each. Such work can read ahead, if its rows have `rehearsal`.
 */

import type { KeyRange } from "../commands/key-range.ts";
import type { Row, RowRevisions } from "../commands/row.ts";
import type { KeyNeed, PlainNeed, Stages } from "../port/prefetch.ts";
import { Deadlines } from "../rows/deadlines.ts";
import { LeasedKeys } from "../rows/leased-keys.ts";
import { Overlay, type RowReader, type Rows, type ScanOptions } from "../rows/rows.ts";

const runsMax = 24;
/** Maximum number of reads in all runs together. */
const readsMax = 100_000;

/** A scan does not tell how far it goes, so its need grows with each run that reaches its end. */
const nextScanRows = (fetched: number): number => Math.max(4, (fetched < 256 ? 8 : 2) * fetched);

/** The stages of `work`. It never throws for `work`, and ends early at its limits. A sample passes a finite `keysMax`. */
export function* rehearse(work: (rows: Rows) => unknown, rows: RowReader, keysMax: number): Stages {
  const fetched = new FetchedRows(rows, keysMax);
  for (let run = 1; ; run++) {
    const overlay = new RehearsedRows(fetched);
    try {
      work(overlay);
    } catch {
      // A row that must exist is not fetched yet. If the cause is another, the real work reports it.
    }
    const missed = fetched.endRun();
    if (missed.length === 0 || run === runsMax || fetched.reads > readsMax)
      return yield [...missed, ...overlay.changes.entries().take(keysMax).map(needOfChange)];
    yield missed;
  }
}

function needOfChange([key, row]: readonly [string, Row | null]): KeyNeed {
  if (row === null) return { kind: "key", key, use: "delete" };
  const { value, expiresMs, lease } = row;
  return { kind: "key", key, use: { valueBytes: value.byteLength, expiresMs, lease } };
}

/** The rows as far as they are fetched. */
class FetchedRows implements RowReader {
  readonly deadlines = new Deadlines();
  readonly leased = new LeasedKeys();
  /** In all runs. */
  reads = 0;
  /** The reads of this run that have found their row not fetched. */
  missedCount = 0;
  readonly #rows: RowReader;
  readonly #keysMax: number;
  /** By the name of a need: the number of its fetched rows. */
  readonly #fetched = new Map<string, number>();
  readonly #missed = new Map<string, PlainNeed>();
  /** The rows that the scans of this run have returned. */
  readonly #scanned = new Map<string, { readonly row: Row; readonly hasValue: boolean }>();

  constructor(rows: RowReader, keysMax: number) {
    this.#rows = rows;
    this.#keysMax = keysMax;
  }

  /** Returns the needs of the run. The next run counts them as fetched. */
  endRun(): PlainNeed[] {
    const needs: PlainNeed[] = [];
    const counts = new Map<string, number>();
    for (const [name, need] of this.#missed) {
      const isFollowed = this.#keysMax === Infinity || countIn(counts, need) <= this.#keysMax;
      this.#fetched.set(name, !isFollowed ? 0 : need.kind === "range" ? need.limit : 1);
      if (isFollowed) needs.push(need);
    }
    this.#missed.clear();
    this.#scanned.clear();
    this.missedCount = 0;
    return needs;
  }

  get(key: string): Row | null {
    const scanned = this.#scanned.get(key);
    if (scanned?.hasValue === true) return scanned.row;
    return this.#has(key, "read") ? this.#rows.get(key) : null;
  }

  revisions(key: string): RowRevisions | null {
    const scanned = this.#scanned.get(key);
    if (scanned !== undefined) return scanned.row;
    const isFetched = this.#fetched.get(`read ${key}`) === 1 || this.#has(key, "keys");
    return isFetched ? this.#rows.revisions(key) : null;
  }

  #has(key: string, use: "read" | "keys"): boolean {
    // A sample would execute all of the work if it read the rows in memory.
    if (this.#keysMax === Infinity && this.#rows.isInMemory?.(key) === true) return true;
    const name = `${use} ${key}`;
    const count = this.#fetched.get(name);
    if (count === undefined) this.#missed.set(name, { kind: "key", key, use });
    if (count !== 1) this.missedCount++;
    return count === 1;
  }

  *scan(range: KeyRange, options: ScanOptions): Generator<Row> {
    const { reverse, keysOnly, indexOnly = false } = options;
    const use = indexOnly ? "count" : keysOnly ? "keys" : "read";
    const name = JSON.stringify([range.start, range.end, reverse, use]);
    const [count, missedBefore] = [this.#fetched.get(name), this.missedCount];
    let left = count ?? 0;
    for (const row of left === 0 ? [] : this.#rows.scan(range, options)) {
      this.reads++;
      if (!indexOnly) this.#scanned.set(row.key, { row, hasValue: !keysOnly });
      yield row;
      if (--left === 0) break;
    }
    if (left > 0) return;
    // The caller may have gone on only because it has missed another row. A sample follows only the first rows.
    const isEnough =
      count !== undefined && (this.missedCount > missedBefore || this.#keysMax < Infinity);
    const limit = nextScanRows(count ?? 0);
    if (!isEnough) this.#missed.set(name, { kind: "range", range, reverse, limit, use });
    this.missedCount++;
  }
}

/** A sample follows some rows of each kind, so that the many rows of one kind do not hide the root of another. */
function countIn(counts: Map<string, number>, need: PlainNeed): number {
  const key = need.kind === "key" ? need.key : need.kind === "range" ? need.range.start : "";
  const kind = key.slice(0, key.indexOf("/") + 1);
  const count = (counts.get(kind) ?? 0) + 1;
  counts.set(kind, count);
  return count;
}

/** A scan of an overlay looks at each of its changes. This many cost as much as a read. */
const changesPerRead = 32;

/** The rows of one run. */
class RehearsedRows extends Overlay {
  readonly rehearsal: FetchedRows;
  #timeMs = 0;

  constructor(fetched: FetchedRows) {
    // An overlay changes its base only in `applyChanges`, which a rehearsal never calls.
    super(fetched as RowReader as Rows);
    this.rehearsal = fetched;
  }

  override get timeMs(): number {
    return this.#timeMs;
  }

  override set timeMs(timeMs: number) {
    this.#timeMs = timeMs;
  }

  override get(key: string): Row | null {
    this.#count(1);
    return super.get(key);
  }

  override revisions(key: string): RowRevisions | null {
    this.#count(1);
    return super.revisions(key);
  }

  override scan(range: KeyRange, options: ScanOptions): Iterable<Row> {
    this.#count(1 + this.changes.size / changesPerRead);
    return super.scan(range, options);
  }

  #count(reads: number): void {
    if ((this.rehearsal.reads += reads) > readsMax) throw new Error("the rehearsal is too long");
  }
}
