/** A view of the state whose scratch file finds no room. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SqliteError, type SqliteDriver } from "../../storage/sqlite/port.ts";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { scopedTest } from "../e2e/scope.ts";
import { copyState, driver, roomy, Scene } from "./store-scene.ts";

/** While `isFull` is true, a commit fails after it has committed the state, as SQLite does if only the scratch file lacks room. */
const failingAfterCommit = (isFull: () => boolean): SqliteDriver => ({
  name: driver.name,
  open(path) {
    const database = driver.open(path);
    const prepare: typeof database.prepare = (sql) => {
      const statement = database.prepare(sql);
      const run = () => {
        const changes = statement.run();
        if (isFull()) throw new SqliteError(path, "SQLITE_FULL", "database or disk is full");
        return changes;
      };
      return sql === "COMMIT" ? { ...statement, run } : statement;
    };
    return { ...database, prepare };
  },
});

scopedTest("a flush that commits only the state is complete, and fails the view", async (scope) => {
  const directory = scope.temporaryDirectory();
  const [scene, other] = [new Scene(`${directory}/state`), new Scene(`${directory}/other`)];
  let isFull = false;
  scene.store.close();
  const opened = KeyValueStore.open({ driver: failingAfterCommit(() => isFull), path: scene.path });
  assert.ok(opened.ok);
  scene.store = opened.store;
  scene.bringIntoForce([]);
  scene.put("a", "old");
  const view = roomy(scene.store.prepareSnapshot());
  scene.put("a", "new");
  scene.put("b", "new");
  isFull = true;
  assert.is(scene.store.flush(), "done");
  isFull = false;
  assert.throws(() => view.read(4_000), /SQLITE_FULL/);
  view.close();
  copyState(scene, other);
  assert.equal(other.keys(), ["a", "b"]);
  scene.store.close();
  other.store.close();
});

test.run();
