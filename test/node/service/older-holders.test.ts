/** A unique index, and the older keys that new code reads with another value than they store. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, type Client } from "../../../client/client.ts";
import { indexPortOf } from "../../../client/indexes/field-index.ts";
import { object } from "../../../client/objects/object.ts";
import type { Self } from "../../../client/objects/kind.ts";
import { simulate, type Lab, type SimulateOptions } from "../../../lab/simulate.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { allOf } from "../../client/store.ts";

const story = (
  name: string,
  run: (kv: Client, lab: Lab) => Promise<void>,
  options: SimulateOptions = {},
): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1, ...options }, (lab) => run(lab.kv, lab)));

const unique = { unique: true };
const User = z.object({ email: z.string().toLowerCase(), name: z.string().optional() });
const ada = { email: "ada" };

/** Old code creates the index and stores `values`. Then new code starts with `schema`. */
async function deployed<T>(
  kv: Client,
  schema: z.ZodType<T>,
  values: Record<string, object>,
  fields = ["email"],
) {
  const old = kv.typed(json<object>(), "user/");
  await old.index(fields as never, unique).create();
  for (const [key, value] of Object.entries(values)) await old.put(key, value);
  const users = kv.typed(json(schema), "user/");
  await users.index(fields as never, unique).create();
  return users;
}

/** Returns the paths of the later reads of indexes. */
function watchReads(kv: Client): string[] {
  const port = indexPortOf(kv);
  const [{ read }, paths] = [port, [] as string[]];
  const watched: typeof read = (request, options) => {
    paths.push(request.path.replace(/\?.*/, ""));
    return read(request, options);
  };
  Object.assign(port, { read: watched });
  return paths;
}

story("each way to write rejects the value that an older key shows", async (kv) => {
  const users = await deployed(kv, User, { 1: { email: "Ada" }, 2: { email: "bob" } });
  const put = { op: "put", key: "3", value: ada } as const;
  for (const [key, write] of [
    ["3", () => users.put("3", { email: "ADA" })],
    ["3", () => users.put("3", ada, { ifMatch: 0 })],
    ["2", async () => users.put("2", ada, { ifMatch: (await users.get("2"))?.revision ?? 0 })],
    ["2", () => users.update("2", () => ada)],
    ["3", () => users.txn().do(put).commit()],
    ["3", () => users.txn().when({ key: "3", exists: true }).otherwise(put).commit()],
    ["3", () => kv.transact((tx) => tx.put(users, "3", ada))],
    ["2", () => users.updateMany({ where: { email: "bob" } }, () => ada)],
    ["3", () => kv.put("user/3", ada)],
  ] satisfies [string, () => Promise<unknown>][]) {
    const { code, outcome, duplicate } = await kvErrorOf(write());
    const expected = { prefix: "user/", fields: ["email"], values: ["ada"], holder: "user/1" };
    assert.equal([code, outcome], ["duplicate", "not_applied"], String(write));
    assert.equal(duplicate, { ...expected, key: `user/${key}` });
  }
  assert.equal([await users.count({ where: ada }), await users.count()], [1, 2]);
});

const long = "a".repeat(300);
for (const [name, schema, fields, stored, written] of [
  [
    "a function",
    z.object({ e: z.string().transform((it) => it.replace("-", "")) }),
    ["e"],
    { e: "1-2" },
    { e: "12" },
  ],
  ["a fallback", z.object({ e: z.string().catch("a") }), ["e"], { e: 7 }, { e: "a" }],
  ["a coercion", z.object({ e: z.coerce.number() }), ["e"], { e: "5" }, { e: 5 }],
  [
    "the end of a long text",
    z.object({ e: z.string().trim() }),
    ["e"],
    { e: `${long} ` },
    { e: long },
  ],
  [
    "an element",
    z.object({ e: z.array(z.string().trim()) }),
    ["e[]"],
    { e: ["a", " b"] },
    { e: ["c", "b"] },
  ],
  [
    "a second field",
    z.object({ o: z.string(), e: z.string().trim() }),
    ["o", "e"],
    { o: "x", e: " a" },
    { o: "x", e: "a" },
  ],
  [
    "a default",
    z.object({ o: z.string().default("x"), e: z.string() }),
    ["e", "o"],
    { e: "a" },
    { e: "a" },
  ],
  [
    "a nested field",
    z.object({ o: z.object({ e: z.string().trim() }) }),
    ["o.e"],
    { o: { e: " a" } },
    { o: { e: "a" } },
  ],
] as const) {
  story(`an older value holds what it shows through ${name}`, async (kv) => {
    const users = await deployed<object>(kv, schema, { 1: stored }, [...fields]);
    assert.is((await kvErrorOf(users.put("2", written))).duplicate?.holder, "user/1");
  });
}

