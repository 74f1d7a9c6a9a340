/** A new index over fields that are stored otherwise than they are read: the rejection, the repair, and healthy stores. */

import { decode, encode } from "@msgpack/msgpack";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, type Client, type Codec } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { elsewhere, refusal, rejection, relayedClient } from "../lab/relayed-client.ts";
import { allOf } from "./store.ts";

const User = z.object({ email: z.string().toLowerCase(), role: z.string().default("guest") });
const usersOf = (kv: Client) => kv.typed(json(User), "user/");
const ada = '{"email":"Ada@Example.org"}';

const story = (name: string, run: (kv: Client, lab: Lab) => Promise<void>): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, (lab) => run(lab.kv, lab)));

const textsIn = async (kv: Client, prefix: string) =>
  (await allOf(kv.list({ prefix }))).map((entry) => entry.text());

for (const [field, read] of [
  ["email", "ada@example.org"],
  ["role", "guest"],
] as const) {
  story(`a new index is rejected until an old ${field} is repaired`, async (kv) => {
    await kv.put("user/ada", ada);
    // Only a unique index needs its defaults stored.
    const index = usersOf(kv).index([field], { unique: field === "role" });
    for (const wait of [true, false]) {
      const { code, key, outcome, message } = await rejection(index.create({ wait }));
      assert.equal([code, key, outcome], ["conflict", "user/ada", "not_applied"]);
      assert.match(message, `migrateAll(["${field}"])`);
      assert.not.match(message, /example/i);
    }
    assert.is(await index.status(), undefined);
    assert.equal(await usersOf(kv).migrateAll([field]), {
      stored: 1,
      unchanged: 0,
      undecodable: 0,
    });
    assert.equal(await usersOf(kv).migrateAll([field]), {
      stored: 0,
      unchanged: 1,
      undecodable: 0,
    });
    assert.equal(await index.create(), { created: true });
    assert.is(await index.count({ equals: [read] }), 1);
  });
}

story("an index finds a constant default, also if old code writes after its build", async (kv) => {
  const index = usersOf(kv).index(["role"]);
  await kv.put("user/a", ada);
  assert.equal(await index.create(), { created: true });
  await kv.put("user/c", ada);
  await usersOf(kv).put("b", { email: "b", role: "guest" });
  await usersOf(kv).put("d", { email: "d", role: "admin" });
  const query = { equals: ["guest"] } as const;
  assert.equal(await index.keys().toArray(), ["d", "a", "b", "c"]);
  assert.is(await index.count(query), 3);
  const late = ["user/e"];
  const count = await kv.transact(async (tx) => {
    const { length } = await tx.list(index, query);
    for (const key of late.splice(0)) await elsewhere(() => kv.put(key, ada));
    tx.put(kv.typed(json()), "count", length);
    return length;
  });
  assert.is(count, 4);
  assert.equal(await index.deleteMatches(query), { deleted: 4, changed: 0 });
  assert.equal(await index.keys().toArray(), ["d"]);
});

story("a listing finds the default of an array, and a transaction rejects it", async (kv) => {
  const store = kv.typed(z.object({ roles: z.array(z.string()).default(["user"]) }), "s/");
  const [index, query] = [store.index(["roles[]"]), { equals: ["user"] } as const];
  const inTx = () => kv.transact((tx) => tx.list(index, query));
  await index.create();
  await store.put("new", { roles: ["user"] });
  assert.is((await inTx()).length, 1);
  await kv.put("s/old", "{}");
  assert.equal(await index.keys(query).toArray(), ["new", "old"]);
  assert.match((await rejection(inTx())).message, 'migrateAll(["roles[]"])');
  await store.migrateAll(["roles[]"]);
  assert.is((await inTx()).length, 2);
});

story("a default that varies is rejected until it is stored", async (kv) => {
  const store = kv.typed(z.object({ a: z.number().default(Math.random) }), "s/");
  const index = store.index(["a"]);
  await index.create();
  await kv.put("s/old", "{}");
  for (const call of [
    () => index.count({ start: 0 }),
    () => kv.transact((tx) => tx.list(index, { start: 0 })),
    () => store.findMany({ orderBy: { a: "asc" } }),
    () => store.index(["a"], { flat: true }).create(),
  ])
    assert.is((await rejection(call())).code, "conflict");
  await store.migrateAll(["a"]);
  assert.is(await index.count({ start: 0 }), 1);
});

