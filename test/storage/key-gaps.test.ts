/** New keys that are next to each other need few queries, and a stored key is never taken for missing. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { Random } from "../raft/random.ts";
import { driver, Scene, withScene } from "./store-scene.ts";

/** Returns the number of queries of `run`, on a table with `stored`. */
function queriesOf(stored: readonly string[], run: (scene: Scene) => void): number {
  const directory = mkdtempSync(join(tmpdir(), "kv-gaps-"));
  const scene = new Scene(join(directory, "state.sqlite"));
  for (const key of stored) scene.put(key, "v");
  scene.store.flush();
  scene.store.close();
  let queries = 0;
  const open = (path: string) => {
    const database = driver.open(path);
    const prepare = (sql: string) => {
      const statement = database.prepare(sql);
      const get: typeof statement.get = (...values) => (queries++, statement.get(...values));
      const all: typeof statement.all = (...values) => (queries++, statement.all(...values));
      return { ...statement, get, all };
    };
    return { ...database, prepare };
  };
  const opened = KeyValueStore.open({ driver: { ...driver, open }, path: scene.path });
  assert.ok(opened.ok);
  scene.store = opened.store;
  run(scene);
  scene.store.close();
  rmSync(directory, { recursive: true });
  return queries;
}

test("ascending new keys between stored keys need few queries", () => {
  const queries = queriesOf(["a", "due/0", "id", "job/0", "z"], (scene) => {
    for (let at = 1_000; at < 3_000; at++)
      for (const kind of ["due", "job"]) scene.put(`${kind}/${at}`, "v");
  });
  assert.ok(queries < 500, `${queries} queries for 4,000 keys`);
});

test("the states of queues are listed as in a map, whenever the rows are flushed", () => {
  withScene((scene) => {
    const random = new Random(2);
    const prefixes = ["a/due/", "a/due/1/due/", "b/due/"];
    const rows = new Map<string, string>();
    for (let cycle = 0; cycle < 1_500; cycle++) {
      const key = random.pick([...prefixes, "a/job/"]) + random.below(150);
      const value = `${cycle}`.padEnd(random.below(30) === 0 ? 300 : 0);
      if (random.below(3) === 0 && rows.delete(key)) scene.delete(key);
      else {
        rows.set(key, value);
        scene.put(key, value);
      }
      if (random.below(20) === 0) scene.store.flushSome(1 + random.below(30));
      for (let read = 0; read < 4; read++) {
        const prefix = random.pick(prefixes);
        const start = prefix + random.pick(["", "", random.below(150)]);
        const end = random.pick([prefix + random.below(150), prefixRange(prefix).end, "c"]);
        const [reverse, keysOnly] = [random.below(4) === 0, random.below(4) === 0];
        const limit = 1 + random.below(100);
        const keys = [...rows.keys()].filter((each) => each >= start && each < end).sort();
        const found = scene.list({ range: { start, end }, reverse, keysOnly, limit }).rows;
        assert.equal(
          found.map((row) => `${row.key} ${Buffer.from(row.value).toString()}`),
          (reverse ? keys.toReversed() : keys)
            .slice(0, limit)
            .map((each) => `${each} ${keysOnly ? "" : rows.get(each)}`),
        );
      }
    }
  });
});

test("keys that come and go are found as in a map, whenever the rows are flushed", () => {
  // UTF-16 would put the second before the first.
  const starts = ["\u{fffd}", "\u{1f600}", "a", "q/due/_g.", "z"];
  withScene((scene) => {
    const random = new Random(1);
    const drawKey = (): string => `${random.pick(starts)}${random.below(40)}`;
    const keys = new Set<string>();
    for (let cycle = 0; cycle < 200; cycle++) {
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

test("a range that was empty shows a new key during its flush, and after it", () => {
  withScene((scene) => {
    const keysIn = (prefix: string) =>
      scene.list({ range: prefixRange(prefix), reverse: false, keysOnly: true, limit: 9 }).rows;
    const counts = () => ["a/", "b/", "c/"].map((prefix) => keysIn(prefix).length);
    assert.equal(counts(), [0, 0, 0]);
    for (const key of ["a/1", "c/1"]) scene.put(key, "v");
    do assert.equal(counts(), [1, 0, 1]);
    while (scene.store.flushSome(1) === "more");
    assert.equal(counts(), [1, 0, 1]);
  });
});

test.run();
