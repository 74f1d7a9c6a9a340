/** An equality finds a value as the schema would store it, and as it was given. */

import { type } from "arktype";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import * as mini from "zod/mini";
import { z as z3 } from "zod/v3";
import {
  json,
  type Client,
  type Codec,
  type StandardSchema,
} from "../../../../../client/client.ts";
import { bytesOf, textOf } from "../../../../../client/values/bytes.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { withStore } from "../../../../client/store.ts";

const story = (name: string, run: Parameters<typeof withStore>[0]): void =>
  test(name, () => withStore(run));

/** The compiler does not check the fields or the queries of this index. */
async function indexOf(kv: Client, typing: unknown, fields: string, unique = false) {
  const store = kv.typed(typing as Codec<unknown>, "user/");
  const index = store.index(fields.split(",") as [string], { unique });
  await index.create();
  return { store, index };
}

const lower = z.string().toLowerCase();
const User = z.object({ name: z.string(), email: z.email().toLowerCase() });
const vEmail = v.pipe(v.string(), v.toLowerCase());
const lowered = <T extends { email: string }>(user: T) => ({
  ...user,
  email: user.email.toLowerCase(),
});
const asGiven = { name: z.string(), email: z.string() };

const typings: Record<string, StandardSchema | Codec<never>> = {
  Zod: User,
  "Zod Mini": mini.object({ name: mini.string(), email: mini.string().check(mini.toLowerCase()) }),
  "Zod 3": z3.object({ name: z3.string(), email: z3.string().toLowerCase() }).refine(Boolean),
  Valibot: v.object({ name: v.string(), email: v.optional(vEmail) }),
  ArkType: type({ name: "string", "email?": "string.lower" }),
  "a union": z.union([z.object({ robot: z.number() }), User]).readonly(),
  "a transform of the whole value": z.object(asGiven).transform(lowered),
  "an overwrite of the whole value": z.object(asGiven).overwrite(lowered),
  "a pipe of Valibot": v.pipe(
    v.object({ name: v.string(), email: v.string() }),
    v.transform(lowered),
  ),
  "a function": json((value) => User.parse(value)) as Codec<never>,
  "a codec of the program": {
    contentType: "application/json",
    encode: (user) => bytesOf(JSON.stringify(lowered(user))),
    decode: (bytes) => JSON.parse(textOf(bytes)) as never,
  },
};

for (const [name, typing] of Object.entries(typings)) {
  story(`a user can log in with the address of the sign-up: ${name}`, async (kv) => {
    const { store, index } = await indexOf(kv, typing, "email", true);
    const query = { equals: ["Ada@example.org"] } as const;
    assert.is(await index.first(query), undefined);
    await store.put("ada", { name: "Ada", email: "Ada@example.org" });
    await store.put("bob", { name: "Bob", email: "bob@example.org" });
    assert.is((await index.first(query))?.key, "ada");
    assert.equal(await index.keys(query).toArray(), ["ada"]);
    assert.is(await index.count(query), 1);
    assert.is((await kv.transact((tx) => tx.list(index, query)))[0]?.key, "ada");
    assert.is(await index.first({ equals: ["no address"] }), undefined);
    assert.equal(await index.deleteMatches(query), { deleted: 1, changed: 0 });
  });
}

/** Hides the parts of a schema. */
const opaque = (schema: z.ZodType) => json((value) => schema.parse(value));

for (const fields of ["code", "team,code", "codes[]", "team,codes[]"]) {
  story(`a sample is found after many keys that lack the field: ${fields}`, async (kv, node) => {
    const Member = z.object({ team: lower, code: lower, codes: z.array(lower) });
    const typing = opaque(z.union([Member, z.strictObject({ team: lower })]));
    const { store, index } = await indexOf(kv, typing, fields);
    const query = { equals: fields.startsWith("team") ? ["Red", "Ab"] : ["Ab"] };
    for (let at = 0; at < 101; at++) node.set(`user/a${at}`, bytesOf('{"team":"red"}'));
    assert.is(await index.first(query as never), undefined);
    await store.put("b", { team: "Red", code: "Ab", codes: ["Ab"] });
    assert.is((await index.first(query as never))?.key, "b");
  });
}

story("a value is found although the other fields of the sample reject it", async (kv) => {
  const Address = z
    .object({ country: z.string(), code: z.string().toUpperCase() })
    .refine(({ country, code }) => code.startsWith(country));
  const { store, index } = await indexOf(kv, opaque(Address), "code");
  for (const country of ["AT", "CH", "DE"])
    await store.put(country, { country, code: `${country}-1` });
  assert.is((await index.first({ equals: ["ch-1"] }))?.key, "CH");
  assert.is(await index.first({ equals: ["no code"] }), undefined);
});

