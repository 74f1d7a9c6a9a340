/** The warning for an indexed field that is stored otherwise than it is decoded, and the repair. */

import nodeAssert from "node:assert";
import { runInThisContext } from "node:vm";
import { decode, encode } from "@msgpack/msgpack";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, type Client, type Codec, type TypedStore } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { simulate } from "../../lab/simulate.ts";
import { relayedClient } from "../lab/relayed-client.ts";
import { pageAt } from "../style/manual.ts";
import { fakeClient, problem } from "./fake-server.ts";
import { allOf } from "./store.ts";

const User = z.object({ email: z.string().toLowerCase() });
type User = z.infer<typeof User>;
const ada = { email: "Ada@Example.org" };

type Story = (kv: Client, warnings: readonly string[]) => Promise<void>;

const story = (name: string, run: Story): void =>
  test(name, () =>
    simulate({ nodes: 1, seeds: 1 }, (lab) => {
      const { kv, warnings } = relayedClient(lab);
      return run(kv, warnings);
    }),
  );

function assertOne(warnings: readonly string[], form: RegExp): void {
  assert.is(warnings.length, 1);
  assert.match(warnings.join(), form);
  assert.not.match(warnings.join(), /example/i);
}

const writes = {
  put: (users: TypedStore<User>) => users.put("ada", ada),
  transaction: (users: TypedStore<User>) =>
    users.txn().do({ op: "put", key: "ada", value: ada }).commit(),
};

for (const [name, write] of Object.entries(writes)) {
  story(`a ${name} through a schema stores what the index needs`, async (kv, warnings) => {
    const users = kv.typed(json(User), "user/");
    await users.index(["email"]).create();
    await write(users);
    assert.is(await users.index(["email"]).count({ equals: ["ada@example.org"] }), 1);
    assert.equal(warnings, []);
  });
}

const sightings = {
  create: (users: TypedStore<User>) => users.index(["email"]).create({ wait: false }),
  list: (users: TypedStore<User>) => allOf(users.index(["email"]).list()),
  first: (users: TypedStore<User>) => users.index(["email"]).first(),
};

for (const [name, see] of Object.entries(sightings)) {
  story(`\`${name}\` warns once of an old value`, async (kv, warnings) => {
    const users = kv.typed(json(User), "user/");
    await users.index(["email"]).create();
    await kv.put("user/ada", JSON.stringify(ada));
    await see(users);
    await see(users);
    assertOne(warnings, /`email`/);
  });
}

const migrate = (old: { price: number }) => ({ price: 100 * old.price });
const order = object("order", { status: "open", price: 0 }, {}, { version: 2, migrate });

for (const field of ["status", "price"] as const) {
  story(`objects with an old ${field} warn until they are migrated`, async (kv, warnings) => {
    await kv.put("order/1", '{"price":50}');
    const orders = kv.objects(order);
    await orders.index([field]).create();
    await orders.migrateAll();
    await orders.index(["status", "price"]).create();
    assertOne(warnings, new RegExp(`by ${field} .*migrateAll`));
  });
}

const plain = json<unknown>();
const wrapping: Codec<unknown> = {
  ...plain,
  encode: (value) => plain.encode({ json: value }),
  decode: (bytes) => (plain.decode(bytes) as { json: unknown }).json,
};
const unindexed: [string, Codec<unknown>, object, RegExp][] = [
  ["a binary codec", { contentType: "application/msgpack", encode, decode }, ada, /use a codec/],
  ["a codec that wraps its JSON", wrapping, ada, /use a codec/],
  ["an array", plain, { email: [ada.email] }, /array.*a key for each/],
];

for (const [name, codec, value, form] of unindexed) {
  story(`${name} warns at \`create\``, async (kv, warnings) => {
    const [early, late] = [kv.typed(codec, "early/"), kv.typed(codec, "late/")];
    await early.put("ada", value);
    await early.index(["email"]).create();
    await late.index(["email"]).create();
    assertOne(warnings, form);
  });
}

