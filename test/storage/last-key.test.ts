/** The cache of the last key never changes the result of a scan. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { KeyRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { LastKey } from "../../storage/rows/last-key.ts";

const letters = ["a", "b", "c", "d", "e"];
const range = { start: "b", end: "e" };

function table() {
  const [cache, keys, counts] = [new LastKey(), new Set<string>(), { scans: 0 }];
  const get = (key: string) => ({ key }) as Row;
  const scan = ({ start, end }: KeyRange) => {
    counts.scans++;
    return letters
      .filter((key) => keys.has(key) && key >= start && key < end)
      .toReversed()
      .map(get);
  };
  const toggle = (key: string) => {
    if (!keys.delete(key)) keys.add(key);
    cache.changed(key, keys.has(key));
  };
  return { cache, counts, reader: { get, scan }, toggle };
}

test("a scan is right after each sequence of five changes", () => {
  for (let sequence = 0; sequence < 5 ** 5; sequence++) {
    const { cache, reader, toggle } = table();
    for (const digit of sequence.toString(5).padStart(5, "0")) {
      toggle(letters[Number(digit)] ?? "");
      assert.equal([...cache.scan(range, reader)], reader.scan(range));
    }
    const other = { start: "b", end: "d" };
    assert.equal([...cache.scan(other, reader)], reader.scan(other));
  }
});

test("rising keys need one scan", () => {
  const { cache, counts, reader, toggle } = table();
  for (const key of "bcd") {
    toggle(key);
    const [last] = cache.scan(range, reader);
    assert.is(last?.key, key);
  }
  assert.is(counts.scans, 1);
});

test.run();
