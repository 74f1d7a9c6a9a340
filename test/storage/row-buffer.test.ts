/** Rows that wait: found by key, and read in order whatever order they came in. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { index } from "../../server/raft/entry.ts";
import { afterEveryKey, compareKeys } from "../../server/state/commands/key-range.ts";
import { RowBuffer } from "../../storage/rows/row-buffer.ts";
import { Random } from "../raft/random.ts";

// UTF-16 would put the second before the first.
const odd = [
  "\u{fffd}",
  "\u{1f600}",
  "é",
  "z",
  "A",
  "q/due/",
  "q/due/\u{fffd}",
  "q/due/\u{1f600}",
  "q/due0",
];

test("keys come in the order of a scan, of any range, in both directions, at any time", () => {
  const random = new Random(3);
  const buffer = new RowBuffer();
  const keys: string[] = [];
  for (let i = 0; i < 6_000; i++) {
    const key = `${random.pick(odd)}${random.below(1_000_000)}`;
    if (buffer.get(key) === undefined) {
      buffer.add(key, { stored: null, rowid: 0, row: null, checksum: 0, isOrdered: false });
      keys.push(key);
    }
    if (random.below(i < 50 ? 2 : 500) !== 0) continue;
    const [start, end] = [random.pick([...odd, ""]), random.pick([...odd, afterEveryKey])];
    const within = keys.filter((k) => compareKeys(k, start) >= 0 && compareKeys(k, end) < 0);
    const ordered = within.sort(compareKeys);
    const found = (reverse: boolean): string[] =>
      [...buffer.within({ start, end }, reverse)].map(([k]) => k);
    assert.equal(found(false), ordered);
    assert.equal(found(true), ordered.toReversed());
  }
  assert.is(buffer.size, keys.length);
});

test("rows that are added and deleted again are dropped, and all other changes stay", () => {
  const random = new Random(4);
  const buffer = new RowBuffer();
  const revisions = { revision: index(1), createRevision: index(1) };
  const rowWith = (key: string) => ({
    key,
    value: new Uint8Array(1),
    contentType: null,
    ...revisions,
  });
  const stored = { ...revisions, checksum: 0, rowid: 1, hasDeadline: false, lease: undefined };
  buffer.add("deleted", { stored, rowid: 1, row: null, checksum: 0, isOrdered: false });
  const live: string[] = [];
  for (let i = 0; i < 20_000; i++) {
    const key = `${random.pick(odd)}${random.below(5_000)}`;
    const [waiting, row] = [buffer.get(key), rowWith(key)];
    if (waiting?.row) continue;
    if (waiting) buffer.replace(waiting, row, 0);
    else buffer.add(key, { stored: null, rowid: 0, row, checksum: 0, isOrdered: false });
    if (live.push(key) > 100) {
      const [gone = ""] = live.splice(random.below(live.length), 1);
      buffer.replace(must(buffer.get(gone), "a live row stays"), null, 0);
    }
    if (random.below(300) !== 0) continue;
    const found = [...buffer.within({ start: "", end: afterEveryKey }, false)];
    const changes = found.filter(([, each]) => each.row ?? each.stored).map(([k]) => k);
    assert.equal(changes, ["deleted", ...live].sort(compareKeys));
    assert.equal([buffer.size, buffer.hasUnordered], [found.length, false]);
    assert.ok(buffer.size < 1_200, `the buffer has ${buffer.size} rows`);
  }
});

test("a range has a row from its first key on, also after keys were sorted or dropped", () => {
  const random = new Random(5);
  const revisions = { revision: index(1), createRevision: index(1) };
  for (let round = 0; round < 30; round++) {
    const buffer = new RowBuffer();
    const add = (key: string) => {
      const row = { key, value: new Uint8Array(1), contentType: null, ...revisions };
      const waiting = { stored: null, rowid: 0, row, checksum: 0, isOrdered: false };
      buffer.add(key, waiting);
      return waiting;
    };
    const starts = odd.filter((start) => start !== "q/due/");
    const filled = new Set<string>();
    for (let i = 0; i < 1_500; i++) {
      const [other, start] = [add(`other${i}`), random.pick(starts)];
      if (random.below(30) < round) buffer.replace(other, null, 0);
      if (random.below(200) === 0) {
        add(filled.has(start) ? `${start}${i}` : start);
        filled.add(start);
      }
      if (random.below(20) === 0)
        assert.is(buffer.hasAnyIn({ start, end: `${start}:` }), filled.has(start));
    }
  }
});

test.run();
