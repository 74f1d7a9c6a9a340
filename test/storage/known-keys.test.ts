/** Which idempotency keys are new: a stored one is never taken for new, and few new ones cost a query. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fingerprintBytes } from "../../server/state/commands/command.ts";
import { requestsMax } from "../../server/state/earlier/earlier-requests.ts";
import { dayLife } from "../../server/state/port/stored-requests.ts";
import { partKey } from "../../server/state/keys/joined-results.ts";
import type { SqliteDatabase } from "../../storage/sqlite/port.ts";
import { KnownKeys } from "../../storage/tables/queue-keys.ts";
import { RequestTable } from "../../storage/tables/request-table.ts";
import { stateTablesSql } from "../../storage/tables/schema.ts";
import { StateHash } from "../../storage/tables/state-hash.ts";
import { TwinIndexes } from "../../storage/tables/twin-indexes.ts";
import { Random } from "../raft/random.ts";
import { driver, none } from "./store-scene.ts";

test("the newest keys, as many as are stored, are never taken for new", () => {
  const keysMax = 1000;
  const known = new KnownKeys(keysMax);
  for (let last = 0; last < 5 * keysMax; last++) {
    known.add(`r${last}`);
    if (last % 37 > 0) continue;
    for (let at = Math.max(0, last - keysMax + 1); at <= last; at++) {
      assert.not(known.isNew(`r${at}`), `r${at} after r${last}`);
    }
  }
});

test("nearly all new keys are known to be new, however many were added", () => {
  const known = new KnownKeys(requestsMax);
  for (let at = 0; at < 2 * requestsMax; at++) known.add(`r${at}`);
  const others = Array.from({ length: 20_000 }, (_, at) => `s${at}`);
  const taken = others.filter((key) => !known.isNew(key));
  assert.ok(taken.length < 0.03 * others.length, `${taken.length} new keys are taken for stored`);
});

/** A table of requests, the searches for a key that reach its database, and its next request. */
function scene(database: SqliteDatabase) {
  const searched: unknown[] = [];
  const counting: SqliteDatabase = {
    ...database,
    prepare: (sql) => {
      const statement = database.prepare(sql);
      if (!sql.includes("WHERE key >= ?")) return statement;
      const get: typeof statement.get = (...values) => {
        searched.push(...values);
        return statement.get(...values);
      };
      return { ...statement, get };
    },
  };
  const table = new RequestTable(counting, new TwinIndexes(counting), new StateHash(0, 0));
  const add = (key: string): void => {
    const number = (table.newest(dayLife.keys)?.number ?? 0) + 1;
    const fingerprint = new Uint8Array(fingerprintBytes);
    table.add({ number, key, fingerprint, answer: none, timeMs: 0, bytesEver: number });
  };
  const flush = (): void => {
    table.freeze();
    database.exec("BEGIN");
    assert.is(table.writeSome(Infinity), "done");
    database.exec("COMMIT");
    table.flushed();
  };
  return { table, searched, add, flush };
}

function withDatabase(run: (database: SqliteDatabase) => void): void {
  const directory = mkdtempSync(join(tmpdir(), "kv-keys-"));
  const database = driver.open(join(directory, "state.sqlite"));
  try {
    database.exec(stateTablesSql);
    run(database);
  } finally {
    database.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

test("a search for a new key does not reach the database, and a search for a stored key does", () => {
  withDatabase((database) => {
    const { table, searched, add, flush } = scene(database);
    add("a");
    flush();
    assert.is(table.find("b"), null);
    assert.equal(searched, []);
    assert.is(table.find("a")?.number, 1);
    assert.equal(searched, ["a"]);
  });
});

test("after a start, the keys in the table are known", () => {
  withDatabase((database) => {
    const before = scene(database);
    // More than one page of them.
    for (let at = 0; at < 2500; at++) before.add(`r${at}`);
    before.flush();
    const { table, searched } = scene(database);
    for (let at = 0; at < 2500; at++) assert.is(table.find(`r${at}`)?.number, at + 1);
    searched.length = 0;
    assert.is(table.find("new"), null);
    assert.equal(searched, []);
  });
});

/** A table with so many keys that its filter cannot answer during the test. */
function sceneWithoutFilter(database: SqliteDatabase) {
  const before = scene(database);
  for (let at = 0; at < 10_000; at++) before.add(`r${at}`);
  before.flush();
  return scene(database);
}

test("without the filter, one search shows that all entries of a chain are new", () => {
  withDatabase((database) => {
    const { table, searched, add } = sceneWithoutFilter(database);
    const parts = Array.from({ length: 63 }, (_, at) => partKey("r5x", at + 1));
    for (const key of ["r5x", ...parts]) {
      assert.is(table.find(key), null);
      add(key);
    }
    assert.equal(searched, ["r5x"]);
  });
});

test("without the filter, a search finds exactly the stored keys, across flushes and roll-backs", () => {
  withDatabase((database) => {
    const { table, add, flush } = sceneWithoutFilter(database);
    const random = new Random(1);
    // The last two have another order in JavaScript than in the database.
    const letter = () => random.pick(["a", "r", "z", " ", "\uffee", "\u{1f600}"]);
    let [known, flushed] = [new Set<string>(), new Set<string>()];
    for (let step = 0; step < 1_000; step++) {
      const key = letter() + letter() + random.pick(["", letter()]);
      assert.is(table.find(key)?.key, known.has(key) ? key : undefined, `step ${step}`);
      if (random.below(8) > 0) continue;
      add(key);
      known.add(key);
      if (random.below(2) === 0) {
        flush();
        flushed = new Set(known);
        assert.is(table.find(key)?.key, key, `after the flush of step ${step}`);
      } else if (random.below(4) === 0) {
        table.rollBack(new StateHash(0, 0));
        known = new Set(flushed);
      }
    }
  });
});

test("after a roll-back, exactly the keys in the table are known", () => {
  withDatabase((database) => {
    const { table, searched, add, flush } = scene(database);
    add("flushed");
    flush();
    add("dropped");
    table.rollBack(new StateHash(0, 0));
    assert.is(table.find("dropped"), null);
    assert.equal(searched, [], "the key of a dropped request takes no place");
    assert.is(table.find("flushed")?.number, 1);
  });
});

test("a key that is no text is damage", () => {
  withDatabase((database) => {
    const { add, flush } = scene(database);
    add("a");
    flush();
    add("b");
    flush();
    add("c");
    flush();
    database.exec("UPDATE request SET key = x'62' WHERE number = 2");
    assert.throws(
      () => scene(database).table.find("d"),
      /a stored request has a column with a wrong type/,
    );
  });
});

test.run();
