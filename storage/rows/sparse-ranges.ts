/**
 * Remembers the keys of ranges in which most rows are deleted. Until the next flush, a scan has to skip deleted rows one by
 * one. A queue is listed again and again from its start, so each listing would skip every job that was done since then.
 *
 *   1. A scan notes the keys that it finds. If it has skipped many deleted rows, its range is kept.
 *   2. Each new or deleted row within a kept range changes its keys.
 *   3. A scan that begins within a kept range reads these keys. It goes on in the layers of the table at the end of the
 *      range, and so makes the range longer.
 */

import { must } from "../../server/base/assert.ts";
import { compareKeys, type KeyRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { firstWhere } from "../../server/state/commands/first-where.ts";
import type { ScanEffort } from "../../server/state/rows/rows.ts";

/** A range is kept if its scan has skipped this number of deleted rows. */
const skippedMin = 64;
/** Maximum number of ranges. Each new or deleted row is compared with all of them. */
const rangesMax = 16;
/** Maximum number of keys of a range. With more, the range becomes shorter. */
const keysMax = 512;

interface SparseRange {
  readonly start: string;
  end: string;
  /** Invariant: these are the keys of all rows from `start` to before `end`, in order. */
  readonly keys: string[];
  /** Stays true if the runtime has ended a method in the middle of its read. The range is not used again then. */
  isChanging: boolean;
}

/** The rows of the table with all their changes. */
interface Layers {
  get(key: string): Row | null;
  scan(range: KeyRange): Iterable<Row>;
}

export class SparseRanges {
  #ranges: SparseRange[] = [];

  /** Call it for each row that is new or deleted. */
  changed(key: string, exists: boolean): void {
    for (const range of this.#ranges) {
      if (compareKeys(key, range.start) < 0 || compareKeys(key, range.end) >= 0) continue;
      const { keys } = range;
      if (exists) keys.splice(placeOf(key, keys), 0, key);
      else keys.splice(placeOf(key, keys), 1);
      if (keys.length > keysMax) range.end = must(keys.pop(), "a range has keys");
    }
  }

  clear(): void {
    this.#ranges = [];
  }

  /** Returns the rows that `layers.scan` returns. That scan must go forward, and count its deleted rows in `effort`. */
  *scan({ start, end }: KeyRange, layers: Layers, effort: ScanEffort): Generator<Row> {
    const kept = this.#ranges.find(
      (each) =>
        !each.isChanging &&
        compareKeys(each.start, start) <= 0 &&
        compareKeys(start, each.end) <= 0,
    );
    const range = kept ?? { start, end: start, keys: [], isChanging: false };
    const { keys } = range;
    for (let at = placeOf(start, keys); at < keys.length; at++) {
      const key = keys[at] as string;
      if (compareKeys(key, end) >= 0) return;
      yield must(layers.get(key) ?? undefined, "a key of a kept range has a row");
    }
    if (compareKeys(range.end, end) >= 0) return;
    const { skipped } = effort;
    /** The row at the end of the range, which is not a part of it yet. */
    let last: string | null = null;
    const extendTo = (key: string): void => {
      if (keys.length === keysMax || compareKeys(key, last ?? range.end) <= 0) return;
      range.isChanging = true;
      if (last !== null) keys.push(last);
      range.end = key;
      range.isChanging = false;
    };
    try {
      for (const row of layers.scan({ start: range.end, end })) {
        extendTo(row.key);
        last = row.key;
        yield row;
      }
      extendTo(effort.endedAt ?? end);
    } finally {
      if (kept === undefined && effort.skipped - skipped >= skippedMin) {
        this.#ranges = [range, ...this.#ranges.slice(0, rangesMax - 1)];
      }
    }
  }
}

/** The number of `keys` before `key`. */
const placeOf = (key: string, keys: readonly string[]): number =>
  firstWhere(keys.length, (at) => compareKeys(keys[at] as string, key) >= 0);