story("with a node of 2.0.0, a new index needs its defaults stored", async (kv, lab) => {
  await kv.put("user/ada", ada);
  const earlier = relayedClient(lab, ({ path }, send) =>
    path.startsWith("/v1/query") ? refusal(404, "not_found") : send(),
  );
  assert.is((await rejection(usersOf(earlier.kv).index(["role"]).create())).code, "conflict");
});

story("a node of 2.0.0 gets the query of an index without its defaults", async (kv, lab) => {
  await usersOf(kv).index(["role"]).create();
  await usersOf(kv).put("a", { email: "a", role: "guest" });
  const problem = { code: "bad_request", detail: "there is no parameter `defaults` here" };
  const earlier = relayedClient(lab, async ({ path }, send) =>
    path.includes("defaults=") ? Response.json(problem, { status: 400 }) : send(),
  );
  assert.is(
    await usersOf(earlier.kv)
      .index(["role"])
      .count({ equals: ["guest"] }),
    1,
  );
});

test("the check and the repair reach every page and every shard", () =>
  simulate({ nodes: 1, seeds: 1, keyspace: { shards: 2 } }, async ({ kv }) => {
    const users = usersOf(kv);
    await Promise.all(
      Array.from({ length: 1_100 }, (_, at) => users.put(`${at}`, { email: "a", role: "b" })),
    );
    for (const id of ["y", "z"]) await kv.put(`user/${id}`, ada);
    assert.is((await rejection(users.index(["email"], { flat: true }).create())).key, "user/y");
    assert.equal(await users.migrateAll(["email"], { flat: true }), {
      stored: 2,
      unchanged: 1_100,
      undecodable: 0,
    });
  }));

story("an index that exists is not rejected, and no key is read for it", async (kv, lab) => {
  await usersOf(kv).index(["email"]).create();
  await kv.put("user/ada", ada);
  const noKeys = relayedClient(lab, ({ path }, send) =>
    path.startsWith("/v1/kv") ? refusal(403, "forbidden") : send(),
  );
  assert.equal(await usersOf(noKeys.kv).index(["email"]).create(), { created: false });
  assert.equal(await noKeys.kv.typed(json(), "user/").index(["a"]).create(), { created: true });
  const { code, outcome } = await rejection(usersOf(noKeys.kv).index(["role"]).create());
  assert.equal([code, outcome], ["forbidden", "not_applied"]);
  await usersOf(kv).index(["email"]).drop();
  assert.is((await rejection(usersOf(kv).index(["email"]).create())).code, "conflict");
});

story("an index that another process creates during the check is not rejected", async (kv, lab) => {
  await kv.put("user/ada", ada);
  const late = relayedClient(lab, async ({ path }, send) => {
    if (path.startsWith("/v1/kv")) await kv.typed(json(), "user/").index(["email"]).create();
    return send();
  });
  assert.equal(await usersOf(late.kv).index(["email"]).create(), { created: false });
});

story("the function of an update can create an index", async (kv) => {
  await usersOf(kv).update("ada", async () => {
    await usersOf(kv).index(["email"]).create();
    return { email: "a", role: "b" };
  });
});

story(
  "a repair loses no hidden field, digit, deadline, lease, write or deletion",
  async (kv, lab) => {
    const hidden = '"id":12345678901234567891,"rate":1.0,"roles":[{"name":"a"}]';
    const text = (email: string, more = "") => `{"email":"${email}",${hidden}${more}}`;
    const expiresAt = Date.now() + 3_600_000;
    const lease = await kv.lease("1h");
    await kv.put("user/dated", text("A@X"), { expiresAt, contentType: "application/x+json" });
    await kv.put("user/leased", text("A@X"), { lease: lease.id });
    for (const id of ["touched", "written", "deleted"]) await kv.put(`user/${id}`, text("A@X"));
    let race: Promise<unknown> | undefined;
    const raced = relayedClient(lab, async ({ body }, send) => {
      if (typeof body === "string" && body.includes('"put"'))
        await (race ??= Promise.all([
          kv.touch("user/touched", "1h"),
          kv.put("user/written", text("B@X", ',"new":1')),
          kv.delete("user/deleted"),
        ]));
      return send();
    });
    assert.is((await usersOf(raced.kv).migrateAll(["email"])).stored, 4);
    assert.equal(await textsIn(kv, "user/"), [
      text("a@x"),
      text("a@x"),
      text("a@x"),
      text("b@x", ',"new":1'),
    ]);
    const dated = await kv.get("user/dated");
    assert.equal([dated?.expiresAtMs, dated?.contentType], [expiresAt, "application/x+json"]);
    assert.ok((await kv.get("user/touched"))?.ttlMs);
    await lease.end();
    assert.is(await kv.get("user/leased"), undefined);
  },
);

