/** Listings of ranges in which most rows are deleted. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { KeyRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { mergeRows, ScanEffort } from "../../server/state/rows/rows.ts";
import { SparseRanges } from "../../storage/rows/sparse-ranges.ts";

const keyOf = (number: number): string => String(number).padStart(4, "0");

/** A buffer of rows, in which a deleted row is null. */
class Table {
  readonly rows = new Map<string, Row | null>();
  readonly #sparse = new SparseRanges();
  skipped = 0;

  set(key: string, exists: boolean): void {
    if (Boolean(this.rows.get(key)) === exists) return;
    this.rows.set(key, exists ? ({ key } as Row) : null);
    this.#sparse.changed(key, exists);
  }

  within({ start, end }: KeyRange) {
    const found = [...this.rows].filter(([key]) => key >= start && key < end);
    return found.sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /** Lists in slices, as a node does. */
  list(range: KeyRange, limit: number, goneMax = 10_000): string[] {
    const effort = new ScanEffort(goneMax);
    const get = (key: string) => this.rows.get(key) ?? null;
    const scan = (part: KeyRange) => mergeRows([], this.within(part), { reverse: false, effort });
    const keys: string[] = [];
    for (const { key } of this.#sparse.scan(range, { get, scan }, effort)) {
      if (keys.push(key) === limit) break;
    }
    this.skipped += effort.skipped;
    if (effort.endedAt === null) return keys;
    return [
      ...keys,
      ...this.list({ ...range, start: effort.endedAt }, limit - keys.length, goneMax),
    ];
  }
}

test("the listings of a queue skip each deleted row only a few times", () => {
  const table = new Table();
  for (let at = 0; at < 600; at++) {
    table.set(keyOf(at), true);
    assert.equal(table.list({ start: "", end: "a" }, 2), [keyOf(at)]);
    table.set(keyOf(at), false);
  }
  assert.ok(table.skipped < 2_500, `${table.skipped} rows were skipped`);
});

test("a listing has exactly the rows that exist, whatever was listed and changed before", () => {
  let seed = 1;
  const below = (count: number): number => (seed = (seed * 48_271) % 2_147_483_647) % count;
  const table = new Table();
  for (let step = 0; step < 400; step++) {
    const [first, exists] = [below(1_500), below(2) === 0];
    for (let left = below(below(8) === 0 ? 900 : 90); left > 0; left--) {
      table.set(keyOf((first + left) % 1_500), exists);
    }
    const range = {
      start: keyOf(below(4) * below(300)),
      end: keyOf(1_500 - below(3) * below(400)),
    };
    const limit = 1 + below(below(2) === 0 ? 5 : 1_000);
    const expected = table.within(range).flatMap(([key, row]) => (row === null ? [] : [key]));
    const listed = table.list(range, limit, below(2) === 0 ? 100 : 10_000);
    assert.equal(listed, expected.slice(0, limit), `step ${step}`);
  }
});

test.run();
