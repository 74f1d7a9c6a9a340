/** The state's files belong to the node while it runs, and it notices if they do not. */

import { execFile } from "node:child_process";
import { copyFileSync, renameSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeConfiguration } from "../../../server/raft/configuration.ts";
import type { FileSyncs } from "../../../storage/state/checkpoint.ts";
import { StateMoved } from "../../../storage/state/state-files.ts";
import {
  members,
  openedStore,
  roomy,
  withScene,
  withSceneFor,
  type Scene,
} from "../../storage/store-scene.ts";

const visitorPath = fileURLToPath(new URL("visitor.ts", import.meta.url));
const checkpointMs = 10_000;

/** What another process is told that reads the database. */
async function visit(path: string): Promise<string> {
  const isDeno = process.versions["deno"] !== undefined;
  const args = [...(isDeno ? ["run", "--allow-all"] : []), visitorPath, path];
  return (await promisify(execFile)(process.execPath, args)).stdout;
}

/** Ends the checkpoint as a node does, a step at each turn of the loop. */
async function checkpoint({ store }: Scene): Promise<void> {
  const end = performance.now() + checkpointMs;
  while (store.syncSome(false) === "more") {
    assert.ok(performance.now() < end, "the checkpoint ends");
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

test("no other program can read the database after a checkpoint", async () => {
  await withSceneFor(async (scene) => {
    scene.put("k", "v");
    scene.store.flush();
    await checkpoint(scene);
    assert.is(await visit(scene.path), "busy");
  });
});

test("nor after the store was closed during a sync and opened again", async () => {
  await withSceneFor(async (scene) => {
    const begun: ((error: Error | null) => void)[] = [];
    const syncs: FileSyncs = {
      begin: (_file, done) => void begun.push(done),
      now: () => {},
      start: null,
    };
    scene.store.close();
    scene.store = openedStore(scene.path, syncs);
    scene.put("k", "v");
    scene.store.flush();
    scene.store.syncSome();
    begun.shift()?.(null);
    scene.store.syncSome();
    assert.is(begun.length, 1, "the database is being synced");
    scene.reopen();
    begun.shift()?.(null);
    assert.is(await visit(scene.path), "busy");
  });
});

test("nor after a snapshot took the state's place", async () => {
  await withSceneFor(async (scene) => {
    const source = openedStore(`${scene.path}-source`);
    source.apply(scene.entry("configuration", encodeConfiguration(members)));
    for (const key of ["a", "b", "c"]) source.apply(scene.putEntry(key, new Uint8Array(1 << 20)));
    const view = roomy(source.prepareSnapshot());
    const recovery = scene.store.beginRecovery(view.applied, view.digest);
    for (let batch = view.read(1 << 20); batch !== null; batch = view.read(1 << 20)) {
      assert.is(recovery.add(batch), null);
    }
    // Its last rows are still on their way to the disk.
    assert.is(recovery.finish(), null);
    recovery.install();
    assert.is(await visit(scene.path), "busy");
    source.close();
  });
});

/** Nothing is called durable from then on, so the Raft log keeps all that the state lacks. */
function assertNoticed(scene: Scene, take: () => void, file: string): void {
  scene.put("k", "v");
  scene.store.sync();
  scene.put("k", "w");
  take();
  const isNoticed = (error: unknown): boolean => error instanceof StateMoved && error.path === file;
  assert.throws(() => scene.store.flush(), isNoticed);
  assert.throws(() => scene.store.syncSome(), isNoticed);
  assert.throws(() => scene.store.sync(), isNoticed);
}

test("a write-ahead log that was removed is noticed before anything is called durable", () => {
  withScene((scene) => {
    const log = `${scene.path}-wal`;
    assertNoticed(scene, () => rmSync(log), log);
  });
});

test("a database that was replaced is noticed, too", () => {
  withScene((scene) => {
    const replace = (): void => {
      copyFileSync(scene.path, `${scene.path}-copy`);
      renameSync(`${scene.path}-copy`, scene.path);
    };
    assertNoticed(scene, replace, scene.path);
  });
});

test.run();