story("a repair stores nested and random defaults, and only of its fields", async (kv) => {
  let count = 0;
  const next = z.number().default(() => count++);
  const home = z.object({ city: z.string(), zip: z.string() }).default({ city: "Oslo", zip: "1" });
  const store = kv.typed(json(z.object({ a: next, b: next, home })), "s/");
  await kv.put("s/1", "{}");
  await store.migrateAll(["a", "home.city"]);
  assert.match((await textsIn(kv, "s/")).join(), /^{"a":\d+,"home":{"city":"Oslo","zip":"1"}}$/);
  await store.index(["a", "home.city"]).create();
});

story("with `flat`, keys below other keys are neither checked nor repaired", async (kv) => {
  for (const id of ["a", "a/part", "b"]) await kv.put(`user/${id}`, ada);
  await kv.put("user/count", "7");
  const index = usersOf(kv).index(["email"], { flat: true });
  assert.match((await rejection(index.create())).message, 'migrateAll(["email"], { flat: true })');
  const counts = await usersOf(kv).migrateAll(["email"], { flat: true, after: "a" });
  assert.equal(counts, { stored: 1, unchanged: 0, undecodable: 1 });
  await usersOf(kv).migrateAll(["email"], { flat: true });
  await index.create();
  assert.is((await kv.get("user/a/part"))?.text(), ada);
});

const plain = json<unknown>();
const wrapping: Codec<unknown> = {
  ...plain,
  encode: (value) => plain.encode({ json: value }),
  decode: (bytes) => (plain.decode(bytes) as { json: unknown }).json,
};
const withA = (a: z.ZodType): Codec<unknown> => json(z.object({ a }));
const Caught = z.object({ a: z.enum(["open", "shut"]).catch("open") });
const derived = z
  .object({ a: z.number().optional() })
  .transform(({ a }) => ({ a: a ?? 1, isOld: a === undefined }));

const unrepairable: Record<string, [Codec<unknown>, string | Uint8Array]> = {
  "a binary codec": [{ contentType: "application/msgpack", encode, decode }, encode({ a: 1 })],
  "a codec that wraps its JSON": [wrapping, '{"json":{"a":1}}'],
  "a conversion of units": [withA(z.number().transform((cents) => cents / 100)), '{"a":1999}'],
  "a conversion of types": [withA(z.number().transform(String)), '{"a":1999}'],
  "a fallback": [json(Caught), '{"a":"archived"}'],
  "a field whose absence the schema shows": [json(derived), "{}"],
};

for (const [name, [codec, value]] of Object.entries(unrepairable)) {
  story(`${name} is rejected, and never repaired`, async (kv) => {
    const { revision } = await kv.put("s/1", value);
    const store = kv.typed(codec, "s/");
    assert.match((await rejection(store.index(["a"]).create())).message, /lose.*json\(\)/);
    const { code, key, outcome, message } = await rejection(store.migrateAll(["a"]));
    assert.equal([code, key, outcome], ["conflict", "s/1", "not_applied"]);
    assert.match(message, "to skip the key");
    assert.is((await kv.get("s/1"))?.revision, revision);
    await kv.typed(json(), "s/").index(["a"]).create();
    assert.equal(await store.index(["a"]).create(), { created: false });
  });
}

story(
  'with `unknownFields: "drop"`, a repair stores a fallback, and keeps other fields',
  async (kv) => {
    await kv.put("s/1", '{"a":"archived","b":1}');
    await kv.typed(json(Caught, { unknownFields: "drop" }), "s/").migrateAll(["a"]);
    assert.equal(await textsIn(kv, "s/"), ['{"a":"open","b":1}']);
  },
);

