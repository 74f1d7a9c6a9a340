/** A query finds what a read shows. If it does not fit the schema, or if the nodes cannot know, it is rejected. */

import { type } from "arktype";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import { z as z3 } from "zod/v3";
import {
  json,
  op,
  type Client,
  type Codec,
  type JsonOptions,
} from "../../../../../client/client.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { withStore } from "../../../../client/store.ts";

const story = (name: string, run: Parameters<typeof withStore>[0]): void =>
  test(name, () => withStore(run));

let stores = 0;

/** A store with values that older code has written. */
async function storeOf(kv: Client, typing: unknown, stored: Record<string, object>) {
  const prefix = `s${stores++}/`;
  const old = kv.typed(json(), prefix);
  for (const [key, value] of Object.entries(stored)) await old.put(key, value);
  const store = kv.typed(typing as Codec<unknown>, prefix);
  return { old, store, count: (where: object) => store.count({ where } as never) };
}

async function refused(call: Promise<unknown>, code: string, message: RegExp): Promise<void> {
  const error = await kvErrorOf(call);
  assert.is(error.code, code, error.message);
  assert.match(error.message, message);
}

const zodTask = (zod: typeof z) =>
  zod.object({
    n: zod.number().nullable(),
    title: zod.string(),
    state: zod.enum(["open", "done"]),
    tags: zod.array(zod.string()),
    owner: zod.object({ id: zod.string() }),
    either: zod.union([zod.string(), zod.number()]),
    free: zod.unknown(),
    map: zod.record(zod.string(), zod.number()),
    open: zod.object({}).passthrough(),
  });

