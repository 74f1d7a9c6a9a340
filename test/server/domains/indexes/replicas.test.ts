/** Indexes on simulated nodes: the feature, a lack of space, and reads in parts. Databases are real, because their size counts. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/base/assert.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import { automaticFeatures } from "../../../../server/state/features/known-features.ts";
import type { Failure } from "../../../../server/store/failure.ts";
import type { FileSyncs } from "../../../../storage/state/checkpoint.ts";
import type { KeyValueStore } from "../../../../storage/state/key-value-store.ts";
import { Scene } from "../../../storage/store-scene.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { storeOf, untilSettled } from "../../simulated-store.ts";

const root = mkdtempSync(join(tmpdir(), "kv-indexes-"));
const databases: KeyValueStore[] = [];
test.after(() => {
  for (const database of databases) database.close();
  rmSync(root, { recursive: true });
});

/** A sync on another thread would never end in simulated time. */
const noSyncs: FileSyncs = { begin: (_, done) => done(null), now: () => {}, start: null };
const definition = { prefix: "", fields: ["name"], flat: false };
const all = { ...definition, equals: [] };
const value = Buffer.from(JSON.stringify({ name: "n".repeat(250) }));

/** `store` is on a follower. Its reads have very small slices. */
async function cluster(keyCount: number) {
  const database = (): KeyValueStore => {
    const { store } = new Scene(join(root, `${databases.length}.sqlite`), noSyncs);
    databases.push(store);
    return store;
  };
  const logSizes = { segmentBytes: 64 << 10, preallocateBytes: 64 << 10 };
  const nodes = new SimulatedNodes({ count: 3, database, features: automaticFeatures, logSizes });
  nodes.quotaBytes = 1e9;
  const leader = nodes.awaitLeader();
  nodes.time.run(2_000);
  const follower = must(
    nodes.ids.find((id) => id !== leader),
    "there is a follower",
  );
  const store = storeOf(nodes, follower, { ...defaultLimits, countRowsMax: 2, listGoneMax: 2 });
  const done = async <T extends { readonly ok: true }>(asked: Promise<T | Failure>): Promise<T> => {
    const answer = await untilSettled(nodes, asked);
    assert.ok(answer.ok, JSON.stringify(answer));
    return answer;
  };
  const codeOf = async (asked: Promise<{ readonly ok: true } | Failure>) => {
    const answer = await untilSettled(nodes, asked);
    return answer.ok ? "ok" : answer.code;
  };
  const laterState = async () => {
    nodes.time.run(10_000);
    const { state, paused } = await done(store.ports.indexes.status(definition));
    return paused ?? state;
  };
  await untilSettled(
    nodes,
    Promise.all(Array.from({ length: keyCount }, (_, at) => store.put(`${1_000 + at}`, value))),
  );
  return { nodes, follower, store, done, codeOf, laterState, info: nodes.replica(leader).info };
}

test("a build that exceeds the quota says that it is paused, and a drop frees its space", async () => {
  const { nodes, store, done, codeOf, laterState, info } = await cluster(1_000);
  nodes.time.run(10_000);
  nodes.quotaBytes = info.dataBytes + 200_000;
  await done(store.ports.indexes.create(definition));
  assert.is(await laterState(), "quota");
  assert.is(await codeOf(store.put("new", value)), "no_space");
  assert.is(await codeOf(store.ports.indexes.create({ ...definition, flat: true })), "no_space");
  await done(store.ports.indexes.drop(definition));
  nodes.time.run(10_000);
  assert.equal((await done(store.ports.indexes.list("", {}))).indexes, []);
  await done(store.put("new", value));
});

test("above the quota, strict indexes allow the writes that free space, and their sweep frees it", async () => {
  const { nodes, store, done, codeOf, info } = await cluster(0);
  const byTag = { prefix: "", fields: ["tags[]"], flat: false, unique: true };
  const tagged = (at: number, count: number, padding = "") => {
    const tags = Array.from({ length: count }, (_, nth) => `${at} ${nth}`);
    return Buffer.from(JSON.stringify({ tags, padding }));
  };
  await done(store.ports.indexes.create(byTag));
  nodes.time.run(1_000);
  await done(store.put("padded", tagged(-1, 1, "p".repeat(1_000))));
  await untilSettled(
    nodes,
    Promise.all(Array.from({ length: 100 }, (_, at) => store.put(`${1_000 + at}`, tagged(at, 64)))),
  );
  nodes.time.run(10_000);
  nodes.quotaBytes = info.dataBytes - 100_000;
  nodes.time.run(10_000);
  assert.is(await codeOf(store.put("1000", tagged(0, 63))), "ok");
  // The value is shorter, but its entries need more space.
  assert.is(await codeOf(store.put("padded", tagged(-1, 64))), "no_space");
  await done(store.deleteRange({ start: "1001", end: "2" }));
  nodes.time.run(10_000);
  assert.is((await done(store.ports.indexes.status(byTag))).entries, 64);
  await done(store.put("padded", tagged(-1, 64)));
});

test("a follower reports a shortage of disks only if the majority has it", async () => {
  const { nodes, follower } = await cluster(0);
  const shortages = [follower, ...nodes.ids.filter((id) => id !== follower)].map((id) => {
    const { disk } = nodes.host(id);
    disk.space = () => ({ freeBytes: 0.9 * defaultLimits.diskFreeBytesMin, totalBytes: 2 ** 40 });
    nodes.time.run(10_000);
    return nodes.replica(follower).info.shortage;
  });
  assert.equal(shortages, [null, "disk", "disk"]);
});

test("a count continues after a part, and a listing after a page with only deleted keys", async () => {
  const { store, done, laterState } = await cluster(80);
  await done(store.ports.indexes.create(definition));
  assert.is(await laterState(), "ready");
  const first = await done(store.ports.indexes.count(all, { isPartial: true }));
  const from = must(first.next, "the count has ended early");
  assert.is(first.count + (await done(store.ports.indexes.count(all, { from }))).count, 80);

  await done(store.deleteRange({ end: "1079" }));
  const empty = await done(store.ports.indexes.rows(all, { earlyEnd: "anywhere" }));
  assert.equal([empty.rows, empty.more], [[], true]);
  const { rows } = await done(store.ports.indexes.rows(all, { after: empty.last }));
  assert.equal(
    rows.map(({ key }) => key),
    ["1079"],
  );
});

test("a listing that may not be empty also ends early among deleted keys", async () => {
  const { store, done, laterState } = await cluster(80);
  await done(store.ports.indexes.create(definition));
  assert.is(await laterState(), "ready");
  await done(store.deleteRange({ start: "1001", end: "1079" }));
  const first = await done(store.ports.indexes.rows(all, {}));
  const second = await done(store.ports.indexes.rows(all, { after: first.last }));
  const keys = [first, second].map(({ rows }) => rows.map(({ key }) => key));
  assert.equal(keys, [["1000"], ["1079"]]);
});

test.run();
