/** An index of objects, and the states that lack a field of `initial` because older code has written them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import { object } from "../../../client/objects/object.ts";
import { simulate, type Lab } from "../../../lab/simulate.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { allOf } from "../../client/store.ts";

const story = (name: string, run: (kv: Client, lab: Lab) => Promise<void>, seeds = 1): void =>
  test(name, () => simulate({ nodes: 1, seeds }, (lab) => run(lab.kv, lab)));

const older = object("task", { title: "" }, { name: ({ state }) => (state.title = "old") });
const initial = { title: "", status: "open", home: { city: "Oslo" }, roles: ["member"] };
const methods = {
  name: ({ state }: { state: typeof initial }) => (state.title = "new"),
  close: ({ state }: { state: typeof initial }) => (state.status = "shut"),
  leave: ({ state }: { state: typeof initial }) => Reflect.deleteProperty(state.home, "city"),
};
const task = object("task", initial, methods);
const versioned = object("task", initial, methods, { version: 1 });
const migrate = (state: { title: string }) => ({ ...initial, ...state, status: "shut" });
const migrating = object("task", initial, methods, { version: 2, migrate });

const idsOf = (items: readonly { id: string }[]) => items.map(({ id }) => id);

story("a state that older code writes after the index is not missed", async (kv) => {
  const index = kv.objects(task).index(["status"]);
  await index.create();
  await kv.object(older, "a").name();
  await kv.object(task, "b").name();
  await kv.object(task, "c").close();
  await kv.put("task/a/row", "{}");
  assert.equal(await allOf(index.keys({ equals: ["shut"] })), ["c"]);
  assert.is((await kvErrorOf(allOf(index.keys()))).key, "task/a");
  await kv.object(task, "a").name();
  assert.equal(await allOf(index.keys({ equals: ["open"] })), ["a", "b"]);
});

story("a newer state gets no default", async (kv) => {
  const index = kv.objects(task).index(["status"]);
  await index.create();
  await kv.put("task/a", '["kv:version",2,{}]');
  assert.equal(await allOf(index.keys({ equals: ["open"] })), []);
  assert.equal(await allOf(index.keys({ equals: [null as never] })), ["a"]);
});

for (const [name, kind, field, value, stored] of [
  ["a missing field", task, "status", "open", "{}"],
  ["a missing parent", task, "home.city", "Oslo", "{}"],
  ["a new nested field", versioned, "home.city", "Oslo", '{"home":{}}'],
  ["a missing array", task, "roles[]", "member", "{}"],
  ["a field that `migrate` adds", migrating, "status", "shut", "{}"],
] as const) {
  story(`${name} rejects the reads that it concerns, until it is stored`, async (kv) => {
    const index = kv.objects(kind).index([field]);
    await index.create();
    await kv.put("task/a", stored);
    const query = { equals: [value] } as never;
    for (const read of [
      () => allOf(index.list(query)),
      () => index.first(query),
      () => index.count(query),
      ...(kind === migrating ? [] : [() => kv.transact((tx) => tx.list(index, query))]),
    ]) {
      const { code, key, message } = await kvErrorOf(read());
      assert.equal([code, key], ["conflict", "task/a"]);
      assert.match(message, "objects(kind).migrateAll()");
    }
    if (kind !== migrating) assert.is(await index.count({ equals: ["other"] } as never), 0);
    await kv.objects(kind).migrateAll();
    assert.equal(await allOf(index.keys(query)), ["a"]);
  });
}

story("a field that a read does not show rejects nothing", async (kv) => {
  await kv.object(task, "a").name();
  await kv.object(task, "deleted").leave();
  await kv.put("task/newer", '["kv:version",3,{}]');
  for (const kind of [task, versioned, migrating]) {
    const index = kv.objects(kind).index(["home.city"]);
    await index.create();
    assert.equal(await allOf(index.keys({ equals: ["Oslo"] })), ["a"]);
    assert.equal(await allOf(index.keys()), ["deleted", "newer", "a"]);
    if (kind === migrating) continue;
    assert.equal(idsOf(await kv.transact((tx) => tx.list(index, { equals: ["Oslo"] }))), ["a"]);
  }
});

for (const [field, value] of [
  ["status", "open"],
  ["roles[]", "member"],
] as const) {
  story(`a transaction notices a state without \`${field}\` before its commit`, async (kv, lab) => {
    const index = kv.objects(task).index([field]);
    await index.create();
    let runs = 0;
    const closing = kv.transact(async (tx) => {
      const found = await tx.list(index, { equals: [value] } as never);
      if (found.length === 0) tx.do({ op: "put", key: "empty", value: "" });
      if (runs++ === 0) await lab.leader.kv.put("task/a", "{}");
    });
    assert.equal([(await kvErrorOf(closing)).key, await kv.get("empty")], ["task/a", undefined]);
  });
}

for (const [name, field, value, write] of [
  ["an array", "roles[]", "member", (kv, at) => kv.put(`task/a/${at}`, "{}")],
  ["a deleted field", "home.city", "Oslo", (kv, at) => kv.object(versioned, `${at}`).leave()],
] satisfies [string, string, string, (kv: Client, at: number) => unknown][]) {
  story(`a transaction over ${name} in many keys needs \`finalFields\``, async (kv, lab) => {
    const list = (kind: typeof task) => {
      const index = kv.objects(kind).index([field as "status"]);
      return index.create().then(() => kv.transact((tx) => tx.list(index, { equals: [value] })));
    };
    await kv.object(versioned, "a").name();
    for (let at = 0; at < 1_100; at += 50) await lab.times(50, async (id) => write(kv, at + id));
    const { code, message } = await kvErrorOf(list(versioned));
    assert.is(code, "too_large");
    assert.match(message, `finalFields: ["${field}"]`);
    const final = object("task", initial, methods, { version: 1, finalFields: [field] });
    assert.equal(idsOf(await list(final)), ["a"]);
  });
}

story("a field with the name of an operator gets no default", async (kv) => {
  const index = kv.objects(object("gate", { OR: true }, {})).index(["OR"]);
  await index.create();
  await kv.put("gate/a", '{"OR":true}');
  assert.equal(await allOf(index.keys({ equals: [true] })), ["a"]);
});

story(
  "each read equals the filtered list of the states, or rejects",
  async (kv, lab) => {
    const pick = <T>(...values: T[]): T => values[Math.floor(lab.random() * values.length)] as T;
    const kind = pick(task, versioned);
    const index = kv.objects(kind).index(["status", "home.city"]);
    await index.create();
    for (let id = 0; id < 6; id++) {
      const home = pick({ city: "Oslo" }, { city: "Rome" }, { city: null }, pick({}, undefined));
      const status = pick("open", "shut", null, undefined);
      await kv.put(`task/${id}`, JSON.stringify({ status, home }));
    }
    const all = await allOf(kv.objects(kind).list());
    for (const mayReject of [true, false]) {
      for (const status of ["open", "shut", null])
        for (const city of ["Oslo", "Rome", null]) {
          const query = { equals: [status, city] } as never;
          const expected = all.filter(
            ({ state }) => state.status === status && (state.home.city ?? null) === city,
          );
          for (const read of [
            () => allOf(index.list(query)),
            () => kv.transact((tx) => tx.list(index, query)),
          ]) {
            const found = await read().catch((error) => {
              assert.ok(mayReject && error.code === "conflict", error);
              return expected;
            });
            assert.equal(idsOf(found), idsOf(expected));
          }
        }
      await kv.objects(kind).migrateAll();
    }
  },
  20,
);

test.run();
