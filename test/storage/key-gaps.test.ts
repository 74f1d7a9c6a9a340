/** New keys that are next to each other need few queries, and a stored key is never taken for missing. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { Random } from "../raft/random.ts";
import { driver, Scene, withScene } from "./store-scene.ts";

test("ascending new keys between stored keys need few queries", () => {
  const directory = mkdtempSync(join(tmpdir(), "kv-gaps-"));
  const scene = new Scene(join(directory, "state.sqlite"));
  scene.bringIntoForce(["twin-indexes"]);
  for (const key of ["a", "due/0", "id", "job/0", "z"]) scene.put(key, "v");
  scene.store.flush();
  scene.store.close();
  let queries = 0;
  const open = (path: string) => {
    const database = driver.open(path);
    const prepare = (sql: string) => {
      const statement = database.prepare(sql);
      const get: typeof statement.get = (...values) => (queries++, statement.get(...values));
      return { ...statement, get };
    };
    return { ...database, prepare };
  };
  const opened = KeyValueStore.open({ driver: { ...driver, open }, path: scene.path });
  assert.ok(opened.ok);
  scene.store = opened.store;
  for (let at = 1_000; at < 3_000; at++)
    for (const kind of ["due", "job"]) scene.put(`${kind}/${at}`, "v");
  scene.store.close();
  rmSync(directory, { recursive: true });
  assert.ok(queries < 500, `${queries} queries for 4,000 keys`);
});

test("keys that come and go are found as in a map, whenever the rows are flushed", () => {
  // UTF-16 would put the second before the first.
  const starts = ["\u{fffd}", "\u{1f600}", "a", "z"];
  withScene((scene) => {
    const random = new Random(1);
    const drawKey = (): string => `${random.pick(starts)}${random.below(40)}`;
    const keys = new Set<string>();
    scene.bringIntoForce(["twin-indexes"]);
    for (let round = 0; round < 200; round++) {
      const changed = random.below(2) === 0 || keys.size === 0 ? drawKey() : random.pick([...keys]);
      if (keys.delete(changed)) scene.delete(changed);
      else scene.put(changed, String(keys.add(changed).size));
      if (random.below(2) === 0) scene.store.flushSome(1 + random.below(3));
      for (let read = 0; read < 200; read++) {
        const key = drawKey();
        assert.is(scene.get(key) !== null, keys.has(key), key);
      }
    }
  });
});

test.run();
