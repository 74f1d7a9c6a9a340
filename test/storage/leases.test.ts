/** Leases in the file: what goes with what is known again after a start, a snapshot and a backup. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeConfiguration } from "../../server/raft/configuration.ts";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import {
  transactionOf,
  type TransactionOperation,
} from "../../server/state/commands/transaction.ts";
import type { SqliteDriver } from "../../storage/sqlite/port.ts";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { driver, members, none, roomy, withScene, type Scene } from "./store-scene.ts";

const run = (scene: Scene, operation: TransactionOperation, timeMs = 0) =>
  scene.do(transactionOf([], operation), timeMs);

/** Two keys of a lease of a second, one of another's, one of nobody's, and two in a queue. */
function filled(scene: Scene): void {
  scene.store.apply(scene.entry("configuration", encodeConfiguration(members)));
  run(scene, { op: "leaseGrant", ttlMs: 1_000 });
  run(scene, { op: "leaseGrant", ttlMs: 9_000 });
  const put = { op: "put", value: none, contentType: null } as const;
  run(scene, { ...put, key: "a", lease: 2 });
  run(scene, { ...put, key: "b", lease: 2 });
  run(scene, { ...put, key: "c", lease: 3 });
  run(scene, { ...put, key: "d" });
  for (const lease of [2, 3]) {
    const join = { key: "lock/l", value: none, lease, ttlMs: 1, waits: true };
    run(scene, { op: "join", ...join });
  }
}

/** A driver that adds the SQL of each query that runs to `asked`. */
const noting = (asked: string[]): SqliteDriver => ({
  name: driver.name,
  open(path) {
    const database = driver.open(path);
    const prepare: typeof database.prepare = (sql) => {
      const statement = database.prepare(sql);
      const note = () => {
        asked.push(sql);
        return statement;
      };
      return {
        ...statement,
        get: (...values) => note().get(...values),
        all: (...values) => note().all(...values),
      };
    };
    return { ...database, prepare };
  },
});

function assertItGoes(scene: Scene): void {
  const expired = scene.do({ op: "expire" }, 1_001);
  const place = "\0queue/lock/l\x0000000000000008";
  assert.equal(expired, { op: "expired", keys: [place, "a", "b", "\0lease/2"] });
  assert.equal(scene.list({ range: prefixRange("") }).rows.length, 4);
  const first = scene.do(
    transactionOf([{ kind: "holder", key: "lock/l", not: false, token: 9 }], {
      op: "leaseRevoke",
      lease: 3,
    }),
    1_000,
  );
  assert.ok(first.op === "transaction" && first.succeeded, "the next in the queue holds it");
  assert.equal(scene.keys(), ["d"]);
}

test("leases go on where they were after a start, whatever was written of them", () => {
  for (const prepare of [
    (scene: Scene) => scene.reopen(),
    (scene: Scene) => void scene.store.flush(),
    (scene: Scene) => void scene.store.flushSome(2),
    () => {},
  ]) {
    withScene((scene) => {
      filled(scene);
      prepare(scene);
      assertItGoes(scene);
      scene.reopen();
      assert.equal(scene.keys(), ["d"]);
      while (!scene.store.verify(1 << 20).isEnd);
    });
  }
});

test("leases come with a snapshot", () => {
  withScene((scene, other) => {
    filled(scene);
    const view = roomy(scene.store.prepareSnapshot());
    const recovery = other.store.beginRecovery(view.applied, view.digest);
    for (let batch = view.read(100); batch; batch = view.read(100)) {
      assert.is(recovery.add(batch), null);
    }
    assert.is(recovery.finish(), null);
    view.close();
    recovery.install();
    assert.equal(other.store.digest(), scene.store.digest());
    other.goOnAt(other.store.applied.appliedIndex);
    assertItGoes(other);
  });
});

test("a row that is attached to another lease than it was is noticed", () => {
  for (const change of ["lease = 3 WHERE key = 'a'", "lease = NULL WHERE key = 'a'"]) {
    withScene((scene) => {
      filled(scene);
      assert.ok(scene.tampered(`UPDATE kv SET ${change}`).ok);
      assert.throws(() => scene.get("a"), /does not match its checksum/);
    });
  }
});

test("a start reads neither deadlines nor keys of leases", () => {
  withScene((scene) => {
    filled(scene);
    scene.store.close();
    const asked: string[] = [];
    const opened = KeyValueStore.open({ driver: noting(asked), path: scene.path });
    assert.ok(opened.ok);
    scene.store = opened.store;
    const readsIndex = (sql: string): boolean => /WHERE.*(expires_ms|lease)\b/s.test(sql);
    assert.not(asked.some(readsIndex));
    assert.is(scene.store.nextDeadlineMs, 1_000);
    assert.ok(asked.some(readsIndex));
  });
});

test("short rows that outdate a deadline in the index bring the next flush nearer", () => {
  withScene((scene) => {
    const put = { op: "put", value: none, contentType: null } as const;
    for (let at = 0; at < 100; at++) run(scene, { ...put, key: `k${at}`, ttlMs: 5 });
    scene.store.flush();
    for (let at = 0; at < 100; at++) scene.put(`k${at}`, none);
    assert.is(scene.store.unflushedBytes, 100 * 100);
    assert.is(scene.store.nextDeadlineMs, null);
  });
});

test.run();
