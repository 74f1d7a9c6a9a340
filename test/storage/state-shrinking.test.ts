/** A state file that gets smaller when what was in it is deleted. */

import { readFileSync, statSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { encodeConfiguration } from "../../server/raft/configuration.ts";
import { visitFileEnd } from "../../storage/prefetch/shrink-walk.ts";
import { coldWalk, withPagesOnly } from "./scattered-state.ts";
import {
  driver,
  failing,
  members,
  openedStore,
  roomy,
  withScene,
  type Scene,
} from "./store-scene.ts";

const sliceBytes = 256 << 10;

function fill(scene: Scene, count: number): void {
  scene.store.apply(scene.entry("configuration", encodeConfiguration(members)));
  for (let i = 0; i < count; i++) scene.put(`k${i}`, new Uint8Array(100_000).fill(i));
  scene.store.sync();
}

function empty(scene: Scene, from: number, to: number): void {
  for (let i = from; i < to; i++) scene.delete(`k${i}`);
  scene.store.sync();
}

/** Returns in how many slices, and how much was given back. */
function shrink(scene: Scene): { slices: number; bytes: number } {
  let [slices, bytes] = [0, 0];
  for (;;) {
    const given = scene.store.shrinkSome(sliceBytes);
    if (given === 0) break;
    assert.ok(given <= sliceBytes, "a slice is small");
    slices++;
    bytes += given;
  }
  scene.store.sync();
  return { slices, bytes };
}

const size = ({ path }: Scene): number => statSync(path).size;

test("a file gets smaller when most of what was in it is deleted, in small slices, and says the same", () => {
  withScene((scene) => {
    fill(scene, 100);
    const before = size(scene);
    empty(scene, 0, 90);
    assert.is(size(scene), before);
    const { stateHash } = scene;
    const { slices, bytes } = shrink(scene);
    assert.ok(slices > 10, `${slices} slices`);
    assert.ok(size(scene) <= before - bytes, "it is the file that gets smaller");
    assert.ok(size(scene) < 6 << 20, `${size(scene)} bytes`);
    assert.is(scene.stateHash, stateHash);
    assert.is(scene.keys().length, 10);
    scene.reopen();
    assert.is(scene.get("k95")?.value[5], 95);
    for (;;) if (scene.store.verify(1 << 20).isEnd) break;
  });
});

test("what is only a part of it stays for what is written next", () => {
  withScene((scene) => {
    fill(scene, 400);
    empty(scene, 0, 80);
    assert.is(shrink(scene).bytes, 0);
    empty(scene, 80, 140);
    const { bytes } = shrink(scene);
    assert.ok(bytes > 0);
    const free = scene.store.reusableBytes;
    assert.ok(free > size(scene) / 10 && free < size(scene) / 6, `${free} of ${size(scene)}`);
  });
});

test("a file made of a snapshot can get smaller as well, beside a view of it", () => {
  withScene((scene, other) => {
    fill(scene, 60);
    const view = roomy(scene.store.prepareSnapshot());
    const recovery = other.store.beginRecovery(view.applied, view.digest);
    for (let batch = view.read(1 << 20); batch; batch = view.read(1 << 20)) {
      assert.is(recovery.add(batch), null);
    }
    view.close();
    assert.is(recovery.finish(), null);
    recovery.install();
    other.goOnAt(must(view.applied.appliedIndex, "it has one"));
    const before = size(other);
    const late = roomy(other.store.prepareSnapshot());
    empty(other, 0, 60);
    assert.ok(shrink(other).bytes > 1 << 20);
    assert.ok(size(other) < before);
    let rows = 0;
    for (let batch = late.read(1 << 20); batch; batch = late.read(1 << 20)) {
      rows += batch.rows.length;
    }
    late.close();
    assert.is(rows, 60, "the view shows what was there");
  });
});

test("it waits for the end of a transaction, and for room", () => {
  withScene((scene) => {
    fill(scene, 60);
    for (let i = 0; i < 60; i++) scene.delete(`k${i}`);
    assert.is(scene.store.flushSome(10), "more");
    assert.is(scene.store.shrinkSome(sliceBytes), 0);
    scene.store.sync();
    failing.sql = "PRAGMA main.incremental_vacuum";
    assert.is(scene.store.shrinkSome(sliceBytes), 0);
    failing.sql = null;
    assert.is(scene.store.shrinkSome(sliceBytes), sliceBytes);
  });
});

test("a prefetch finds the pages that the next slices read", () => {
  withScene((scene) => {
    fill(scene, 200);
    for (let i = 199; i >= 0; i -= 2) scene.delete(`k${i}`);
    scene.store.sync();
    scene.store.close();
    const file = readFileSync(scene.path);
    const { pages } = coldWalk(file, (walk) => visitFileEnd(walk, file.byteLength / 4096, 256));
    assert.ok(pages.size < 200, `${pages.size} pages`);
    writeFileSync(scene.path, withPagesOnly(file, pages));
    const database = driver.open(scene.path);
    database.exec("PRAGMA incremental_vacuum(250)");
    database.close();
    assert.ok(size(scene) <= file.byteLength - 250 * 4096);
    writeFileSync(scene.path, file);
    scene.store = openedStore(scene.path);
  });
});

test("a file of an older version keeps its size", () => {
  withScene((scene) => {
    fill(scene, 60);
    // Only made anew can it be another way.
    scene.tampered("PRAGMA auto_vacuum = NONE; VACUUM");
    empty(scene, 0, 60);
    assert.ok(scene.store.reusableBytes > 5 << 20);
    assert.is(shrink(scene).bytes, 0);
  });
});

test.run();
