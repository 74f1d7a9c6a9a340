/** Older code has stored a field in another type or spelling than a read shows. An index changes neither the result nor the refusal. */

import { type } from "arktype";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import { z as z3 } from "zod/v3";
import { json, op, type Client, type Codec } from "../../../../../client/client.ts";
import { bytesOf } from "../../../../../client/values/bytes.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { withStore } from "../../../../client/store.ts";

const story = (name: string, run: Parameters<typeof withStore>[0]): void =>
  test(name, () => withStore(run));

let stores = 0;

/** The old code has created the index too. */
async function storeOf(kv: Client, typing: unknown, stored: Record<string, unknown>, index = "") {
  const prefix = `s${stores++}/`;
  const old = kv.typed(json(), prefix);
  if (index !== "") await old.index([index]).create();
  await Promise.all(Object.entries(stored).map(([key, d]) => old.put(key, { d })));
  const store = kv.typed(typing as Codec<unknown>, prefix);
  const keys = async (query: object) => (await store.findMany(query)).items.map(({ key }) => key);
  return { old, store, keys };
}

const withD = (d: z.ZodType) => z.object({ d });
const email = z.string().trim().toLowerCase();
const byD = { orderBy: { d: "asc" } };

story("an index misses no value of another type", async (kv) => {
  const instant = new Date("2027-01-01T10:00:00Z");
  for (const [d, stored, read] of [
    [z.coerce.number(), "5", 5],
    [z.coerce.number(), null, 0],
    [z.coerce.number().optional(), "1", 1],
    [z.coerce.string(), 5, "5"],
    [z.coerce.date(), +instant, instant],
  ] as const) {
    const values = { a: read, b: read, c: read, old: stored };
    const { store, keys } = await storeOf(kv, withD(d), values, "d");
    const last = { orderBy: { d: "desc" }, limit: 1 };
    for (const query of [{ where: { d: read } }, { where: { d: op.gte(read) } }, last])
      assert.match((await kvErrorOf(keys(query))).message, /\/old.*migrateAll\(\["d"\]\)/);
    assert.is((await kvErrorOf(store.count({ where: { d: read } }))).code, "conflict");
    assert.equal(await keys({ where: { d: read, KEY: op.not("old") } }), ["a", "b", "c"]);
    await store.migrateAll(["d"]);
    assert.is((await keys({ where: { d: read } })).length, 4);
  }
});

for (const [name, typing] of Object.entries({
  Zod: withD(email),
  "a pipe of Zod": withD(email.pipe(z.email()).optional()),
  "Zod 3": z3.object({ d: z3.string().trim().toLowerCase().email() }),
  Valibot: v.object({ d: v.pipe(v.string(), v.trim(), v.toLowerCase()) }),
  ArkType: type({ d: type("string.trim").to("string.lower") }),
  "a transform": withD(z.string().transform((text) => text.trim().toLowerCase())),
  "a function": json((value) => withD(email).parse(value)),
})) {
  story(`a query finds an older spelling: ${name}`, async (kv) => {
    const stored = { ada: " Ada@X.org", bob: "bob@x.org", cy: "cy@x.org", zoe: "ZOE@x.org\n" };
    for (const index of ["", "d"]) {
      const { store, keys } = await storeOf(kv, typing, stored, index);
      for (const d of ["ada@x.org", "ADA@x.org", op.startsWith("ad"), op.gt("a").lt("b")])
        assert.equal(await keys({ where: { d } }), ["ada"]);
      assert.equal(await keys({ where: { d: op.not("ada@x.org") } }), ["bob", "cy", "zoe"]);
      assert.equal(await keys({ ...byD, limit: 2 }), ["ada", "bob"]);
      assert.equal(await keys({ orderBy: { d: "desc" }, limit: 1 }), ["zoe"]);
      assert.is((await store.totals({ by: "d" })).at(-1)?.value, "zoe@x.org");
    }
  });
}

