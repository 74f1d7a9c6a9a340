/** How SQLite goes about the statements that are run on the state again and again. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { StoredRows } from "../../../storage/rows/stored-rows.ts";
import { rowChecksum } from "../../../storage/tables/state-hash.ts";
import { openSchema } from "../../../storage/tables/schema.ts";
import { configure, prepareStatements } from "../../../storage/tables/statements.ts";
import type { SqliteDatabase } from "../../../storage/sqlite/port.ts";
import { driver } from "../../storage/store-scene.ts";

test("rows are found and put in order by an index, never by a look at all of them", () => {
  const directory = mkdtempSync(join(tmpdir(), "kv-statements-"));
  const database = driver.open(join(directory, "state.sqlite"));
  try {
    openSchema(database);
    const statements: string[] = [];
    const prepare = (sql: string) => {
      statements.push(sql);
      return database.prepare(sql);
    };
    const { findInTwin, findLarge } = prepareStatements({ prepare } as SqliteDatabase);
    findInTwin();
    findLarge();
    const onRows = statements.filter((sql) => /^SELECT[^]* FROM kv /.test(sql));
    assert.is(onRows.length, 10);
    for (const sql of onRows) {
      const values = [...sql.matchAll(/\?/g)].map(() => 0);
      const plan = database.prepare(`EXPLAIN QUERY PLAN ${sql}`).all(...values);
      const steps = plan.map((step) => String(step["detail"]));
      assert.is(steps.length, 1, sql);
      assert.match(steps.join(), /^SEARCH kv USING /, sql);
    }
  } finally {
    database.close();
    rmSync(directory, { recursive: true });
  }
});

test("a scan reads a large value only when it reaches its row", () => {
  const directory = mkdtempSync(join(tmpdir(), "kv-statements-"));
  const database = driver.open(join(directory, "state.sqlite"));
  try {
    openSchema(database);
    const statements = prepareStatements(database);
    const value = new Uint8Array(100_000).fill(1);
    for (const key of ["a", "b", "c"]) {
      const checksum = rowChecksum({ key, value, contentType: null }, 1, 1);
      statements.insert.run(value, null, 1, 1, checksum, null, null, key);
    }
    const read: unknown[] = [];
    const get = (key: string) => (read.push(key), statements.get.get(key));
    const rows = new StoredRows("", { ...statements, get: { ...statements.get, get } });
    const [first] = rows.scan({ start: "a", end: "z" }, { reverse: false, keysOnly: false });
    assert.is(Buffer.compare(first?.value ?? new Uint8Array(), value), 0);
    assert.equal(read, ["a"]);
  } finally {
    database.close();
    rmSync(directory, { recursive: true });
  }
});

test("SQLite's own syncs flush the cache of the drive on macOS", () => {
  const directory = mkdtempSync(join(tmpdir(), "kv-statements-"));
  const database = driver.open(join(directory, "state.sqlite"));
  try {
    configure(database);
    assert.is(database.prepare("PRAGMA fullfsync").get()?.["fullfsync"], 1);
  } finally {
    database.close();
    rmSync(directory, { recursive: true });
  }
});

test.run();