story("a field that only `catchall` declares is normalized too", async (kv) => {
  const { store, index } = await indexOf(kv, z.object({}).catchall(lower), "a");
  await store.put("k", { a: "Ada" });
  assert.is(await index.count({ equals: ["Ada"] }), 1);
});

story("the key with the given spelling comes first", async (kv) => {
  const { store, index } = await indexOf(kv, User, "email", true);
  await store.put("a", { name: "new", email: "Ada@example.org" });
  await kv.put("user/b", { name: "old", email: "Ada@example.org" });
  assert.is((await index.first({ equals: ["Ada@example.org"] }))?.key, "b");
  assert.equal(await index.keys({ equals: ["Ada@example.org"] }).toArray(), ["b", "a"]);
  assert.equal(await index.keys({ equals: ["ada@example.org"] }).toArray(), ["a"]);
});

story("the spellings are merged in the order of the next field, page by page", async (kv, node) => {
  const { index } = await indexOf(kv, z.object({ team: lower, score: z.number() }), "team,score");
  const random = new SeededRandom(1);
  const expected: string[] = [];
  for (let score = 0; score < 24; score++) {
    const [key, team] = [`${random.below(1000)}-${score}`, random.pick(["Red", "red", "RED"])];
    await kv.put(`user/${key}`, { team, score });
    if (team !== "RED") expected.push(key);
  }
  for (const [limit, pageRowsMax, reverse] of [
    [1, 9, false],
    [5, 2, true],
    [4, 9, false],
    [undefined, 3, true],
  ] as const) {
    node.pageRowsMax = pageRowsMax;
    const keys: string[] = [];
    let cursor: string | undefined;
    do {
      const page = index.keys({ equals: ["Red"], limit, reverse, cursor });
      const found = await page.toArray();
      assert.ok(found.length > 0 && found.length <= (limit ?? Infinity));
      keys.push(...found);
      cursor = page.cursor;
    } while (cursor !== undefined);
    assert.equal(keys, reverse ? expected.toReversed() : expected);
  }
  assert.is(await index.count({ equals: ["Red"] }), expected.length);
  const best = await kv.transact((tx) =>
    tx.list(index, { equals: ["Red"], reverse: true, limit: 5 }),
  );
  assert.equal(
    best.map(({ key }) => key),
    expected.toReversed().slice(0, 5),
  );
  const page = index.keys({ equals: ["Red"], limit: 1 });
  await page.toArray();
  for (const query of [{ equals: ["RED"] }, { equals: ["red"] }, { equals: ["Red"], start: 1 }]) {
    const other = index.keys({ ...query, cursor: page.cursor } as never);
    assert.is((await kvErrorOf(other.toArray())).field, "cursor");
  }
});

story("a transaction notices a new key of either spelling", async (kv, node) => {
  const { index } = await indexOf(kv, z.object({ team: lower }), "team");
  const added = ["Red", "red"];
  const count = await kv.transact(async (tx) => {
    const { length } = await tx.list(index, { equals: ["Red"] });
    const team = added.pop();
    if (team !== undefined) node.set(`user/${team}`, bytesOf(JSON.stringify({ team })));
    tx.put(kv.typed(json()), "count", length);
    return length;
  });
  assert.is(count, 2);
});

story("a key with both spellings in an array counts once", async (kv) => {
  const Order = z.object({ lines: z.array(z.object({ sku: lower })) });
  const { store, index } = await indexOf(kv, Order, "lines[].sku");
  await kv.put("user/a", { lines: [{ sku: "Tea" }, { sku: "tea" }] });
  await store.put("b", { lines: [{ sku: "Tea" }] });
  assert.equal(await index.keys({ equals: ["Tea"] }).toArray(), ["a", "b"]);
  assert.is(await index.count({ equals: ["Tea"] }), 2);
});

const seconds = z.codec(z.number(), z.date(), {
  decode: (time) => new Date(time * 1000),
  encode: (date) => date.getTime() / 1000,
});
const day = new Date("2027-01-02");

const found: Record<string, [z.ZodType, written: unknown, ...asked: unknown[]]> = {
  "a coerced number": [z.coerce.number(), 7, "7", 7],
  "a coerced date": [z.coerce.date(), day, "2027-01-02", day.toISOString(), day.getTime()],
  "a checkbox": [z.stringbool(), true, true, "on", "true"],
  "a date in seconds": [seconds, day, day.toISOString(), day.getTime() / 1000],
};

for (const [name, [a, written, ...asked]] of Object.entries(found)) {
  story(`an equality finds ${name}`, async (kv) => {
    const { store, index } = await indexOf(kv, z.object({ a }), "a");
    await store.put("k", { a: written });
    for (const value of asked) assert.is(await index.count({ equals: [value as string] }), 1);
  });
}

