/** A query matches the keys of users, whatever their names are, and no data of a queue. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { WireQuery } from "../../../../client/wire/query.ts";
import type { ReplicaAccess } from "../../../../server/api/access/replica-access.ts";
import { port } from "../../../../server/domains/indexes/store/port.ts";
import { TestStore } from "../../test-store.ts";

const bytesOf = (json: unknown) => Buffer.from(JSON.stringify(json));

const ofUsers = [
  "ci/due/00000000000001-a",
  "ci/due/_limit",
  "ci/job/7.done",
  "ci/job/7.result",
  "ci/job/7.steps000",
];

/** Returns the scanned index, and then the matching keys. */
async function found(store: TestStore, query: WireQuery = {}, indexes = store.ports.indexes) {
  const result = await indexes.query({ prefix: "ci/", ...query }, {});
  if (!result.ok) return [result.detail];
  return [String(result.index?.fields ?? null), ...result.rows.map(({ row }) => row.key)];
}

/** The indexes of a store that calls `before` ahead of each listing. */
function listening({ access }: TestStore, before: () => void) {
  const read: ReplicaAccess["read"] = (query, options) => {
    if (query.type === "list") before();
    return access.read(query, options);
  };
  return port.create({ ...access, read });
}

/** A store of 2.0.0 has the data of a queue among its keys. */
async function heldStore(): Promise<TestStore> {
  const store = new TestStore({ featuresOf: "2.0.0" });
  for (const key of ofUsers) store.set(key, bytesOf({ n: 1 }));
  const ended = bytesOf({ attempt: 1, keepResultMs: 60_000, n: 1 });
  await store.put("ci/job/8.done", ended, { ttlMs: 60_000 });
  await store.put("ci/job/8.result", bytesOf({ n: 1 }), { ttlMs: 60_000 });
  return store;
}

async function migratingStore(): Promise<TestStore> {
  const [held, store] = [await heldStore(), new TestStore()];
  for (const row of held.rows.values()) store.plantRow(row);
  for (let n = 0; n < 9; n++) store.set("other", bytesOf(n));
  return store;
}

async function newStore(): Promise<TestStore> {
  const [held, store] = [await heldStore(), new TestStore()];
  for (const { key, value, expiresMs } of held.rows.values())
    if (key.startsWith("ci/")) await store.put(key, value, expiresMs ? { ttlMs: 60_000 } : {});
  return store;
}

for (const make of [heldStore, migratingStore, newStore]) {
  test(`name and content tell the data of a queue, with and without an index: ${make.name}`, async () => {
    const store = await make();
    const where = { n: 1 };
    assert.equal(await found(store, { where }), ["null", ...ofUsers]);
    await store.ports.indexes.create({ prefix: "ci/", fields: ["n"], flat: false });
    assert.equal(await found(store, { where }), ["n", ...ofUsers]);
    const counted = await store.ports.indexes.query({ prefix: "ci/", where, totals: {} }, {});
    assert.equal(counted.ok && counted.totals?.result(), {
      ok: true,
      totals: [{ value: null, count: ofUsers.length, sum: 0 }],
    });
  });
}

test("the result of a job does not match if its kept id changes during the scan", async () => {
  const store = await heldStore();
  const indexes = listening(store, () => store.set("ci/job/8.done", bytesOf({})));
  assert.equal(await found(store, {}, indexes), ["null", ...ofUsers]);
});

test("a strict index serves a query only while it omits no key of the prefix", async () => {
  const store = new TestStore();
  store.set("ci/a", bytesOf({ n: 1, tags: ["x"] }));
  store.set("ci/job/7.result", bytesOf({ n: 2, tags: ["x"] }));
  await store.ports.indexes.create({ prefix: "ci/", fields: ["n"], flat: false, unique: true });
  await store.ports.indexes.create({ prefix: "ci/", fields: ["tags[]"], flat: false });
  const tagged = { where: { tags: { has: "x" } } };
  assert.equal(await found(store, { where: { n: 2 } }), ["null", "ci/job/7.result"]);
  assert.equal(await found(store, tagged), ["null", "ci/a", "ci/job/7.result"]);
  const [detail = ""] = await found(store, { ...tagged, scanMax: 1 });
  assert.match(detail, /omits "ci\/job\/7.result".*rename/);

  await store.delete("ci/job/7.result");
  assert.equal(await found(store, tagged), ["tags[]", "ci/a"]);
  let listings = 0;
  const indexes = listening(store, () => listings++);
  for (let n = 0; n < 3; n++) await found(store, { where: { n: 1 } }, indexes);
  assert.is(listings, 1 + 3, "the node searches the keys once");

  // A unique index accepts this key, because its value has no claim.
  store.set("ci/job/9.done", bytesOf({}));
  assert.equal(await found(store, { where: { n: null } }), ["null", "ci/job/9.done"]);
});

test("the first query through a strict index does not wait for all keys of a large prefix", async () => {
  const store = new TestStore();
  await store.ports.indexes.create({ prefix: "ci/", fields: ["n"], flat: false, unique: true });
  store.set("ci/a", bytesOf({ n: 1 }));
  const read: ReplicaAccess["read"] = async (query, options) => {
    const result = await store.access.read(query, options);
    if (query.type !== "list" || !query.keysOnly || !result.ok) return result;
    // The prefix seems to have further keys, for 12 slices.
    if (++slices > 12) return result;
    return { ...result, answer: { ...result.answer, more: true, last: "ci/a" } } as typeof result;
  };
  let slices = 0;
  const indexes = port.create({ ...store.access, read });
  assert.equal(await found(store, { where: { n: 1 } }, indexes), ["n", "ci/a"]);
  assert.ok(slices <= 8, `${slices} slices`);
});

test.run();
