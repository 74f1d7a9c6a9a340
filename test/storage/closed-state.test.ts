/** A whole database becomes the state of a new group, and a trial leaves a database as it was. */

import { existsSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { configuration } from "../../server/raft/configuration.ts";
import { checkGroup } from "../../storage/directory/group-check.ts";
import { openAlone, restoreGroup, seedGroup } from "../../storage/directory/group-making.ts";
import { NodeDisk } from "../../storage/disk/node-disk.ts";
import { BackupReader, BackupWriter } from "../../storage/snapshots/backup-file.ts";
import { ClosedState } from "../../storage/state/closed-state.ts";
import { driver, failing, members, roomy, withScene, type Scene } from "./store-scene.ts";

const disk = new NodeDisk();
const megabyte = "x".repeat(1e6);

const groupIn = (scene: Scene, name: string, features: string[]) => ({
  ...{ disk, driver, directory: `${dirname(scene.path)}/${name}`, group: 0 },
  ...{ owner: name.length, drawSalt: () => 7, wallMs: Date.UTC(2027), index: 2 ** 40 },
  members: configuration(members.members, { features }),
});

/** Everything in which two groups with the same data could differ. */
function contentOf(group: ReturnType<typeof groupIn>) {
  assert.equal(checkGroup(group).findings, []);
  const database = driver.open(`${group.directory}/state.sqlite`);
  const queries = [
    "SELECT * FROM meta",
    "SELECT * FROM kv ORDER BY key",
    "SELECT sql FROM sqlite_schema ORDER BY name",
    "PRAGMA auto_vacuum",
  ];
  const tables = queries.map((sql) => database.prepare(sql).all());
  database.close();
  const { machine, log, hardState } = openAlone(group);
  const content = { tables, log: [log.firstIndex, log.lastIndex], vote: hardState.current };
  for (const file of [machine, log, hardState]) file.close();
  return content;
}

function backupOf({ store, path }: Scene): BackupReader {
  const view = roomy(store.prepareSnapshot());
  const head = { clusterId: "old", applied: view.applied, digest: view.digest };
  const writer = new BackupWriter({ driver, path: `${path}.backup`, view, head });
  while (writer.runSlice(1 << 20) === "more");
  return BackupReader.open(driver, `${path}.backup`);
}

function closed({ store, path }: Scene): ClosedState {
  store.sync();
  store.close();
  return new ClosedState(driver, path);
}

for (const make of [restoreGroup, seedGroup]) {
  for (const features of [[], ["tokens"]]) {
    test(`${make.name} makes equal groups from rows, a copied and a moved database (${features.join()})`, () =>
      withScene((scene) => {
        scene.bringIntoForce(features);
        for (const key of ["b", "a", "c"]) scene.put(key, key === "a" ? "small" : megabyte);
        const backup = backupOf(scene);
        const [{ head }, state] = [backup, closed(scene)];
        const sources = {
          rows: backup,
          copied: { head, place: (path: string) => state.copyTo(path) },
          moved: { head, place: (path: string) => state.moveTo(path) },
        };
        const [ofRows, ...others] = Object.entries(sources).map(([name, source]) => {
          const group = groupIn(scene, name, features);
          for (const _ of make(group, source));
          return contentOf(group);
        });
        backup.close();
        assert.ok(others.every((each) => isDeepStrictEqual(each, ofRows)));
        assert.not.ok(existsSync(scene.path));
      }));
  }
}

test("a database with other hashes than its head is rejected", () =>
  withScene((scene) => {
    scene.bringIntoForce([]);
    const head = { applied: scene.store.applied, digest: scene.store.digest() };
    scene.put("a", "1");
    const state = closed(scene);
    const source = { head, place: (path: string) => state.moveTo(path) };
    assert.throws(() => [...restoreGroup(groupIn(scene, "new", []), source)], /expected hashes/);
  }));

/** Fills `other` from a backup of `scene`, which `sql` has changed. */
function copyChanged(scene: Scene, other: Scene, sql: string): void {
  const backup = backupOf(scene);
  backup.close();
  const database = driver.open(`${scene.path}.backup`);
  database.exec(sql);
  database.close();
  const { applied, digest } = backup.head;
  for (const _ of other.store.copyUnverified(applied, digest, `${scene.path}.backup`));
  other.goOnAt(applied.appliedIndex);
}

test("a copy of a backup has all rows, and its damage is found also after later entries", () =>
  withScene((scene, other) => {
    scene.bringIntoForce([]);
    for (let at = 0; at < 600; at++) scene.put(`kü😀${at}`, `value of ${at}.`);
    const countAfter = (sql: string) => {
      copyChanged(scene, other, sql);
      other.put("kü😀7", "later");
      other.store.flush();
      return [...other.store.verifyAll()].at(-1);
    };
    assert.is(countAfter("SELECT 1"), 600);
    for (const [sql, damage] of [
      ["UPDATE kv SET value = x'00' WHERE key = 'kü😀7'", /does not match its checksum/],
      ["UPDATE kv SET value = x'00' WHERE key = 'kü😀8'", /does not match its checksum/],
      ["DELETE FROM kv WHERE key = 'kü😀7'", /its rows do not match their hash/],
      ["DELETE FROM kv WHERE key = 'kü😀8'", /its rows do not match their hash/],
      ["INSERT INTO request VALUES (1, 'k', x'', x'', 0, 0, 0)", /request/],
    ] as const)
      assert.throws(() => countAfter(sql), damage, sql);
  }));

test("without the write-ahead log, flushes survive a full disk, and a later start finds them", () =>
  withScene((scene) => {
    scene.store.skipWal();
    scene.bringIntoForce([]);
    for (let at = 0; at < 3; at++) scene.put(`k${at}`, megabyte);
    failing.sql = "UPDATE meta";
    assert.is(scene.store.flush(), "full");
    failing.sql = null;
    assert.is(scene.store.sync(), scene.store.applied.appliedIndex);
    assert.not.ok(existsSync(`${scene.path}-wal`) || scene.store.lacksTwins);
    assert.is([...scene.store.verifyAll()].at(-1), 3);
    scene.reopen();
    assert.equal(scene.keys({ keysOnly: true }), ["k0", "k1", "k2"]);
  }));

test("a trial reads its own flushes, and leaves the file as it was", () =>
  withScene((scene) => {
    scene.put("kept", "1");
    scene.store.sync();
    const [bytes, digest] = [readFileSync(scene.path), scene.store.digest()];
    scene.store.beginTrial();
    scene.delete("kept");
    for (let at = 0; at < 20; at++) scene.put(`k${at}`, megabyte);
    scene.bringIntoForce([]);
    assert.ok(scene.store.unflushedBytes < 9e6, "its memory is bounded");
    assert.is(scene.keys({ keysOnly: true }).length, 20);
    scene.reopen();
    assert.equal([scene.keys(), scene.store.digest()], [["kept"], digest]);
    assert.ok(readFileSync(scene.path).equals(bytes));
  }));

test("a trial fails on a full disk, because it has lost its earlier flushes", () =>
  withScene((scene) => {
    scene.store.beginTrial();
    scene.put("a", "1");
    failing.sql = "INSERT INTO kv";
    try {
      assert.throws(() => scene.store.flush(), /SQLITE_FULL/);
    } finally {
      failing.sql = null;
    }
  }));

test.run();