const absentIfEmpty = z.preprocess((part) => part || undefined, lower.optional());
const absentIfNone = z.preprocess((part) => (part === "none" ? undefined : part), lower.optional());

const notFound: Record<string, [z.ZodType, written: unknown, asked: unknown]> = {
  "a fallback": [z.enum(["user"]).catch("user"), "user", "admin"],
  "a missing field": [absentIfNone, undefined, "none"],
  "the default of an empty text": [absentIfEmpty.pipe(lower.default("guest")), "guest", ""],
  "the default of null": [lower.nullish().transform((role) => role ?? "guest"), "guest", null],
};

for (const [name, [a, written, asked]] of Object.entries(notFound)) {
  story(`an equality does not turn into ${name}`, async (kv) => {
    const { store, index } = await indexOf(kv, z.object({ a }), "a");
    await store.put("k", { a: written });
    assert.is(await index.count({ equals: [asked as string] }), 0);
  });
}

story("a field that a codec derives does not lead to another key", async (kv) => {
  const deriving: Codec<{ name: string }> = {
    contentType: "application/json",
    encode: ({ name }) => bytesOf(JSON.stringify({ name, search: name.toLowerCase() })),
    decode: (bytes) => ({ name: (JSON.parse(textOf(bytes)) as { name: string }).name }),
  };
  const { store, index } = await indexOf(kv, deriving, "search");
  await store.put("k", { name: "Ada" });
  assert.is(await index.count({ equals: ["bob"] }), 0);
  assert.is(await index.count({ equals: ["ada"] }), 1);
});

story("a value that could be the read or the stored form is rejected", async (kv) => {
  const euros = z.codec(z.number(), z.number(), { decode: (n) => n / 100, encode: (n) => n * 100 });
  const { store, index } = await indexOf(kv, z.object({ a: euros }), "a");
  await store.put("k", { a: 5 });
  for (const query of [{ equals: [5] }, { equals: [500] }, { start: 5 }, { end: 5 }]) {
    const { code, field, message } = await kvErrorOf(index.count(query as never));
    assert.equal([code, field], ["bad_request", Object.keys(query)[0]]);
    assert.match(message, "kv.typed(json(), prefix)");
  }
  assert.is(await index.count(), 1);
  assert.is(await (await indexOf(kv, json(), "a")).index.count({ equals: [500] }), 1);
});

story("a bound needs the stored type", async (kv) => {
  const { store, index } = await indexOf(kv, z.object({ a: seconds, b: lower }), "a");
  await store.put("k", { a: day, b: "ada" });
  assert.is((await kvErrorOf(index.count({ start: day.toISOString() }))).field, "start");
  assert.is(await index.count({ start: day.getTime() / 1000 }), 1);
  const byText = (await indexOf(kv, z.object({ b: lower }), "b")).index;
  assert.is(await byText.count({ start: "A", end: "b" }), 1);
});

story("a bound of dates is an instant, however it is spelled", async (kv) => {
  const { store, index } = await indexOf(kv, z.object({ a: z.coerce.date() }), "a");
  await store.put("k", { a: new Date("2027-01-01T09:00Z") });
  for (const bound of ["2027-01-01T10:00+02:00", "2027-01-01T09:00:00Z", "2027-01-01"]) {
    assert.equal(await index.keys({ start: bound }).toArray(), ["k"], bound);
    assert.is(await index.count({ end: bound }), 0, bound);
  }
});

story("an id that is stored as a long integer is rejected in a query", async (kv) => {
  const { store, index } = await indexOf(kv, z.object({ id: z.coerce.bigint() }), "id");
  await store.put("k", { id: 7n });
  const { message } = await kvErrorOf(index.first({ equals: ["1234567890123456789"] }));
  assert.match(message, /too large to compare.*as text/);
  assert.is(await index.count({ equals: ["7"] }), 1);
});

story("a new index of an array needs its brackets", async (kv) => {
  const Post = z.object({ tags: z.array(lower).optional(), to: lower.or(z.array(lower)) });
  const { code, outcome, message } = await kvErrorOf(indexOf(kv, Post, "tags", true));
  assert.equal([code, outcome], ["bad_request", "not_applied"]);
  assert.match(message, "tags[]");
  for (const field of ["tags[]", "to"]) await indexOf(kv, Post, field);
});

