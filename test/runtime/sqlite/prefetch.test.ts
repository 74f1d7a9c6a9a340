/** Prefetches from a real file that is not in the cache of Linux. */

import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readFileSync, statSync } from "node:fs";
import type { Need } from "../../../server/state/port/prefetch.ts";
import { skipped } from "../../harness/skipped.ts";
import { fillScattered, scatteredKey } from "../../storage/scattered-state.ts";
import { copyState, withScene, withSceneFor, type Scene } from "../../storage/store-scene.ts";

const keys = Array.from({ length: 150 }, (_, nth) => scatteredKey(13 * nth));
const needs = keys.map((key): Need => ({ kind: "key", key, use: "read" }));

const diskBytes = (): string | undefined =>
  /^read_bytes: (\d+)/m.exec(readFileSync("/proc/thread-self/io", "utf8"))?.[1];

/** The number of gets in which this thread reads from the disk. */
const coldGets = (scene: Scene): number =>
  keys.filter((key) => {
    const before = diskBytes();
    assert.is(scene.get(key)?.key, key);
    return diskBytes() !== before;
  }).length;

const dropCache = ({ path }: Scene): void =>
  void execFileSync("dd", [`if=${path}`, "iflag=nocache", "count=0", "status=none"]);

function fetched({ store }: Scene): Promise<void> {
  const fetching = store.prefetch(needs);
  return fetching === null ? Promise.resolve() : new Promise(fetching);
}

const isLocked = ({ path }: Scene): boolean =>
  readFileSync("/proc/locks", "utf8").includes(`:${statSync(path).ino} `);

function testCold(name: string, run: (scene: Scene) => Promise<void>): void {
  test(name, async () => {
    if (process.platform !== "linux") return skipped("only Linux can drop a file from its cache");
    await withSceneFor((scene) => {
      fillScattered(scene, 2_000);
      scene.reopen();
      dropCache(scene);
      return run(scene);
    });
  });
}

testCold(
  "gets do not wait for the disk after a prefetch, and the database stays locked",
  async (scene) => {
    const without = coldGets(scene);
    if (without < 20) return skipped("this file system keeps its files in memory");
    scene.reopen();
    dropCache(scene);
    await fetched(scene);
    // A read of a cached page may let the system read ahead.
    const left = coldGets(scene);
    assert.ok(left <= without / 4, `${left} of ${without}`);
    assert.ok(isLocked(scene));
  },
);

testCold(
  "a prefetch ends if its database is reopened or replaced, and the new one stays locked",
  async (scene) => {
    const beforeReopen = fetched(scene);
    scene.reopen();
    await beforeReopen;
    assert.ok(isLocked(scene));
    dropCache(scene);
    const beforeSnapshot = fetched(scene);
    withScene((source) => {
      fillScattered(source, 10);
      copyState(source, scene);
    });
    await beforeSnapshot;
    await fetched(scene);
    assert.is(scene.keys({ prefix: "k/" }).length, 10);
    assert.ok(isLocked(scene));
  },
);

test("prefetches that need no disk end the cold mode", () =>
  withScene((scene) => {
    for (const key of keys) scene.put(key, "");
    assert.ok(scene.store.isCold);
    assert.is(scene.store.prefetch([...needs, ...needs]), null);
    assert.not.ok(scene.store.isCold);
  }));

test.run();
