/** The estimate of the write-ahead log counts the pages of indexes and their twins that scattered keys change. */

import { createHash } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { configuration, encodeConfiguration } from "../../server/raft/configuration.ts";
import { shortRequestKeptMs } from "../../server/state/port/stored-requests.ts";
import { KeyScatter } from "../../storage/tables/key-scatter.ts";
import { members, none, withScene, type Scene } from "./store-scene.ts";

const storedCount = 1_500;
const addedCount = 150;
const fingerprint = new Uint8Array(32);
const hashOf = (at: number): string => createHash("sha256").update(String(at)).digest("hex");
/** Long keys, so that a few of them fill many pages. */
const random = (at: number): string => hashOf(at).padEnd(250, "-");
const ordered = (at: number): string => String(at).padStart(250, "0");

function request(scene: Scene, requestKey: string): void {
  const command = { op: "delete", key: "k" } as const;
  scene.do({ op: "once", requestKey, fingerprint, command, isShortLived: true });
}

function fill(scene: Scene, write: (at: number) => void): void {
  const features = ["lasting-requests", "result-codes"];
  const data = encodeConfiguration(configuration(members.members, { features }));
  scene.store.apply(scene.entry("configuration", data));
  scene.reopen();
  for (let at = 0; at < storedCount; at++) write(at);
  scene.store.sync();
}

function addMore(write: (at: number) => void): void {
  for (let at = 0; at < addedCount; at++) write(storedCount + at);
}

function assertEstimated({ store }: Scene): void {
  const estimate = store.unsyncedBytes;
  store.flush();
  const part = estimate / store.unsyncedBytes;
  assert.ok(part > 0.5 && part < 2, `the estimate is ${part} times the write-ahead log`);
}

test("added and dropped requests with random keys change pages of an index and its twin", () => {
  withScene((scene) => {
    const write = (at: number): void => request(scene, random(at));
    fill(scene, write);
    addMore(write);
    assert.ok(scene.store.scatteredPages(10_000) > addedCount);
    assert.is(scene.store.scatteredPages(4 << 20), 0, "so many keys would share pages");
    assertEstimated(scene);
    scene.store.sync();
    assert.is(scene.store.scatteredPages(10_000), 0);
    scene.do({ op: "expire" }, shortRequestKeptMs);
    assertEstimated(scene);
  });
});

test("requests with ordered keys add nothing to the estimate", () => {
  withScene((scene) => {
    const write = (at: number): void => request(scene, ordered(at));
    fill(scene, write);
    addMore(write);
    assert.is(scene.store.scatteredPages(10_000), 0);
    assert.ok(scene.store.unsyncedBytes < 2 * scene.store.unflushedBytes + 5_000);
  });
});

test("new rows with random keys and deadlines change pages of two indexes and their twins", () => {
  withScene((scene) => {
    const write = (at: number): void => {
      const ttlMs = 1 + Number.parseInt(hashOf(at).slice(-7), 16);
      scene.do({ op: "put", key: random(at), value: none, contentType: null, ttlMs });
    };
    fill(scene, write);
    addMore(write);
    assertEstimated(scene);
  });
});

test("keys that begin with a time, and counters of several clients, are not scattered", () => {
  const countOf = (keyOf: (at: number) => string): number => {
    const scatter = new KeyScatter();
    for (let at = 0; at < 1_000; at++) scatter.add(keyOf(at));
    return scatter.count;
  };
  const timed = (at: number): string => `${1_000 + Math.floor(at / 20)}-${hashOf(at)}`;
  assert.ok(countOf(timed) < 20, "only keys with the time of the first sample count");
  assert.ok(countOf((at) => `${hashOf(at % 8)}-${1_000 + at}`) <= 8);
  assert.ok(countOf((at) => `prefix-${hashOf(at)}`) > 800);
});

test("keys in random order within each second are not scattered after the first second", () => {
  const scatter = new KeyScatter();
  const perSecond = 20_000;
  for (let at = 0; at < 7 * perSecond; at++) {
    scatter.add(`${Math.floor(at / perSecond)}-${Math.imul(at, 0x9e3779b1) >>> 0}`);
    if (at !== perSecond) continue;
    scatter.freeze();
    scatter.flushed();
  }
  assert.is(scatter.count, 0);
});

test.run();