story("a path leads neither through an array without brackets, nor into a text", async (kv) => {
  const line = z.object({ sku: lower });
  for (const typing of [
    z.object({ o: z.array(line).optional(), a: z.string().nullable(), n: z.number() }),
    mini.object({ o: mini.array(line), a: mini.enum(["x"]), n: mini.number() }),
    z3.object({ o: z3.array(z3.object({ sku: z3.string() })), a: z3.string(), n: z3.number() }),
    v.object({ o: v.array(v.object({ sku: v.string() })), a: v.string(), n: v.number() }),
    v.object({
      o: v.array(v.object({ sku: v.pipe(v.string(), v.trim()) })),
      a: v.pipe(v.pipe(v.string(), v.toLowerCase()), v.string(), v.brand("a")),
      n: v.pipe(v.number(), v.toMinValue(0)),
    }),
    type({ o: type({ sku: "string" }).array(), a: "string | null", n: "number" }),
  ]) {
    assert.match((await kvErrorOf(indexOf(kv, typing, "o.sku"))).message, "use o[]");
    for (const field of ["o.length", "a.length", "n.x", "o[].sku.length"])
      assert.is((await kvErrorOf(indexOf(kv, typing, field))).field, "fields", field);
  }
  for (const typing of [
    ...[line.or(z.array(line)), line.or(lower), z.unknown(), z.record(lower, lower)].map((o) =>
      z.object({ o }),
    ),
    z.object({ o: z.string().transform((sku) => ({ sku })) }),
    v.object({ o: v.pipe(v.string(), v.parseJson()) }),
    v.object({ o: v.pipe(v.pipe(v.string(), v.parseJson()), v.readonly()) }),
    v.object({
      o: v.pipe(
        v.string(),
        v.transform((sku) => ({ sku })),
      ),
    }),
    type({ o: "unknown" }),
    type({ o: "string.json.parse" }),
  ])
    await (await indexOf(kv, typing, "o.sku")).index.drop();
});

story("a blank that is stored as null is rejected in an equality", async (kv) => {
  const a = z
    .string()
    .transform((text) => text.trim() || null)
    .nullable();
  for (const typing of [z.object({ a }), opaque(z.object({ a }))])
    for (const unique of [false, true]) {
      const { store, index } = await indexOf(kv, typing, "a", unique);
      await store.put("ada", { a: "ada" });
      await store.put("blank", { a: "" });
      for (const blank of ["", " "]) {
        const { code, message } = await kvErrorOf(index.count({ equals: [blank] }));
        assert.is(code, "bad_request");
        assert.match(message, "ask for null");
      }
      assert.equal(await index.keys({ equals: [null] }).toArray(), ["blank"]);
      assert.equal(await index.keys({ startsWith: "" }).toArray(), ["ada"]);
    }
  const { store, index } = await indexOf(kv, z.object({ b: lower.nullable() }), "b");
  await store.put("kept", { b: "" });
  assert.equal(await index.keys({ equals: [""] }).toArray(), ["kept"]);
});

story("a blank that is not stored is rejected in an equality", async (kv) => {
  const a = z
    .string()
    .transform((text) => text.trim() || undefined)
    .optional();
  for (const typing of [z.object({ a }), opaque(z.object({ a }))]) {
    const { store, index } = await indexOf(kv, typing, "a");
    await store.put("ada", { a: "ada" });
    await store.put("blank", { a: "" });
    for (const blank of ["", " "])
      assert.match((await kvErrorOf(index.count({ equals: [blank] }))).message, "ask for null");
    assert.equal(await index.keys({ equals: [null] }).toArray(), ["blank"]);
  }
  const b = z.string().min(1).optional();
  for (const typing of [z.object({ b }), opaque(z.object({ b }))]) {
    const { store, index } = await indexOf(kv, typing, "b");
    await store.put("ada", { b: "ada" });
    assert.equal(await index.keys({ equals: [""] }).toArray(), []);
  }
});

story("a new index needs a field that the schema or a stored value has", async (kv) => {
  const closed = [
    ...["Zod", "Zod Mini", "Zod 3", "Valibot", "a union"].map((name) => typings[name]),
    z.strictObject(asGiven),
    type({ "+": "reject", email: "string" }),
  ];
  for (const [at, typing] of closed.entries()) {
    const { code, outcome, message } = await kvErrorOf(indexOf(kv, typing, "emial", at % 2 === 0));
    assert.equal([code, outcome], ["bad_request", "not_applied"], `${at}`);
    assert.match(message, /`emial`.*spelling/);
  }
  const Order = z.object({ lines: z.array(z.object({ sku: lower })).optional() });
  assert.is((await kvErrorOf(indexOf(kv, Order, "lines[].suk"))).field, "fields");
  const open = [
    json(),
    z.looseObject({}),
    z3.object({}).passthrough(),
    v.looseObject({}),
    type({ name: "string" }),
  ];
  for (const typing of open) await (await indexOf(kv, typing, "added", true)).index.drop();
  await kv.put("user/a", { name: "Ada", email: "ada@example.org", hidden: 1 });
  await indexOf(kv, User, "hidden", true);
});

test.run();
