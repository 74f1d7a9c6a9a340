/**
 * The rows that the slices of a listing have read. Its next attempt takes them from here, and reads only the keys that have
 * changed meanwhile. So even the largest page needs no long slice, and still shows one revision.
 *
 * Invariant: up to the last kept row, each row of the listing is kept or is in `#changed`. Of a group, one row is enough.
 * If that row is deleted, the next attempt first looks for another row of its group.
 */

import type { ListQuery } from "../../state/commands/command.ts";
import { firstWhere } from "../../state/commands/first-where.ts";
import { compareKeys, prefixRange, type KeyRange } from "../../state/commands/key-range.ts";
import { noBytes, type Row } from "../../state/commands/row.ts";
import { rangeBehind } from "../../state/keys/listing.ts";
import { groupOf } from "../../state/keys/page-place.ts";
import {
  mergeRows,
  ScanEffort,
  withTtl,
  type RowChange,
  type RowReader,
} from "../../state/rows/rows.ts";
import type { KeyFollower } from "../../state/port/changes.ts";

/** After more changed keys, or more bytes of their values, all rows are dropped. */
const changedMax = 4_000;
const changedBytesMax = 4 << 20;
/** The searches for other rows of groups are not interrupted, so their effort is limited. Its unit is a skipped row. */
const [searchEffortMax, effortPerSearch] = [4_000, 16];

export class KeptRows implements KeyFollower {
  readonly #query: ListQuery;
  readonly #range: KeyRange;
  readonly #timeMs: () => number;
  /** In the order of the listing. */
  readonly #rows: Row[] = [];
  readonly #changed = new Set<string>();
  #changedBytes = 0;
  /** A listing with groups scans without values, and then gets some rows whole. */
  readonly #whole = new Map<string, Row>();
  /** The slices have left out rows after the last kept one, so no more are added. */
  hasGap = false;
  /** The attempt has not passed the last kept row yet. */
  isServing = false;

  /** `timeMs` returns the log time of the rows. */
  constructor(query: ListQuery, timeMs: () => number) {
    const { after, groups, range, reverse } = query;
    this.#query = query;
    this.#range = after === null || groups !== null ? range : rangeBehind(range, after, reverse);
    this.#timeMs = timeMs;
  }

  changed(key: string, row: Row | null): void {
    if (!isWithin(key, this.#range) || !this.#covers(key)) return;
    this.#changed.add(key);
    this.#changedBytes += row?.value.byteLength ?? 0;
    if (this.#changed.size > changedMax || this.#changedBytes > changedBytesMax) this.replaced();
  }

  replaced(): void {
    this.#dropFrom(0);
    this.#changed.clear();
    this.#changedBytes = 0;
  }

  #dropFrom(at: number): void {
    for (const { key } of this.#rows.splice(at)) this.#whole.delete(key);
    this.hasGap = true;
  }

  /** Keeps the next rows that are read from `rows`. */
  adding(rows: RowReader): RowReader {
    this.isServing = false;
    return {
      revisions: (key) => rows.revisions(key),
      get: (key) => {
        const row = rows.get(key);
        if (row !== null && this.#rows.at(-1)?.key === key) this.#whole.set(key, row);
        return row;
      },
      scan: (range, options) => this.#add(rows.scan(range, options)),
    };
  }

  *#add(rows: Iterable<Row>): Generator<Row> {
    this.isServing = false;
    for (const row of rows) {
      if (!this.hasGap) this.#rows.push(row);
      yield row;
    }
  }

  /** The current `rows`, for the whole listing. Valid until the next entry is applied. */
  serving(rows: RowReader): RowReader {
    this.#replaceDeleted(rows);
    const further = this.adding(rows);
    const last = this.#rows.at(-1)?.key;
    this.hasGap = false;
    if (last === undefined) return further;
    this.isServing = true;
    const [current, timeMs] = [this.#current(rows), this.#timeMs()];
    return {
      ...further,
      get: (key) => {
        const row = this.#changed.has(key) ? undefined : this.#whole.get(key);
        return row === undefined ? further.get(key) : withTtl(row, timeMs);
      },
      *scan(range, options) {
        const { reverse } = options;
        const hasBegun = ({ key }: Row): boolean =>
          reverse ? compareKeys(key, range.end) < 0 : compareKeys(key, range.start) >= 0;
        const first = firstWhere(current.length, (at) => hasBegun(current[at] as Row));
        for (let at = first; at < current.length; at++) yield withTtl(current[at] as Row, timeMs);
        yield* further.scan(rangeBehind(range, last, reverse), options);
      },
    };
  }

  /** Adds the next row of each group whose kept row is deleted to `#changed`. If that takes too long, it drops the remaining rows. */
  #replaceDeleted(rows: RowReader): void {
    const { groups, reverse } = this.#query;
    if (groups === null) return;
    const effort = new ScanEffort(searchEffortMax);
    for (const [at, { key }] of this.#rows.entries()) {
      const group = this.#changed.has(key) ? groupOf(key, groups) : null;
      if (group === null || rows.revisions(key) !== null) continue;
      const rest = rangeBehind(prefixRange(group), key, reverse);
      const [next] = rows.scan(rest, { reverse, keysOnly: true, effort });
      effort.spend(effortPerSearch);
      if (effort.isSpent) return this.#dropFrom(at);
      if (next !== undefined && this.#covers(next.key)) this.#changed.add(next.key);
    }
  }

  #current(rows: RowReader): Row[] {
    const { keysOnly, reverse } = this.#query;
    const keys = [...this.#changed].filter((key) => this.#covers(key));
    const changes = keys
      .sort((a, b) => this.#order(a, b))
      .map((key): RowChange => {
        const row = rows.get(key);
        return [key, row !== null && keysOnly ? { ...row, value: noBytes } : row];
      });
    return [...mergeRows(this.#rows, changes, { reverse })];
  }

  #covers(key: string): boolean {
    const last = this.#rows.at(-1);
    return last !== undefined && this.#order(key, last.key) <= 0;
  }

  #order(a: string, b: string): number {
    return this.#query.reverse ? compareKeys(b, a) : compareKeys(a, b);
  }
}

const isWithin = (key: string, { start, end }: KeyRange): boolean =>
  compareKeys(key, start) >= 0 && compareKeys(key, end) < 0;