const healthy: Story = async (kv, warnings) => {
  const Visit = z.object({
    at: z.coerce.date(),
    place: z.object({ city: z.string().optional() }).nullish(),
    note: z.string().nullable().default(null),
    tags: z.array(z.string()).default([]),
  });
  const visits = kv.typed(json(Visit), "visit/");
  const index = visits.index(["at", "place.city", "note"], { flat: true });
  await index.create();
  await kv.put("visit/count", "7");
  await kv.put("visit/a/part", '{"at":0}');
  await index.create();
  for (const [at, place] of [undefined, null, {}, { city: "Oslo" }].entries())
    await visits.put(String(at), { at: new Date(at), place, note: null, tags: ["a"] });
  await visits.update("0", (old) => old && { ...old, at: new Date() });
  await kv.put("visit/short", JSON.stringify({ at: new Date() }));
  await kv.put("visit/undecodable", "{}");
  await index.create();
  assert.is((await allOf(index.list())).length, 6);
  const wrapped = kv.typed(wrapping, "user/");
  await wrapped.put("ada", ada);
  await wrapped.index(["json.email"]).create();
  assert.equal(warnings, []);
};
story("empty stores, dates, optional fields and foreign keys give no warning", healthy);

test("`create` succeeds silently if its sample is forbidden", async () => {
  const warnings: string[] = [];
  const { kv, asked } = fakeClient(
    ({ method }) =>
      method === "PUT"
        ? Response.json({ created: false, state: "ready" })
        : problem(403, "forbidden"),
    { warn: (text) => void warnings.push(text) },
  );
  assert.equal(await kv.typed(json(User), "user/").index(["email"]).create(), { created: false });
  assert.match(asked[1]?.path ?? "", /limit=100$/);
  assert.equal([asked.length, warnings], [2, []]);
  kv.close();
});

story("a query decodes each item once", async (kv) => {
  let decoded = 0;
  const users = kv.typed<unknown>(
    { ...plain, decode: (bytes) => (decoded++, plain.decode(bytes)) },
    "user/",
  );
  await users.put("ada", ada);
  for (const field of ["email", "name"]) await users.index([field]).create();
  decoded = 0;
  await users.put("bob", ada);
  decoded = 0;
  await allOf(users.index(["email"]).list());
  assert.is(decoded, 2);
});

async function repair(kv: Parameters<Story>[0], schema: z.ZodType): Promise<void> {
  const loop = /## Repair old values.*?```typescript(.*?)```/s
    .exec(pageAt("docs/use/indexes.md").text)?.[1]
    ?.replace(": object", "");
  await runInThisContext(`async (kv, json, z, assert, User) => {${loop}}`)(
    kv,
    json,
    z,
    nodeAssert,
    schema,
  );
}

story("the manual's repair leaves a field alone that the schema converts or hides", async (kv) => {
  const { revision } = await kv.put("user/a", '{"email":1999}');
  for (const convert of [(n: number) => n / 100, (n: number) => new Date(n), String])
    await nodeAssert.rejects(
      repair(kv, z.object({ email: z.number().transform<unknown>(convert) })),
    );
  await repair(kv, z.object({}));
  assert.is((await kv.get("user/a"))?.revision, revision);
});

story("the manual's repair loses no hidden field, deadline, write or deletion", async (kv) => {
  const hidden = '"id":12345678901234567891,"roles":[{"name":"a"}]';
  const text = (email: string, more = "") => `{"email":"${email}",${hidden}${more}}`;
  const expiresAt = Date.now() + 3_600_000;
  await kv.put("user/dated", text("A@X"), { expiresAt });
  for (const id of ["timed", "written", "deleted"])
    await kv.put(`user/${id}`, text("A@X"), { ttl: "1h" });
  const races = new Map<string, () => Promise<unknown>>([
    [
      "user/written",
      () =>
        kv.request({ method: "PUT", path: "/v1/kv/user/written", body: text("B@X", ',"new":1') }),
    ],
    ["user/deleted", () => kv.request({ method: "DELETE", path: "/v1/kv/user/deleted" })],
  ]);
  // Another write comes between the read and the write of an update.
  const update = kv.update.bind(kv);
  kv.update = (key, change, options) =>
    update(
      key,
      async (old) => {
        await races.get(key)?.();
        races.delete(key);
        return change(old);
      },
      options,
    );
  await repair(kv, User);
  const all = await allOf(kv.list({ prefix: "user/" }));
  assert.equal(
    all.map((entry) => entry.text()),
    [text("a@x"), text("a@x"), text("b@x", ',"new":1')],
  );
  assert.is(all[0]?.expiresAtMs, expiresAt);
  assert.ok(all[1]?.ttlMs);
});

test.run();