let writes = 0;
const stamping: Codec<unknown> = {
  ...plain,
  encode: (value) => plain.encode({ ...(value as object), a: ++writes }),
};
const euros = z.codec(z.number(), z.number(), { decode: (n) => n / 100, encode: (n) => n * 100 });
const none = z.codec(z.null(), z.string(), { decode: () => "none", encode: () => null });

const healthy: Record<string, [Codec<unknown>, string]> = {
  "a date": [withA(z.coerce.date()), '{"a":"2027-01-01T00:00:00.000Z"}'],
  "an optional field": [withA(z.string().optional()), "{}"],
  "a default of null": [withA(z.string().nullable().default(null)), "{}"],
  "a default that is an array": [withA(z.array(z.string()).or(z.string()).default([])), "{}"],
  "a default in another field": [
    json(z.object({ a: z.number(), b: z.number().default(1) })),
    '{"a":1.0}',
  ],
  "a hidden field": [json(z.object({})), '{"a":1}'],
  "a long integer": [withA(z.bigint()), '{"a":12345678901234567891}'],
  "a field that `z.codec` converts": [withA(euros), '{"a":200}'],
  "a field that `z.codec` stores as null": [withA(none), '{"a":null}'],
  "a field that a codec changes in each write": [stamping, '{"a":0}'],
  "an undecodable value": [withA(z.string()), "text"],
};

for (const [name, [codec, value]] of Object.entries(healthy)) {
  story(`${name} needs no repair`, async (kv) => {
    await kv.put("s/1", value);
    assert.equal(await kv.typed(codec, "s/").index(["a"]).create(), { created: true });
    assert.is((await kv.typed(codec, "s/").migrateAll(["a"])).stored, 0);
  });
}

story("a codec with another content type is repaired too", async (kv) => {
  const inner = json(User);
  const codec = {
    contentType: "text/plain",
    encode: inner.encode.bind(null),
    decode: inner.decode.bind(null),
  };
  await kv.put("user/ada", ada);
  assert.is((await kv.typed(codec, "user/").migrateAll(["email"])).stored, 1);
});

// ------------------------------------------------------------------ objects

const initial = { status: "open", price: 0, home: { city: "Oslo" } };
const migrate = (old: { price: number }) => ({ ...initial, price: 100 * old.price });
const order = object(
  "order",
  initial,
  {
    read: ({ state }) => structuredClone(state),
    assign: ({ state }) => void (state.status = "open"),
    assignNested: ({ state }) => void (state.home.city = "Oslo"),
    assignParent: ({ state }) => void (state.home = { city: "Oslo" }),
    replace: (self) => void Object.assign(self, { state: { ...self.state } }),
    deleteFirst({ state }) {
      Reflect.deleteProperty(state.home, "city");
      state.home.city = "Oslo";
    },
    assignStored: ({ state }) => void (state.price = 0),
  },
  { version: 2, migrate },
);

for (const field of ["status", "price", "home.city"] as const) {
  story(`a new index of objects is rejected until their ${field} is migrated`, async (kv) => {
    await kv.put("order/1", '{"price":50}');
    await kv.put("order/1/row", "{}");
    await kv.put("order/newer", '["kv:version",3,{}]');
    const index = kv.objects(order).index([field]);
    const { code, key, message } = await rejection(index.create());
    assert.equal([code, key], ["conflict", "order/1"]);
    assert.match(message, "objects(kind).migrateAll()");
    await kv.objects(order).migrateAll();
    assert.equal(await index.create(), { created: true });
  });
}

for (const method of [
  "assign",
  "assignNested",
  "assignParent",
  "replace",
  "deleteFirst",
] as const) {
  story(`a value that equals the default is stored once: ${method}`, async (kv) => {
    const index = kv.objects(order).index(["status", "home.city"]);
    await index.create();
    await kv.put("order/1", '["kv:version",2,{"price":0}]');
    await kv.object(order, "1")[method]();
    const found = await index.first({ equals: ["open", "Oslo"] });
    assert.is(found?.id, "1");
    await kv.object(order, "1")[method]();
    assert.is((await kv.get("order/1"))?.revision, found?.revision);
  });
}

story("a method that reads a default, or assigns what is stored, stores nothing", async (kv) => {
  const { revision } = await kv.put("order/1", '{"price":0}');
  assert.equal(await kv.object(order, "1").read(), initial);
  await kv.object(order, "1").assignStored();
  assert.is((await kv.get("order/1"))?.revision, revision);
});

test.run();