for (const [name, schema] of Object.entries({
  Zod: zodTask(z),
  "Zod 3": zodTask(z3 as never),
  Valibot: v.object({
    n: v.nullable(v.number()),
    title: v.pipe(v.string(), v.trim()),
    state: v.picklist(["open", "done"]),
    tags: v.array(v.string()),
    owner: v.object({ id: v.string() }),
    either: v.union([v.string(), v.number()]),
    free: v.unknown(),
    map: v.record(v.string(), v.number()),
    open: v.looseObject({}),
  }),
  ArkType: type({
    "+": "delete",
    n: "number | null",
    title: "string",
    state: "'open' | 'done'",
    tags: "string[]",
    owner: { "+": "reject", id: "string" },
    either: "string | number",
    free: "unknown",
    map: "Record<string, number>",
    open: {},
  }),
})) {
  story(`a query that does not fit the schema is rejected: ${name}`, async (kv) => {
    const parts = { tags: ["bug"], owner: { id: "ada" }, map: { a: 1 }, open: { b: true } };
    const task = { n: 5, title: "t", state: "open", either: 1, free: { c: "x" }, ...parts };
    const { store, count } = await storeOf(kv, schema, { task });
    for (const where of [
      ...[{ kep: op.not(true) }, { OR: [{ "owner.di": op.isNull() }] }, { "n.a": 1 }],
      ...["5", op.not("5"), op.gt("1"), op.in([5, "6"]), op.lt(new Date())].map((n) => ({ n })),
      ...[{ n: op.contains("5") }, { n: op.has(5) }, { title: 5 }, { state: op.not("dnoe") }],
      ...["bug", op.contains("bug"), op.has(1)].map((tags) => ({ tags })),
      ...[{ owner: op.not("ada") }, { KEY: op.not(1) }],
    ]) {
      const call = store.updateMany({ where }, () => null);
      await refused(call, "bad_request", /`(kep|owner|n|title|state|tags|KEY)/);
    }
    for (const field of ["nn", "tags", "owner"]) {
      await refused(store.findMany({ orderBy: { [field]: "asc" } }), "bad_request", /`/);
      await refused(store.totals({ by: field }), "bad_request", /`/);
    }
    for (const sum of ["nn", "title"]) await refused(store.totals({ sum }), "bad_request", /`/);
    for (const where of [
      { n: op.gt(4.5).isNotNull(), state: op.gt("e").equals("OPEN", { mode: "insensitive" }) },
      { tags: op.has("bug"), either: op.in([1, "a"]), "owner.id": op.startsWith("a") },
      { "free.c": "x", free: op.not(1), "map.a": 1, "open.b": true, KEY: "task" },
    ])
      assert.is(await count(where), 1);
    assert.is((await store.totals({ by: "state", sum: "either" }))[0]?.sum, 1);
  });
}

const instant = new Date("2027-01-01T10:00:00Z");
const withD = (d: z.ZodType) => z.object({ d });
const isoCodec = (encode: (date: Date) => string) =>
  z.codec(z.string(), z.date(), { decode: (text) => new Date(text), encode });

story("a Date is compared only with texts of one form", async (kv) => {
  const [short, whole] = [{ d: "2027-01-01T10:00:00Z" }, { d: instant }];
  for (const d of [z.iso.datetime(), z.string()]) {
    const { count } = await storeOf(kv, withD(d), { short });
    for (const given of [instant, op.lte(instant)])
      await refused(count({ d: given }), "bad_request", /z\.coerce\.date\(\).*migrateAll/);
    assert.is(await count(short), 1);
  }
  for (const typing of [json(), withD(z.iso.datetime({ precision: 3 }))])
    assert.is(await (await storeOf(kv, typing, { whole })).count({ d: op.lte(instant) }), 1);
  const plain = await storeOf(kv, json(), { short });
  await refused(plain.count({ d: instant }), "conflict", /short/);

  const inSeconds = isoCodec((date) => `${date.toISOString().slice(0, 19)}Z`);
  const { count } = await storeOf(kv, withD(inSeconds), { short });
  assert.is(await count({ d: op.gte(instant).lt(new Date(+instant + 1)) }), 1);
  await refused(count({ d: op.lt(Date.now()) }), "bad_request", /`d`/);
});

const coerced = withD(z.coerce.number());

story("a value that a read converts rejects the query, until `migrateAll`", async (kv) => {
  for (const [typing, stored, read] of [
    [coerced, "5", 5],
    [coerced, null, 0],
    [withD(z.coerce.number().min(5_000).max(6_000)), "5500", 5_500],
    [withD(z.coerce.string()), 5, "5"],
    [v.object({ d: v.pipe(v.union([v.string(), v.number()]), v.toNumber()) }), "5", 5],
    [withD(z.coerce.date()), +instant, instant],
    [withD(z.coerce.date()), "2027-01-01T12:00:00+02:00", instant],
    [withD(z.coerce.date().max(instant)), "2027-01-01T12:00:00+02:00", instant],
    [withD(isoCodec((date) => date.toISOString())), "2027-01-01T10:00:00Z", instant],
  ] as const) {
    const { store, count } = await storeOf(kv, typing, { a: { d: read }, old: { d: stored } });
    const remedy = /\/old.*migrateAll\(\["d"\]\)/;
    for (const d of [read, op.gte(read)]) await refused(count({ d }), "conflict", remedy);
    await refused(store.findMany({ orderBy: { d: "asc" } }), "conflict", remedy);
    if (typeof read === "number") await refused(store.totals({ sum: "d" }), "conflict", remedy);
    assert.is(await count({ d: read, KEY: op.not("old") }), 1);
    await store.migrateAll(["d"]);
    assert.is(await count({ d: read }), 2);
  }
  const list = await storeOf(kv, withD(z.array(z.coerce.number())), { old: { d: [1, "5"] } });
  await refused(list.count({ d: op.has(5) }), "conflict", /migrateAll\(\["d\[\]"\]\)/);

  const { store } = await storeOf(kv, withD(z.coerce.number().optional()), { a: { d: 1 }, b: {} });
  await store.index(["d"]).create();
  assert.is((await store.totals({ sum: "d" }))[0]?.sum, 1);
});

const noDashes = (text: string) => text.replaceAll("-", "");
const whole = <T extends { d: string }>(value: T) => ({ ...value, d: noDashes(value.d) });
const Text = z.object({ d: z.string(), n: z.number() });
const withText = (d: z.ZodType) => Text.extend({ d });

story(
  "a query of a field that a function reads is rejected, until the field is final",
  async (kv) => {
    const [vText, n] = [v.object({ d: v.string(), n: v.number() }), v.number()];
    for (const [schema, isOfField] of [
      [withText(z.string().transform(noDashes)), true],
      [withText(z.preprocess(noDashes, z.string()).optional()), true],
      [withText(z.string().overwrite(noDashes)), true],
      [z3.object({ d: z3.string().transform(noDashes), n: z3.number() }), true],
      [v.object({ d: v.pipe(v.string(), v.transform(noDashes)), n }), true],
      [type({ d: type("string").pipe(noDashes), n: "number" }), true],
      [Text.transform(whole), false],
      [Text.overwrite(whole), false],
      [v.pipe(vText, v.transform(whole)), false],
      [type({ d: "string", n: "number" }).pipe(whole), false],
      [(value: unknown) => whole(Text.parse(value)), false],
    ] as const) {
      const typed = (options?: JsonOptions) =>
        kv.typed(json<unknown>(schema as never, options), `s${stores - 1}/`);
      const { store, count } = await storeOf(kv, json(schema as never), {
        old: { d: "1-2", n: 1 },
      });
      const remedy = /updateMany.*finalFields: \["d"\]/;
      await refused(count({ d: "12" }), "bad_request", remedy);
      await refused(store.findFirst({ orderBy: { d: "asc" } }), "bad_request", remedy);
      await refused(store.totals({ by: "d" }), "bad_request", remedy);
      assert.is(await count({ KEY: "old", ...(isOfField && { n: 1 }) }), 1);
      await typed({ unknownFields: "drop" }).updateMany({ all: true }, (value) => value);
      const final = typed({ finalFields: ["d"] });
      assert.is(await final.count({ where: { d: "12" } }), 1);
      assert.is((await final.findFirst({ orderBy: { d: "asc" } }))?.key, "old");
    }
  },
);

story("only the steps that are known exactly need no declaration", async (kv) => {
  const lower = z.string().toLowerCase();
  const lowering = z.codec(z.string(), z.string(), {
    decode: (it) => it.toLowerCase(),
    encode: String,
  });
  for (const [typing, where] of [
    ...[z.string().slugify(), z.url({ normalize: true }), lower.or(z.literal("N/A")), lowering].map(
      (d) => [withD(d), { d: "a" }] as const,
    ),
    [withD(z.stringbool()), { d: true }],
    [withD(z.string().catch(({ value }) => String(value))), { d: "5" }],
    [withD(z.object({ e: z.string() }).catch({ e: "a" })), { "d.e": "b" }],
    [withD(z.array(z.string().transform(noDashes))), { d: op.has("a") }],
    [withD(z.record(lower, z.string())), { "d.e": "a" }],
    [v.object({ d: v.pipe(v.number(), v.toMaxValue(5)) }), { d: 5 }],
    [type({ d: "string.capitalize" }), { d: "A" }],
  ] as const)
    await refused((await storeOf(kv, typing, {})).count(where), "bad_request", /finalFields/);
  const cents = z.codec(z.int(), z.number(), {
    decode: (it) => it / 100,
    encode: (it) => 100 * it,
  });
  const plain = json<{ d: string }>();
  for (const [typing, stored, d] of [
    [withD(lower.refine(Boolean).brand().nullable().default("b")), "A", "a"],
    [withD(z.lazy(() => z.string().normalize("NFKC").trim())), " \ufb01", "fi"],
    [withD(cents), 500, 5],
    [{ ...plain, decode: (bytes: Uint8Array) => plain.decode(bytes) }, "a", "a"],
    [z3.object({ d: z3.lazy(() => z3.string().trim().brand()) }), " a", "a"],
    [
      v.object({ d: v.optional(v.pipe(v.string(), v.normalize("NFD"), v.brand("d"))) }),
      "\u00e9",
      "e\u0301",
    ],
    [type({ "d?": "string.normalize | null" }), "e\u0301", "\u00e9"],
    [type({ d: "string.date.iso.parse" }), instant, instant],
  ] as const)
    assert.is(await (await storeOf(kv, typing, { a: { d: stored } })).count({ d }), 1);
});

const One = z.object({ k: z.literal(1), d: z.number().default(1) });
const Mixed = z.union([One, z.object({ k: z.literal(2), d: z.number().optional() })]);

for (const [name, typing] of Object.entries({
  "a union": Mixed,
  "a pipe": Mixed.transform((it) => it),
  "a function": json((value) => Mixed.parse(value)),
})) {
  story(`an index misses no value whose default is hidden: ${name}`, async (kv) => {
    const { old, store } = await storeOf(kv, typing, { whole: { k: 1, d: 1 } });
    const [index, query] = [store.index(["d"]), { equals: [1] } as const];
    await index.create();
    assert.is(await index.count(query), 1);
    await old.put("bare", { k: 1 });
    await old.put("optional", { k: 2 });
    const remedy = /\/bare.*migrateAll\(\["d"\]\)/;
    await refused(index.list(query).toArray(), "conflict", remedy);
    await refused(index.first(query), "conflict", remedy);
    await refused(index.count(query), "conflict", remedy);
    const listed = () => kv.transact((tx) => tx.list(index, query));
    await refused(listed(), "conflict", remedy);
    await store.migrateAll(["d"]);
    assert.equal(await index.keys(query).toArray(), ["bare", "whole"]);
    assert.equal(await index.keys().toArray(), ["optional", "bare", "whole"]);
    assert.is((await listed()).length, 2);
    await old.put("later", { k: 1 });
    await refused(index.count(query), "conflict", /\/later/);
    await refused(listed(), "conflict", /\/later/);
  });
}

story("a function's default is found after many keys of another branch", async (kv) => {
  const others = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`a${at}`, { k: 2 }]));
  const typing = json((value) => Mixed.parse(value));
  const { old, store } = await storeOf(kv, typing, { ...others, whole: { k: 1, d: 1 } });
  await store.index(["d"]).create();
  await old.put("bare", { k: 1 });
  await refused(store.index(["d"]).count({ equals: [1] }), "conflict", /\/bare/);
});