story("a key keeps its own value, also beside an older duplicate", async (kv) => {
  const emails = { 1: { email: "Ada" }, 2: ada, 3: { email: "Bob" }, 4: { email: "BOB" } };
  const users = await deployed(kv, User, emails);
  for (const key of ["2", "3"]) await users.update(key, (user) => user && { ...user, name: "x" });
  await users.put("5", { email: "eve" });
  await users.put("1", { email: "ada2" });
  await users.put("4", { email: "bob2" });
  assert.is((await users.migrateAll(["email"])).unchanged, 5);
});

story("a value is free when its holder has given it up", async (kv, lab) => {
  const names = ["Deleted", "Changed", "Swapped", "Expired", "Ranged", "Rewritten"];
  const emails = Object.fromEntries(names.map((email) => [email, { email }]));
  const users = await deployed(kv, User, emails);
  await users.delete("Deleted");
  await kv.put("user/Changed", { email: "Other" });
  await kv.put("user/Rewritten", { email: "REWRITTEN" });
  await users.touch("Expired", "1s");
  await lab.sleep("3s");
  for (const email of ["deleted", "changed", "expired"]) await users.put(email, { email });
  await users
    .txn()
    .do({ op: "put", key: "new", value: { email: "swapped" } })
    .do({ op: "put", key: "Swapped", value: { email: "free" } })
    .do({ op: "deleteRange", prefix: "Ran" }, { op: "put", key: "r", value: { email: "ranged" } })
    .commit();
  assert.is((await kvErrorOf(users.put("x", { email: "rewritten" }))).code, "duplicate");
  await kv.put("other/x", { email: "rewritten" });
  await kv
    .typed(json(), "user/")
    .index(["email"] as never, unique)
    .drop();
  await users.put("x", { email: "rewritten" });
});

story("a write that waits for the check keeps its place among the calls", async (kv) => {
  const users = await deployed(kv, User, { 1: { email: "Ada" } });
  await users.delete("1");
  const calls = [users.put("2", ada), users.put("2", { email: "bob" }), users.get("2")] as const;
  assert.is((await Promise.all(calls))[2]?.value.email, "bob");
});

story(
  "without older values, `create` reads no keys, and a write sends nothing more",
  async (kv) => {
    await deployed(kv, User, { 1: ada, 2: { name: "no address" }, 3: { email: long } });
    const paths = watchReads(kv);
    const users = kv.typed(json(User), "user/");
    await users.index(["email"], unique).create();
    await users.put("4", { email: "Bob" });
    assert.equal(paths.splice(0), ["/v1/indexes", "/v1/query"]);
    for (const codec of [
      json(z.object({ email: z.string() })),
      json(User, { finalFields: ["email"] }),
    ])
      await kv.typed(codec, "user/").index(["email"], unique).create();
    assert.equal(paths, ["/v1/indexes", "/v1/indexes"]);
    await kv.put("user/5", { email: "Eve" });
    await users.index(["email"], unique).create();
    assert.is((await kvErrorOf(users.put("6", { email: "eve" }))).code, "duplicate");
  },
);

story("each `create` finds the values that older code has written since", async (kv) => {
  const users = await deployed(kv, User, { 1: { email: "Ada" } });
  await kv.put("user/2", { email: "Eve" });
  await users.index(["email"], unique).create();
  for (const client of [kv, kv.keyspace("default")])
    assert.is((await kvErrorOf(client.put("user/3", { email: "eve" }))).code, "duplicate");
});

story("a put that is not executed is no duplicate", async (kv) => {
  const users = await deployed(kv, User, { 1: { email: "Ada" }, 2: { email: "bob" } });
  const put = { op: "put", key: "3", value: ada } as const;
  const other = { op: "put", key: "4", value: { email: "eve" } } as const;
  const exists = { key: "2", exists: true };
  const unmet = users.txn().when({ ...exists, not: true });
  assert.is((await unmet.do(put).otherwise(other).commit()).succeeded, false);
  assert.is((await users.txn().when(exists).otherwise(put).commit()).succeeded, true);
  await users.txn().do(put, { op: "delete", key: "3" }).commit();
  for (const condition of [{ ifMatch: 1 }, { ifNoneMatch: "*" }] as const)
    assert.is((await kvErrorOf(users.put("2", ada, condition))).code, "condition_failed");
  await kv.transact(
    async (tx) => {
      if (await tx.get(kv.typed(json<boolean>(), ""), "stop")) return;
      await kv.keyspace("default").request({ method: "PUT", path: "/v1/kv/stop", body: "true" });
      tx.put(users, "3", ada);
    },
    { onlyTx: true },
  );
  assert.equal(await allOf(users.keys()), ["1", "2", "4"]);
});

