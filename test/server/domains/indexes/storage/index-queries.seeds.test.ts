/** Random queries after random writes. The model is SQLite, which reads the JSON itself and uses `WHERE` and `ORDER BY`. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  indexSlices,
  type FieldValue,
} from "../../../../../server/domains/indexes/state/field-index.ts";
import type { KeyRange } from "../../../../../server/state/commands/key-range.ts";
import { transactionOf } from "../../../../../server/state/commands/transaction.ts";
import {
  indexListIn,
  type FieldIndex,
} from "../../../../../server/domains/indexes/state/index-list.ts";
import {
  keyOfEntry,
  progressIn,
  textOf,
} from "../../../../../server/domains/indexes/state/index-rows.ts";
import {
  entryRange,
  type FieldSelection,
} from "../../../../../server/domains/indexes/state/index-view.ts";
import { rangeBehind } from "../../../../../server/state/keys/listing.ts";
import { sharedNumbers } from "../../../../harness/share.ts";
import { Random } from "../../../../raft/random.ts";
import {
  definitions,
  doForIndex,
  drawPut,
  drawWrite,
  finishSlices,
  scalars,
} from "./indexed-scene.ts";
import { driver, none, withScene, type Scene } from "../../../../storage/store-scene.ts";

const directory = mkdtempSync(join(tmpdir(), "kv-model-"));
const model = driver.open(join(directory, "model.sqlite"));
test.after(() => {
  model.close();
  rmSync(directory, { recursive: true });
});
// The transaction is never committed, so nothing waits for the disk.
model.exec("BEGIN");
model.exec(`CREATE TABLE kv (key TEXT, value TEXT, state TEXT AS (
  CASE WHEN NOT json_valid(value) THEN NULL WHEN value ->> '$[0]' = 'kv:version' THEN value -> '$[2]' ELSE value END) STORED)`);
const insert = model.prepare("INSERT INTO kv VALUES (?, ?)");

function fillModel(plain: Scene): void {
  model.exec("DELETE FROM kv");
  for (const row of plain.list({ range: { start: "a", end: "z" } }).rows)
    insert.run(row.key, textOf(row));
}

/** The rank of the type, and the value, as SQL. */
function columnsOf(json: string, path: string): [string, string] {
  const rank = `CASE json_type(${json}, '${path}')
    WHEN 'false' THEN 1 WHEN 'true' THEN 1 WHEN 'integer' THEN 2 WHEN 'real' THEN 2 WHEN 'text' THEN 3 ELSE 0 END`;
  return [rank, `iif(${rank} = 0, 0, ${json} ->> '${path}')`];
}

function expectedRows(
  { prefix, fields, flat }: FieldIndex,
  { equals, start, end }: FieldSelection,
  reverse = false,
) {
  const compared = (at: number, operator: string, given: FieldValue | undefined): string => {
    if (given === undefined) return "true";
    const [rank, value] = columnsOf("state", `$.${fields[at]}`);
    const [givenRank, givenValue] = columnsOf(`'${JSON.stringify(given)}'`, "$");
    return `${rank} = ${givenRank} AND ${value} ${operator} ${givenValue}`;
  };
  const conditions = [
    `json_type(state) = 'object' AND key GLOB '${prefix}*'`,
    flat ? `key NOT GLOB '${prefix}*/*'` : "true",
    ...equals.map((value, at) => compared(at, "=", value)),
    compared(equals.length, ">=", start),
    compared(equals.length, "<", end),
  ];
  const order = [...fields.flatMap((field) => columnsOf("state", `$.${field}`)), "key"];
  const select = model.prepare(`SELECT key, value FROM kv WHERE ${conditions.join(" AND ")}
    ORDER BY ${order.map((column) => (reverse ? `${column} DESC` : column)).join()}`);
  const rows = select.all().map(({ key, value }) => [key, value]);
  select.release();
  return rows;
}

const values = scalars.map((json) => JSON.parse(json) as FieldValue);