story("a hidden default concerns only the reads that could select its value", async (kv) => {
  const { old, store } = await storeOf(kv, Mixed, { a: { k: 1, d: 7 }, b: { k: 2 } });
  const [byD, byKind] = [store.index(["d"]), store.index(["k", "d"] as never)];
  await Promise.all([byD.create(), byKind.create()]);
  await old.put("bare", { k: 1 });
  assert.is(await byD.count({ equals: [7] }), 1);
  assert.equal(await byKind.keys({ equals: [2] } as never).toArray(), ["b"]);
  await refused(byKind.keys({ equals: [1] } as never).toArray(), "conflict", /\/bare/);
});

story("the message for a mistake in a query names its remedy", async (kv) => {
  const { store } = await storeOf(kv, json(), {});
  for (const [query, message] of [
    [{ cursor: "abc" }, /is no cursor/],
    [{ orderBy: { n: undefined } }, /`n` in `orderBy` takes "asc"/],
    [{ take: 1 }, /use `limit`/],
    [{ skip: 1 }, /use `cursor`/],
    [{ owner: "bob" }, /belongs in `where`/],
    [{ limit: "2" }, /1000, but is a text/],
  ] as const)
    await refused(store.findMany(query as never), "bad_request", message);
  await refused(store.count({ owner: "bob" } as never), "bad_request", /`where`/);
});

test.run();
