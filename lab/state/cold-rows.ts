/**
 * The rows of a simulated database that are not in the cache of the operating system. A read of such a row blocks the
 * process, and caches the row. A prefetch caches rows without blocking.
 *
 * Each row has a page of its own, as in a store that has grown slowly. Many keys share a page of the index.
 */

import { isDate } from "../../server/state/commands/dates.ts";
import { prefixRange, type KeyRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { compareDeadlines, expiredPerEntry } from "../../server/state/rows/deadlines.ts";
import { leaseOfKey } from "../../server/state/rows/hidden-rows.ts";
import { fetchStages, stagesOf } from "../../server/state/keys/fetch-stages.ts";
import type { Fetching, Need, PlainNeed } from "../../server/state/port/prefetch.ts";
import type { RowState, ScanOptions } from "../../server/state/rows/rows.ts";

export interface SlowReads {
  /** Blocks the process for this number of reads, one after the other. */
  readonly block: (reads: number) => void;
  /** Calls `done` after the time of this number of reads. The process goes on meanwhile. */
  readonly after: (reads: number, done: () => void) => void;
}

const keysPerIndexPage = 64;
const parallelReads = 16;

export class ColdRows {
  readonly #disk: SlowReads;
  readonly #rows: Set<string>;
  readonly #index: Set<string>;

  constructor(keys: Iterable<string>, disk: SlowReads) {
    this.#disk = disk;
    this.#rows = new Set(keys);
    this.#index = new Set(this.#rows);
  }

  /** The number of rows that are still cold. */
  get size(): number {
    return this.#rows.size;
  }

  read(key: string, indexOnly = false): void {
    const reads = this.#readsOf(key, indexOnly);
    this.#cache(key, indexOnly);
    if (reads > 0) this.#disk.block(reads);
  }

  *scan(rows: Iterable<Row>, { indexOnly }: ScanOptions): Generator<Row> {
    for (const row of rows) {
      this.read(row.key, indexOnly);
      yield row;
    }
  }

  /** Reading `rows` must cost nothing. */
  prefetch(needs: readonly Need[], rows: RowState): Fetching | null {
    return fetchStages(stagesOf(needs, rows), {
      fetch: (stage) => this.#fetch(stage, rows),
      canFetch: () => true,
    });
  }

  #fetch(needs: readonly PlainNeed[], rows: RowState): Fetching | null {
    const wanted = needs.flatMap((need) => {
      const indexOnly = "use" in need && need.use === "count";
      return keysOf(need, rows).map((key) => ({ key, indexOnly }));
    });
    const reads = wanted.reduce((sum, each) => sum + this.#readsOf(each.key, each.indexOnly), 0);
    if (reads === 0) return null;
    let done = (): void => {};
    this.#disk.after(Math.ceil(reads / parallelReads), () => {
      for (const { key, indexOnly } of wanted) this.#cache(key, indexOnly);
      done();
    });
    return (given) => void (done = given);
  }

  #readsOf(key: string, indexOnly: boolean): number {
    return indexOnly
      ? Number(this.#index.has(key)) / keysPerIndexPage
      : Number(this.#rows.has(key));
  }

  #cache(key: string, indexOnly: boolean): void {
    this.#index.delete(key);
    if (!indexOnly) this.#rows.delete(key);
  }
}

function keysOf(need: PlainNeed, rows: RowState): readonly string[] {
  if (need.kind === "key") return [need.key];
  if (need.kind === "lease") return rows.leased.keysOf(need.lease);
  if (need.kind === "expiry") return dueKeys(rows, need.timeMs);
  return need.kind === "range" ? keysIn(rows, need.range, need.reverse).slice(0, need.limit) : [];
}

function dueKeys(rows: RowState, timeMs: number): string[] {
  return [...rows.scan(prefixRange(""), { reverse: false, keysOnly: false })]
    .map(({ key, expiresMs = Infinity }) => ({ key, timeMs: expiresMs }))
    .filter((deadline) => deadline.timeMs < timeMs && isDate(deadline.timeMs) === isDate(timeMs))
    .sort(compareDeadlines)
    .slice(0, expiredPerEntry)
    .flatMap(({ key }) => [key, ...rows.leased.keysOf(leaseOfKey(key) ?? 0)]);
}

const keysIn = (rows: RowState, range: KeyRange, reverse = false): string[] =>
  Array.from(rows.scan(range, { reverse, keysOnly: false }), ({ key }) => key);