function drawSelection(random: Random, { fields }: FieldIndex): FieldSelection {
  const count = Math.min(random.pick([0, 0, 1, 1, 1, 2, 4]), fields.length);
  const equals = Array.from({ length: count }, () => values[random.below(values.length)] ?? null);
  if (count === fields.length) return { equals };
  const type = random.pick(["boolean", "number", "string"]);
  const bound = () =>
    random.below(2) === 0 ? undefined : random.pick(values.filter((each) => typeof each === type));
  return { equals, start: bound(), end: bound() };
}

/** Reads in small pages, which also end at dead entries. Returns the number of rows. */
function compareQuery(scene: Scene, fieldIndex: FieldIndex, random: Random, said: string): number {
  const selection = drawSelection(random, fieldIndex);
  const whole = entryRange(fieldIndex.id, selection);
  const reverse = random.below(2) === 0;
  const paging = { limit: random.pick([3, 20, 1000]), goneMax: random.pick([0, 2, Infinity]) };
  const found = [];
  for (let range: KeyRange | null = whole; range !== null;) {
    const { rows, more, last, rest } = scene.list({ range, reverse, ...paging });
    found.push(...rows.map((row) => [keyOfEntry(row.key), textOf(row)]));
    range = more ? (rest ?? rangeBehind(range, String(last), reverse)) : null;
  }
  assert.equal(
    found,
    expectedRows(fieldIndex, selection, reverse),
    `${said}: ${JSON.stringify(selection)}`,
  );
  let count = 0;
  for (let range: KeyRange | null = whole; range !== null;) {
    const counted = scene.store.lookup({ type: "count", range, ...paging });
    assert.ok(counted.type === "count");
    count += counted.count;
    range = counted.rest;
  }
  assert.is(count, found.length, said);
  return count;
}

const slicesOfPlain = indexSlices.filter((slice) => slice !== "widen");

test("queries equal those of SQLite, and writes have the results of a store without indexes", () => {
  for (const seed of sharedNumbers(6, 1)) {
    withScene((scene, plain) => {
      const random = new Random(seed);
      let [timeMs, lease, comparedRows] = [0, 0, 0];
      const write = (command: Parameters<Scene["do"]>[0]) => {
        const result = scene.do(command, timeMs);
        assert.not.equal(result.op, "refused");
        assert.equal(result, plain.do(command, timeMs), `seed ${seed}, ${timeMs}`);
      };
      const forIndex = (command: Parameters<typeof doForIndex>[1]) => {
        doForIndex(scene, command, timeMs);
        plain.store.apply(plain.entry("noop", none));
      };
      for (let count = 0; count < 700; count++) write(drawPut(random));
      for (const definition of definitions) forIndex({ op: "create", ...definition });
      for (; timeMs < 600; timeMs++) {
        if (timeMs % 50 === 0) {
          write(transactionOf([], { op: "leaseGrant", ttlMs: 40 }));
          lease = scene.store.applied.appliedIndex;
        }
        write(drawWrite(random, lease));
        if (random.below(5) === 0) forIndex({ op: random.pick(slicesOfPlain) });
        if (random.below(40) === 0)
          forIndex({
            op: random.pick(["create", "create", "drop"] as const),
            ...random.pick(definitions),
          });
        if (random.below(40) === 0) scene.store.flush();
        if (random.below(200) === 0) scene.reopen();
        if (timeMs % 40 !== 39) continue;
        fillModel(plain);
        for (const each of scene.store
          .readRows(indexListIn)
          .indexes.filter(({ isReady }) => isReady))
          for (let nth = 0; nth < 5; nth++)
            comparedRows += compareQuery(scene, each, random, `seed ${seed}, ${timeMs}`);
      }
      assert.ok(comparedRows > 1_000, `seed ${seed} compares ${comparedRows} rows`);
      finishSlices(scene, timeMs);
      for (const each of scene.store.readRows(indexListIn).indexes) {
        const { entries } = scene.store.readRows((rows) => progressIn(rows, each.id));
        assert.is(entries, expectedRows(each, { equals: [] }).length, `seed ${seed}`);
      }
    });
  }
});

test.run();