story("`create` works in the function of an update and of a transaction", async (kv) => {
  const schema = z.object({ email: z.string().toLowerCase() }).refine(() => true);
  await deployed(kv, User, { 1: { email: "Ada" } });
  const create = () => kv.typed(json(schema.clone()), "user/").index(["email"], unique).create();
  await kv.update("user/2", async () => (await create(), { email: "bob" }));
  let runs = 0;
  await kv.transact(async (tx) => {
    await create();
    if (runs++ === 0) await kv.put("user/1", { email: "Eve" });
    tx.do({ op: "put", key: "done", value: "" });
  });
  assert.is(runs, 1);
});

for (const [name, field, values] of [
  ["makes a date", z.string().transform((it) => new Date(it)), ["2027-01-01", "2027-01-02"]],
  ["makes a number", z.string().transform(Number), ["1", "2"]],
  ["adds a text", z.string().transform((it) => `${it}x`), ["a", "ax"]],
] as const) {
  story(`a transform that ${name} blocks no other value`, async (kv) => {
    const [first, second] = values;
    await deployed<object>(kv, z.object({ email: field }), { 1: { email: first } });
    await kv.put("user/2", { email: second });
  });
}

story("too many older values reject `create`, which names the repair", async (kv) => {
  const emails = Array.from({ length: 34 }, (_, at) => ({ email: `A${at}${"a".repeat(500_000)}` }));
  const { code, outcome, message } = await kvErrorOf(deployed(kv, User, { ...emails } as never));
  assert.equal([code, outcome], ["conflict", "not_applied"]);
  assert.match(message, 'migrateAll(["email"])');
  const users = kv.typed(json(User), "user/");
  await users.migrateAll(["email"]);
  await users.index(["email"], unique).create();
});

story(
  "the client of a shard checks its writes too",
  async (kv) => {
    const prefix = "{shop}user/";
    await kv.typed(json<typeof ada>(), prefix).index(["email"], unique).create();
    await kv.put(`${prefix}1`, { email: "Ada" });
    await kv.typed(json(User), prefix).index(["email"], unique).create();
    for (const client of [kv, kv.shardOf(prefix)])
      assert.is((await kvErrorOf(client.put(`${prefix}2`, ada))).code, "duplicate");
  },
  { keyspace: { shards: 3 } },
);

story("an object cannot take the value that `migrate` gives another object", async (kv) => {
  const methods = { set: ({ state }: Self<typeof ada>, email: string) => (state.email = email) };
  const old = object("user", { email: "" }, methods);
  const migrate = ({ email }: typeof ada) => ({ email: email.toLowerCase() });
  const user = object("user", { email: "" }, methods, { version: 2, migrate });
  await kv.objects(old).index(["email"], unique).create();
  await kv.object(old, "1").set("Ada");
  await kv.put("user/broken", { email: 8 });
  await kv.objects(user).index(["email"], unique).create();
  const { code, duplicate } = await kvErrorOf(kv.object(user, "2").set("ada"));
  assert.equal([code, duplicate?.holder], ["duplicate", "user/1"]);
  await kv.put("user/1", { email: 7 });
  assert.is((await kvErrorOf(kv.object(user, "2").set("ada"))).code, "duplicate");
  await kv.put("user/1", { email: "Ada" });
  await kv.object(user, "2").set("bob");
  await kv.object(user, "1").set("ada2");
  await kv.object(user, "2").set("ada");
});

story("an audit needs an index, and names a value that the query sees otherwise", async (kv) => {
  const foldings = { email: ["toLowerCase"] } as const;
  const query = { audit: ["email"], foldings, limit: 1 };
  const ask = () => indexPortOf(kv).keys.query("user/", query, {});
  assert.match((await kvErrorOf(ask())).message, 'no ready index has the field "email"');
  await deployed(kv, User, { 1: ada, 2: { email: "Bob" } });
  const { code, field, message } = await kvErrorOf(ask());
  assert.equal([code, field], ["conflict", "audit"]);
  assert.match(message, '"user/2"');
  await kv.delete("user/2");
  assert.is((await ask()).rows.length, 1);
});

test.run();