story("a schema that rejects all trial texts still tells its foldings", async (kv) => {
  const form = /^[A-Z]{2}\d$/;
  const stored = { a: "AB1", b: "ab1" };
  for (const typing of [
    withD(z.string().toUpperCase().regex(form)),
    z3.object({ d: z3.string().toUpperCase().regex(form) }),
    v.object({ d: v.pipe(v.string(), v.toUpperCase(), v.regex(form)) }),
  ]) {
    const { store } = await storeOf(kv, typing, stored);
    assert.equal(await store.totals({ by: "d" }), [{ value: "AB1", count: 2, sum: 0 }]);
  }
  const upper = z.preprocess((text: string) => text.toUpperCase(), z.string().regex(form));
  const { keys } = await storeOf(kv, withD(upper), stored);
  assert.equal(await keys({ where: { d: "AB1" } }), ["a", "b"]);
});

story("a query finds older normal forms and elements, and each key once", async (kv) => {
  const names = { a: "Jos\u00e9", b: "Jose\u0301", c: "Jose" };
  const { keys } = await storeOf(kv, withD(z.string().normalize()), names, "d");
  assert.equal(await keys({ where: { d: "Jos\u00e9" } }), ["a", "b"]);
  assert.equal(await keys({ ...byD, limit: 2 }), ["c", "a"]);
  const tags = { a: ["Bug", "bug"], b: ["BUG", "Bug "], c: ["bugs"] };
  const { store } = await storeOf(kv, withD(z.array(email)), tags, "d[]");
  assert.is(await store.count({ where: { d: op.has("bug") } }), 2);
});

story("spellings that a read keeps apart stay apart", async (kv) => {
  const ofDomain = (text: string) => text.replace(/@.*/, (domain) => domain.toLowerCase());
  for (const [d, one, other] of [
    [z.string(), "ada", "Ada"],
    [z.string().trim(), "ada", "Ada"],
    [z.string().toLowerCase(), "ada", " ada"],
    [z.string().transform(ofDomain), "ada@x.org", "Ada@x.org"],
    [z.union([z.literal("N/A"), email]), "n/a", "N/A"],
  ] as const) {
    const { keys } = await storeOf(kv, withD(d), { one, other }, "d");
    assert.equal(await keys({ where: { d: one } }), ["one"]);
  }
});

story("an index without older values reads only the rows of the result", async (kv, node) => {
  const User = z.object({ email, seen: z.coerce.date().optional() });
  const users = kv.typed(User, "user/");
  for (let at = 0; at < 300; at++) {
    const seen = at % 3 === 0 ? new Date(at) : undefined;
    node.set(`user/${at}`, bytesOf(JSON.stringify({ email: `u${at}@x.org`, seen })));
  }
  await users.index(["email"], { unique: true }).create();
  await users.index(["seen"]).create();
  for (const [query, scanned] of [
    [{ where: { email: "U150@x.org" } }, 1],
    [{ where: { email: op.startsWith("u15") } }, 11],
    [{ where: { seen: op.lt(new Date(7)) } }, 3],
    [{ orderBy: { email: "desc" }, limit: 5 }, 6],
  ] as const)
    assert.is((await users.findMany(query)).scanned, scanned, JSON.stringify(query));
});

story("a transaction notices a change of a value with an older spelling", async (kv, node) => {
  const { store } = await storeOf(kv, withD(email), { a: "Ada" }, "d");
  const where = { d: "ada" };
  const counts: number[] = [];
  await kv.transact(async (tx) => {
    counts.push(await tx.count(store, { where }));
    if (counts.length === 1) node.set(`s${stores - 1}/a`, bytesOf('{"d":"Bob"}'));
    tx.put(kv.typed(json()), "count", counts.length);
  });
  assert.equal(counts, [1, 0]);

  const many = Object.fromEntries(Array.from({ length: 130 }, (_, at) => [at, "Ada"]));
  const crowded = (await storeOf(kv, withD(email), many, "d")).store;
  const count = () => kv.transact((tx) => tx.count(crowded, { where }));
  assert.match((await kvErrorOf(count())).message, 'migrateAll(["d"])');
  await crowded.migrateAll(["d"]);
  assert.is(await count(), 130);
});

test.run();
