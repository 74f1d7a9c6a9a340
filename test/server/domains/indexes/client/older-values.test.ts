/** Older code has stored a field in another type or spelling than a read shows. An index changes neither the result nor the refusal. */

import { type } from "arktype";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import { z as z3 } from "zod/v3";
import { json, op, type Client, type Codec, type KvError } from "../../../../../client/client.ts";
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
  "a union with a literal": withD(email.or(z.literal("")).or(z.number())),
  "an intersection": withD(email).and(z.object({})),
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

story("a schema with a pattern tells its foldings", async (kv) => {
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
  const urls = { a: " https://x.org/a\tb", b: "https://x.org/ab", c: "https://x.org/b" };
  const { keys } = await storeOf(kv, withD(z.url()), urls, "d");
  assert.equal(await keys({ where: { d: "https://x.org/ab" } }), ["a", "b"]);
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
  for (const [d, one, other] of [
    [z.string(), "ada", "Ada"],
    [z.string().trim(), "ada", "Ada"],
    [z.string().toLowerCase(), "ada", " ada"],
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
  assert.is(await kv.transact((tx) => tx.count(crowded, { where })), 130);
});

const day = new Date("2027-01-02");

story("an index misses no value whose entry does not tell its type", async (kv) => {
  const [dates, numbers] = [z.coerce.date().optional(), z.array(z.coerce.number())];
  for (const [d, index, where, stored, others] of [
    [dates, "d", op.gte(day), "2027-01-01T23:00:00-02:00", day],
    [dates, "d", op.lt(day), "Jan 1 2027", day],
    [dates, "d", op.lt(day), null, undefined],
    [z.coerce.number(), "d", 5, [5], 1],
    [numbers, "d[]", op.has(0), [null], [1]],
  ] as const) {
    const { old, store, keys } = await storeOf(kv, withD(d), { a: others, old: stored }, index);
    const query = { where: { d: where } };
    const repaired = async (key: string): Promise<string[]> => {
      assert.match((await kvErrorOf(keys(query))).message, new RegExp(`/${key}.*migrateAll`));
      await old.put(key, { d: others });
      assert.equal((await store.findMany(query)).index, [index]);
      return keys(query);
    };
    await repaired("old");
    await old.put("later", { d: stored });
    await repaired("later");
  }
});

story("a node reads an index for older types once, and names such a value", async (kv, node) => {
  const put = (key: number, d: unknown) => node.set(`t/${key}`, bytesOf(JSON.stringify({ d })));
  for (let at = 0; at < 1_100; at++) put(at, new Date(at));
  const store = kv.typed(withD(z.coerce.date()), "t/");
  await store.index(["d"]).create();
  const page = { orderBy: { d: "desc" }, limit: 2, scanMax: 10 } as const;
  await store.findMany(page);
  const before = node.responses.scans.scannedTotal;
  put(0, day);
  assert.is((await store.findMany(page)).items[0]?.key, "0");
  assert.is(node.responses.scans.scannedTotal - before, 3);
  // The audit keeps fewer keys than these.
  for (let at = 1_000; at < 1_040; at++) put(at, "1970-01-01");
  for (let at = 1_000; at < 1_039; at++) put(at, new Date(at));
  assert.match((await kvErrorOf(store.findMany(page))).message, /t\/1039.*migrateAll/);
  put(1_039, new Date(0));
  assert.is((await store.findMany(page)).scanned, 3);

  const first = (typed: typeof store) =>
    kv.transact((tx) => tx.findFirst(typed, { orderBy: page.orderBy }));
  assert.match((await kvErrorOf(first(store))).message, /migrateAll\(\["d"\]\).*finalFields/);
  const final = kv.typed(json(withD(z.coerce.date()), { finalFields: ["d"] }), "t/");
  assert.is((await first(final))?.key, "0");
});

story("a short query does not wait until a node has read a long index", async (kv, node) => {
  for (let at = 0; at < 1_000; at++) node.set(`t/${at}`, bytesOf(`{"org":${at % 100}}`));
  const store = kv.typed(z.object({ org: z.number(), d: z.coerce.date().optional() }), "t/");
  await store.index(["org", "d"]).create();
  const query = { where: { org: 7 }, orderBy: { d: "asc" }, limit: 1 } as const;
  assert.is((await store.findMany(query)).scanned, 10);
  assert.is((await store.findMany({ ...query, scanMax: 3 })).scanned, 2);
});

story("an older form that old code writes during a transaction is a conflict", async (kv, node) => {
  const Mixed = z.union([withD(z.number().default(1)), withD(z.string())]);
  const tags = withD(z.array(z.string()).default(["new"]));
  for (const [typing, index, stored, asked, older] of [
    [withD(email), "d", "bob", { where: { d: "ada" } }, " Ada"],
    [withD(email), "d", "bob", { where: { d: op.lt("b") }, ...byD }, "\u3000ada"],
    [withD(z.coerce.number()), "d", 1, { where: { d: 5 } }, "5"],
    [withD(z.coerce.date()), "d", day, { where: { d: op.lt(day) } }, "Jan 1 2027"],
    [Mixed, "d", 2, { equals: [1] }, undefined],
    [tags, "d[]", ["old"], { equals: ["new"] }, undefined],
  ] as const) {
    const { store } = await storeOf(kv, typing, { a: stored }, index);
    let runs = 0;
    const committed = kv.transact(async (tx) => {
      runs++;
      const found = await ("equals" in asked
        ? tx.list(store.index([index] as never), asked as never)
        : tx.findMany(store, asked as never));
      if (runs === 1) node.set(`s${stores - 1}/old`, bytesOf(JSON.stringify({ d: older })));
      tx.put(kv.typed(json()), "found", found.length);
      return found.length;
    });
    const found = await committed.catch((error: KvError) => error.code);
    assert.equal([runs, found], [2, stored === "bob" ? 1 : "conflict"], JSON.stringify(asked));
  }
});

story("a transaction finds an address among many, beside other sign-ups", async (kv, node) => {
  const put = (d: string) => node.set(`u/${d}`, bytesOf(JSON.stringify({ d })));
  for (let at = 0; at < 1_100; at++) put(`u${at}@x.org`);
  const users = kv.typed(withD(email), "u/");
  await users.index(["d"], { unique: true }).create();
  let runs = 0;
  await kv.transact(async (tx) => {
    assert.is(await tx.count(users, { where: { d: "U500@x.org" } }), 1);
    if (runs++ === 0) put("u777a@x.org");
    tx.put(kv.typed(json()), "seen", true);
  });
  assert.is(runs, 1);
});

test.run();
