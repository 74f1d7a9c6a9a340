/** A query matches the keys of users, whatever their names are, and no data of a queue. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { WireQuery } from "../../../../client/wire/query.ts";
import type { ReplicaAccess } from "../../../../server/api/access/replica-access.ts";
import { port } from "../../../../server/domains/indexes/store/port.ts";
import { index } from "../../../../server/raft/entry.ts";
import type { Result } from "../../../../server/store/failure.ts";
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

const [unique, ofTags] = [
  { prefix: "ci/", fields: ["n"], flat: false, unique: true },
  { prefix: "ci/", fields: ["tags[]"], flat: false },
];
const tagged = { where: { tags: { has: "x" } } };

const putValue = (store: TestStore, key: string, n: number, more = {}) =>
  store.put(key, bytesOf({ n, tags: ["x"], ...more }), {});

const codeOf = (result: Result<object>) => (result.ok ? "ok" : result.code);

/** The keys of users have different numbers. The result of a job has the number of the first key. */
async function fill(store: TestStore): Promise<void> {
  for (const [n, key] of ofUsers.entries()) await putValue(store, key, n);
  const ttl = { ttlMs: 60_000 };
  await store.put("ci/job/8.done", bytesOf({ attempt: 1, keepResultMs: 60_000, n: 0 }), ttl);
  await store.put("ci/job/8.result", bytesOf({ n: 0, tags: ["x"] }), ttl);
}

async function createStrict(store: TestStore): Promise<void> {
  for (const each of [unique, ofTags]) await store.ports.indexes.create(each);
}

/** A store of this version, with the strict indexes that 2.0.0 has built after `write`. */
async function withOldIndexes(write: (held: TestStore) => Promise<unknown>): Promise<TestStore> {
  const [held, store] = [new TestStore({ featuresOf: "2.0.0" }), new TestStore()];
  await write(held);
  await createStrict(held);
  for (const row of held.rows.values()) store.plantRow(row);
  for (let n = 0; n < 40; n++) store.set("other", bytesOf(n));
  await store.ports.indexes.create(unique);
  return store;
}

const strictStores: Record<string, () => Promise<TestStore>> = {
  async "keys first"() {
    const store = new TestStore();
    await fill(store);
    await createStrict(store);
    return store;
  },
  async "indexes first"() {
    const store = new TestStore();
    await createStrict(store);
    await fill(store);
    return store;
  },
  "built by 2.0.0": () =>
    withOldIndexes(async (held) => {
      // The slices must pass these keys first.
      const others = Array.from({ length: 2_100 }, (_, at) => `ci/a${at}`);
      const row = {
        value: bytesOf(1),
        contentType: null,
        revision: index(1),
        createRevision: index(1),
      };
      for (const key of others) held.plantRow({ ...row, key });
      await fill(held);
    }),
};

for (const [name, make] of Object.entries(strictStores))
  test(`a strict index has the keys of users whatever their names are: ${name}`, async () => {
    const store = await make();
    assert.equal(await found(store, tagged), ["tags[]", ...ofUsers]);
    for (const [n, key] of ofUsers.entries()) {
      assert.equal(await found(store, { where: { n } }), ["n", key]);
      for (const other of ["ci/b", "ci/job/9.result"])
        assert.is(codeOf(await putValue(store, other, n)), "duplicate");
    }
    // Without the value of a job, this stays a key.
    const state = await putValue(store, "ci/due/00000000000002-b", 0, { attempt: 0 });
    assert.is(codeOf(state), "duplicate");
    await store.delete("ci/job/7.result");
    assert.is(codeOf(await putValue(store, "ci/job/9.result", 3)), "ok");
  });

test("during a hold, a strict index omits such keys, and so serves no query", async () => {
  const store = new TestStore({ featuresOf: "2.0.0" });
  await fill(store);
  await createStrict(store);
  assert.equal(await found(store, tagged), ["null", ...ofUsers]);
  const [detail = ""] = await found(store, { ...tagged, scanMax: 1 });
  assert.match(detail, "kv index list");
  assert.is(codeOf(await putValue(store, "ci/job/9.result", 9)), "conflict");
});

test("a duplicate that 2.0.0 has omitted blocks its index, which still guards and lists the other keys", async () => {
  const [key, holder] = ["ci/job/7.result", "ci/a"];
  const store = await withOldIndexes(async (held) => {
    for (const each of [key, holder]) await putValue(held, each, 1);
  });
  const { indexes } = store.ports;
  const stateOf = async () => {
    const status = await indexes.status(unique);
    return status.ok && [status.state, status.blocked];
  };
  assert.equal(await stateOf(), ["blocked", { key, holder }]);
  assert.equal(await found(store, { where: { n: 1 } }), ["null", holder, key]);
  const listed = await indexes.rows({ ...unique, equals: [1] }, { limit: 9 });
  assert.equal(listed.ok && listed.rows.map((row) => row.key), [holder]);
  assert.is(codeOf(await putValue(store, "ci/b", 1)), "duplicate");
  await store.delete(holder);
  // This store runs the slices after each command for an index.
  await indexes.create(ofTags);
  assert.equal(await stateOf(), ["ready", undefined]);
  assert.equal(await found(store, { where: { n: 1 } }), ["n", key]);
});

test.run();
