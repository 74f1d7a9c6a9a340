/** The index of expiry times is read in the order in which rows expire, although SQLite has another order. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Deadlines, type Deadline } from "../../server/state/rows/deadlines.ts";
import { ExpiryCursor } from "../../storage/rows/expiry-cursor.ts";
import { ExpiryIndex } from "../../storage/rows/expiry-index.ts";
import { stateTablesSql } from "../../storage/tables/schema.ts";
import { TwinIndexes } from "../../storage/tables/twin-indexes.ts";
import { sharedNumbers } from "../harness/share.ts";
import { Random } from "../raft/random.ts";
import { drawnKey } from "./drawn-keys.ts";
import { driver, withScene } from "./store-scene.ts";

function withIndex(rows: readonly Deadline[], run: (index: ExpiryIndex) => void) {
  withScene(({ path }) => {
    const database = driver.open(`${path}-index`);
    database.exec(`PRAGMA synchronous = OFF; BEGIN; ${stateTablesSql}`);
    const insert = database.prepare("REPLACE INTO kv VALUES (?, x'', NULL, 1, 1, 0, ?, NULL)");
    for (const { key, timeMs } of rows) insert.run(key, timeMs);
    try {
      run(new ExpiryIndex(database, new TwinIndexes(database)));
    } finally {
      database.close();
    }
  });
}

function inMemory(rows: readonly Deadline[]): Deadline[] {
  const deadlines = new Deadlines();
  for (const { key, timeMs } of rows) deadlines.set(key, timeMs);
  const order: Deadline[] = [];
  for (let next = deadlines.next; next !== null; next = deadlines.next) {
    order.push(next);
    deadlines.set(next.key, undefined);
  }
  return order;
}

function read(cursor: ExpiryCursor, countMax = Infinity): Deadline[] {
  const rows: Deadline[] = [];
  while (rows.length < countMax) {
    const page = cursor.read();
    if (page === null) break;
    rows.push(...page);
  }
  return rows;
}

test("pages of any size have the order of the deadlines in memory", () => {
  for (const seed of sharedNumbers(6, 1)) {
    const random = new Random(seed);
    const rows = Array.from({ length: 400 }, () => {
      return { key: drawnKey(random, 5), timeMs: random.below(3) };
    });
    withIndex(rows, (index) => {
      for (const pageRows of [1, 2, 7, 128]) {
        const found = read(new ExpiryCursor(index, pageRows));
        assert.equal(found, inMemory(rows), `seed ${seed}, pages of ${pageRows}`);
      }
    });
  }
});

test("the first rows of one millisecond are found without reading the others", () => {
  const rows = ["\uff0a", "\u{1f600}"].flatMap((first) =>
    Array.from({ length: 5_000 }, (_, at) => ({ key: `${first}${at}`, timeMs: 7 })),
  );
  withIndex(rows, (index) => {
    let readRows = 0;
    const page: ExpiryIndex["page"] = (from, limit) => {
      readRows += limit;
      return index.page(from, limit);
    };
    assert.equal(read(new ExpiryCursor({ page }, 100), 400), inMemory(rows).slice(0, 400));
    assert.ok(readRows < 1_000, `${readRows} rows were read`);
  });
});

test.run();
