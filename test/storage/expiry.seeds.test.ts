/** Deadlines and leases on the disk give the results of those in memory, whatever is flushed. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { MapRequests } from "../../lab/state/map-requests.ts";
import { MapRows } from "../../lab/state/map-rows.ts";
import { index } from "../../server/raft/entry.ts";
import type { Command } from "../../server/state/commands/command.ts";
import { dateMsMin } from "../../server/state/commands/dates.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { TransactionOperation } from "../../server/state/commands/transaction.ts";
import { rulesIn } from "../../server/state/rules.ts";
import { execute } from "../../server/state/keys/execute.ts";
import { leaseKey } from "../../server/state/rows/hidden-rows.ts";
import { RowTable } from "../../storage/rows/row-table.ts";
import type { SqliteDatabase } from "../../storage/sqlite/port.ts";
import { openSchema } from "../../storage/tables/schema.ts";
import { StateHash } from "../../storage/tables/state-hash.ts";
import { configure, prepareStatements } from "../../storage/tables/statements.ts";
import { sharedNumbers } from "../harness/share.ts";
import { Random } from "../raft/random.ts";
import { drawnKey } from "./drawn-keys.ts";
import { driver, none, withScene } from "./store-scene.ts";

/** A table and its model. */
class Pair {
  readonly #database: SqliteDatabase;
  #rows = new Map<string, Row>();
  #committed = { rows: new Map<string, Row>(), hash: new StateHash(0, 0) };
  /** The state that the flush writes. Null if no flush is under way. */
  #frozen: { rows: Map<string, Row>; hash: StateHash } | null = null;
  #isInTransaction = false;
  table: RowTable;
  model = new MapRows(this.#rows);

  constructor(database: SqliteDatabase) {
    configure(database);
    openSchema(database);
    this.#database = database;
    this.table = this.#opened();
  }

  #opened(): RowTable {
    const database = this.#database;
    return new RowTable(database, prepareStatements(database), this.#committed.hash.copy());
  }

  flushSome(rowsMax: number): void {
    if (this.#frozen === null) this.table.freeze();
    this.#frozen ??= { rows: new Map(this.#rows), hash: this.table.hash.copy() };
    if (!this.#isInTransaction) this.#database.exec("BEGIN");
    this.#isInTransaction = this.table.writeSome(rowsMax, Infinity) === "more";
    if (this.#isInTransaction) return;
    this.#database.exec("COMMIT");
    this.table.flushed();
    this.#committed = this.#frozen;
    this.#frozen = null;
  }

  failFlush(): void {
    if (this.#isInTransaction) this.#database.exec("ROLLBACK");
    this.#isInTransaction = false;
    this.table.flushFailed();
  }

  /** Returns to the last committed flush, as after an error or after a crash. */
  goBack(isCrash: boolean): void {
    this.failFlush();
    this.#frozen = null;
    if (isCrash) this.table = this.#opened();
    else this.table.rollBack(this.#committed.hash.copy());
    this.#rows = new Map(this.#committed.rows);
    this.model = new MapRows(this.#rows);
  }
}

function drawnCommand(random: Random, timeMs: number, leases: readonly number[]): Command {
  const chance = random.float();
  // The time of day is sometimes unknown, and sometimes goes back.
  const clock = random.pick([
    {},
    { wallMs: dateMsMin + timeMs },
    { wallMs: dateMsMin + timeMs - 30 },
  ]);
  if (chance < 0.09) return { op: "expire", ...clock };
  if (chance < 0.12) {
    const keys = new Set(Array.from({ length: 40 }, () => drawnKey(random, 5)));
    return { op: "expire", keys: [...keys, ...leases.slice(-4).map(leaseKey)], ...clock };
  }
  // Very many rows share each of a few times.
  const ttlMs = 40 * (1 + random.below(2)) - (timeMs % 40);
  const lease = random.pick([0, ...leases.slice(-4)]);
  const transaction = (then: TransactionOperation[]): Command => {
    return { op: "transaction", conditions: [], then, otherwise: [] };
  };
  if (chance < 0.22) return transaction([{ op: "leaseGrant", ttlMs }]);
  if (chance < 0.27) return transaction([{ op: "leaseRenew", lease }]);
  if (chance < 0.3) return transaction([{ op: "leaseRevoke", lease }]);
  if (chance < 0.35) {
    return transaction([{ op: "join", key: "lock/a", value: none, lease, ttlMs, waits: true }]);
  }
  const leasedShare = random.pick([0, 0, 0.3]);
  const operation = (): TransactionOperation => {
    const key = drawnKey(random, 5);
    const put = { op: "put", key, value: none, contentType: null } as const;
    if (random.float() < leasedShare) return { ...put, lease };
    const deadline = random.pick([
      { ttlMs },
      { ttlMs },
      { expiresAtMs: dateMsMin + timeMs + ttlMs },
    ]);
    if (random.float() < 0.7) return { ...put, ...deadline };
    return random.pick<TransactionOperation>([
      put,
      { op: "delete", key },
      { op: "touch", key, ...deadline },
      { op: "touch", key },
      { ...put, keepsDeadline: true },
    ]);
  };
  return transaction(Array.from({ length: 1 + random.below(160) }, operation));
}

/** Compares only some answers, so that others are first needed in the middle of a flush. */
function compareSome({ table, model }: Pair, random: Random, leases: readonly number[]): void {
  const lease = random.pick([0, ...leases.slice(-6)]);
  const key = drawnKey(random, 2);
  const questions: ((rows: RowTable | MapRows) => unknown)[] = [
    ({ deadlines }) => deadlines.next,
    ({ deadlines }) => deadlines.nextDate,
    ({ deadlines }) => deadlines.count,
    ({ deadlines }) => deadlines.has(key),
    ({ leased }) => leased.count,
    ({ leased }) => leased.keysOf(lease),
    ({ leased }) => leased.contentOf(lease),
  ];
  for (const question of questions) {
    if (random.float() < 0.3) assert.equal(question(table), question(model), String(question));
  }
}

/** Returns the number of `expire` commands that left rows for the next one. */
function runSeed(pair: Pair, seed: number): number {
  const random = new Random(seed);
  const requests = new MapRequests();
  const leases: number[] = [];
  const rules = rulesIn({ features: ["result-codes"] });
  let fullCount = 0;
  for (let at = 1; at <= 200; at++) {
    const command = drawnCommand(random, at, leases);
    const execution = { command, entry: { index: index(at), timeMs: at }, rules };
    const expected = execute(pair.model, requests, execution);
    assert.equal(execute(pair.table, requests, execution), expected, `seed ${seed}, entry ${at}`);
    if (expected.op === "expired" && expected.keys.length >= 400) fullCount++;
    if (expected.op === "transaction" && expected.results[0]?.op === "leaseGrant") leases.push(at);
    if (random.float() < 0.6) pair.flushSome(1 + random.below(150));
    if (random.float() < 0.08) pair.failFlush();
    if (random.float() < 0.04) {
      pair.goBack(random.float() < 0.5);
      // The first question after a start finds a flush under way.
      pair.table.put({ key: "x", value: none, contentType: null, expiresMs: at }, index(at));
      pair.model.put({ key: "x", value: none, contentType: null, expiresMs: at }, index(at));
      pair.flushSome(1);
    }
    compareSome(pair, random, leases);
  }
  return fullCount;
}

test("the same keys expire, and the counts are equal, over flushes, rollbacks and crashes", () => {
  let fullCount = 0;
  // Seed 1 has more due keys than one entry deletes, so every runtime takes it.
  for (const seed of [1, ...sharedNumbers(5, 2)]) {
    withScene(({ path }) => {
      const database = driver.open(`${path}-table`);
      try {
        fullCount += runSeed(new Pair(database), seed);
      } finally {
        database.close();
      }
    });
  }
  assert.ok(fullCount > 0, "the order decided which keys an entry deletes");
});

test.run();
