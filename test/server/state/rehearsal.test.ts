/** A rehearsal finds the rows of any work, leaves no trace, and ends. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../server/app/domains.ts";
import { MapRows } from "../../../lab/state/map-rows.ts";
import { index } from "../../../server/raft/entry.ts";
import { prefixRange } from "../../../server/state/commands/key-range.ts";
import { transactionOf } from "../../../server/state/commands/transaction.ts";
import { rehearse } from "../../../server/state/keys/rehearsal.ts";
import { needsOfCommand } from "../../../server/state/needs.ts";
import type { PlainNeed } from "../../../server/state/port/prefetch.ts";
import { firstKeysIn, type Rows } from "../../../server/state/rows/rows.ts";

const rowWith = (key: string, text: string) => ({
  key,
  value: new TextEncoder().encode(text),
  contentType: null,
});

/** The value of each row is the key of the next one. */
function chain(length: number): MapRows {
  const rows = new MapRows(new Map());
  for (let at = 0; at < length; at++) rows.put(rowWith(`k/${at}`, `k/${at + 1}`), index(1));
  return rows;
}

function follow(rows: Rows): string {
  let key = "k/0";
  for (let row; (row = rows.get(key)) !== null;) key = new TextDecoder().decode(row.value);
  return key;
}

const textOf = (need: PlainNeed): string =>
  need.kind === "key"
    ? `${typeof need.use === "string" ? need.use : "put"} ${need.key}`
    : `${need.kind} ${"limit" in need ? need.limit : ""}`;

const stagesFor = (work: (rows: Rows) => unknown, rows: MapRows, keysMax = Infinity): string[] =>
  Array.from(rehearse(work, rows, keysMax), (stage) => stage.map(textOf).join(", "));

test("each stage has the rows that the last one leads to, and the last stage has the changes", () => {
  const rows = chain(2);
  const stages = stagesFor((overlay) => {
    overlay.put({ ...rowWith(follow(overlay), ""), expiresMs: 5 }, index(2));
    overlay.remove("k/0");
    overlay.timeMs = overlay.deadlines.countMax = 7;
  }, rows);
  assert.equal(stages.slice(1), [
    "read k/1, keys k/1",
    "read k/2, keys k/2",
    "put k/2, delete k/0",
  ]);
  assert.equal(firstKeysIn(rows, prefixRange(""), 9), ["k/0", "k/1"]);
  assert.equal([rows.timeMs, rows.deadlines.count, rows.deadlines.countMax], [0, 0, Infinity]);
});

test("a scan grows until the work has enough, but not for rows that the work has missed", () => {
  const firstRows = (rows: Rows) => firstKeysIn(rows, prefixRange("k/"), 20);
  assert.equal(stagesFor(firstRows, chain(300)), ["range 4", "range 32", ""]);
  const search = (rows: Rows): void => {
    for (const { key } of rows.scan(prefixRange("k/"), { reverse: false, keysOnly: true }))
      if (rows.get(key) !== null) return;
  };
  assert.not.match(stagesFor(search, chain(300)).join(), "range 32");
});

test("work that throws, or that has no end, ends its rehearsal", () => {
  const fail = (rows: Rows) => assert.unreachable(follow(rows));
  assert.equal(stagesFor(fail, chain(1)), ["read k/0", "read k/1", ""]);
  assert.is(stagesFor(follow, chain(100)).length, 24);
  const circle = chain(1);
  circle.put(rowWith("k/1", "k/0"), index(1));
  assert.is(stagesFor(follow, circle).length, 3);
});

test("a sample follows a few rows of each kind", () => {
  const readAll = (rows: Rows) => ["k/0", "k/1", "k/2", "root"].map((key) => rows.get(key));
  assert.equal(stagesFor(readAll, chain(3), 2), ["read k/0, read k/1, read root", ""]);
});

test("an operation that declares no rows is rehearsed when its entry is the next one", () => {
  const needs = needsOfCommand(transactionOf([], { op: "keepJobHistory" }), 0);
  assert.equal(
    needs.map((need) => need.kind === "stages" && !need.isEarly),
    [true],
  );
});

test.run();
