/** The five rules of typed values, case by case. `random-schemas.test.ts` combines them. */

import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { gunzipSync, gzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, text, type Client, type Codec, type StandardSchema } from "../../client/client.ts";
import { kvErrorOf } from "./errors.ts";
import { must } from "../../server/base/assert.ts";
import { withStore } from "./store.ts";

function story(name: string, run: (kv: Client) => Promise<void>): void {
  test(name, async () => {
    const warnings: string[] = [];
    await withStore(run, { warn: (message) => warnings.push(message) });
    assert.equal(warnings, []);
  });
}

type Typing<T> = Codec<T> | StandardSchema<T>;

const storedIn = async (kv: Client, key = "k") => (await kv.get(key))?.text();

async function put(kv: Client, codec: Typing<unknown>, value: unknown) {
  await kv.typed(codec).put("k", value);
  return storedIn(kv);
}

/** Returns a function that stores `stored`, updates it, and resolves to the stored text. A rejection must write nothing. */
const updater =
  <T>(kv: Client, codec: Typing<T>) =>
  async (stored: string, change: (old: T) => T | undefined) => {
    await kv.put("k", stored);
    try {
      await kv.typed(codec).update("k", (old) => change(old as T));
    } catch (error) {
      assert.is(await storedIn(kv), stored);
      throw error;
    }
    return storedIn(kv);
  };

async function assertRejected(write: Promise<unknown>, pattern: RegExp): Promise<void> {
  const { code, outcome, message } = await kvErrorOf(write);
  assert.equal([code, outcome], ["bad_request", "not_applied"]);
  assert.match(message, pattern, message);
}

const n = z.number();
const counted = <T extends { n: number }>(old: T): T => ({ ...old, n: old.n + 1 });
const user = z.object({ email: z.string().toLowerCase(), n: n.default(0) });
const [ada, normalized] = [{ email: "Ada" }, '{"email":"ada","n":0}'];
const drop = { unknownFields: "drop" } as const;

// ------------------------------------------------------------------ without a codec

story("an object or an array is stored as JSON without a codec", async (kv) => {
  await kv.put("a", { name: "Ada" });
  await kv.update("b", () => [1]);
  const txn = kv.txn().when({ key: "a", value: { name: "Ada" } });
  assert.ok((await txn.do({ op: "put", key: "c", value: { n: 1 } }).commit()).succeeded);
  const entries = await kv.getMany(["a", "b", "c"]);
  assert.equal(
    entries.map((each) => [each?.json(), each?.contentType]),
    [{ name: "Ada" }, [1], { n: 1 }].map((value) => [value, "application/json"]),
  );
  await kv.put("a", {}, { contentType: "application/geo+json" });
  assert.is((await kv.get("a"))?.contentType, "application/geo+json");
});

story("a value that is probably a mistake is rejected without a codec", async (kv) => {
  await kv.put("a", "1");
  const entry = await kv.get("a");
  for (const value of [
    entry,
    new Date(),
    new Map(),
    Promise.resolve(),
    new ArrayBuffer(1),
    7,
    null,
  ])
    await assertRejected(kv.put("k", value as object), /value/);
  assert.is(await storedIn(kv), undefined);
});

story("a typed store rejects a key that is neither text nor a number", async (kv) => {
  const users = kv.typed<unknown>(user, "user/");
  for (const key of [undefined, null, {}, NaN] as never[]) {
    await assertRejected(users.put(key, ada), /`key`/);
    await assertRejected(users.delete(key), /`key`/);
    await assertRejected(
      users.update(key, () => ada),
      /`key`/,
    );
    assert.is((await kvErrorOf(users.get(key))).code, "bad_request");
    assert.throws(() => users.txn().do({ op: "put", key, value: ada }), /`key`/);
  }
  await users.put(7 as never, ada);
  assert.equal(await kv.keys().toArray(), ["user/7"]);
});

// ------------------------------------------------------------------ rule 1

story("a value that JSON would lose is rejected, with or without a schema", async (kv) => {
  const foreign = runInNewContext("[new Map(), new Set(), new Date(NaN)]") as unknown[];
  class Secret {
    #n = 1;
    get n() {
      return this.#n;
    }
  }
  const parts = [
    ...[new Map(), new Set(), new Date(NaN), NaN, -Infinity, () => 1, Symbol("s"), new Secret()],
    ...[new Error("no"), Promise.resolve(), new Uint8Array(1), Buffer.from("a"), new WeakMap()],
    ...foreign,
  ];
  for (const codec of [json<unknown>(), json(z.unknown())]) {
    for (const part of parts) {
      await assertRejected(put(kv, codec, { a: [null, { b: part }] }), /`a\[1\].b`.*convert/);
      await assertRejected(
        updater(kv, codec)("1", () => [part]),
        /cannot be stored/,
      );
    }
    const own = Object.assign(new Set(), { toJSON: () => [1] });
    assert.is(await put(kv, codec, { own, none: undefined }), '{"own":[1]}');
    const point = new (class Point {
      x = 1;
    })();
    assert.is(await put(kv, codec, point), '{"x":1}');
  }
  await assertRejected(put(kv, json(), { n: 1n }), /a bigint at `n`/);
});

story("a large integer is read as a bigint, and keeps its digits", async (kv) => {
  const stored = '{"n":0,"ids":[9007199254740993],"more":12345678901234567891}';
  await kv.put("k", stored);
  const whole = { n: 0, ids: [9007199254740993n], more: 12345678901234567891n };
  assert.equal((await kv.get("k"))?.json(), whole);
  assert.equal((await kv.typed(json()).get("k"))?.value, whole);
  assert.is(
    (await kvErrorOf(kv.typed(z.object({ ids: z.array(n) })).get("k"))).code,
    "undecodable",
  );
  assert.is(await updater(kv, json<{ n: number }>())(stored, counted), stored.replace(":0", ":1"));
  const update = updater(kv, z.object({ n, ids: z.array(z.coerce.bigint()) }));
  assert.is(
    await update(stored, (old) => ({ ...old, ids: [...old.ids, 1n, 2n ** 60n] })),
    stored.replace("993", "993,1,1152921504606846976"),
  );
});

story("an update keeps the digits of a number that it does not change", async (kv) => {
  const stored = '{"n":0,"rate":0.12345678901234567891,"price":1.50,"far":1e400}';
  for (const codec of [json<{ n: number }>(), json(z.object({ n, rate: n, price: n }))]) {
    const finite = stored.replace(',"far":1e400', "");
    assert.is(await updater(kv, codec)(finite, counted), finite.replace(":0", ":1"));
  }
  assert.is(await updater(kv, z.object({ n }))(stored, counted), stored.replace(":0", ":1"));
});

story("a transaction keeps the digits of a number that it does not change", async (kv) => {
  const stored = '{"n":0,"rate":0.12345678901234567891}';
  for (const codec of [json<{ n: number }>(), json(z.object({ n, rate: n }))]) {
    const store = kv.typed<{ n: number }>(codec);
    await kv.put("k", stored);
    await kv.transact(async (tx) =>
      tx.put(store, "k", counted(must(await tx.get(store, "k"), "k"))),
    );
    assert.is(await storedIn(kv), stored.replace(":0", ":1"));
    await store.updateMany({ all: true }, counted);
    assert.is(await storedIn(kv), stored.replace(":0", ":2"));
  }
});

// ------------------------------------------------------------------ rules 2 and 3

story("a put, a transaction and the update of a missing key store the output", async (kv) => {
  const users = kv.typed<unknown>(user);
  await users.put("a", ada);
  await users.txn().do({ op: "put", key: "b", value: ada }).commit();
  await users.update("c", () => ada);
  for (const key of "abc") assert.is(await storedIn(kv, key), normalized);
  assert.is(await put(kv, z.string().trim(), " a "), '"a"');
  assert.is(await put(kv, z.array(user), [ada]), `[${normalized}]`);
  assert.is(await put(kv, user.nullable(), null), "null");
  assert.is(await put(kv, z.coerce.number(), "1.50"), "1.5");
});

story("a schema that would change or drop a given part rejects the write", async (kv) => {
  const cases: [z.ZodType, unknown, RegExp][] = [
    [user, { ...ada, more: 1 }, /`more`/],
    [z.object({ role: z.enum(["user"]).catch("user") }), { role: "admin" }, /`role`/],
    [z.object({ n: n.transform(Math.round) }), { n: 1.5 }, /`n`/],
    [z.object({ zip: z.coerce.number() }), { zip: "01234" }, /`zip`/],
    [z.array(n).transform((list) => list.toSorted((a, b) => a - b)), [2, 1], /`0`/],
  ];
  for (const [schema, value, field] of cases) {
    await assertRejected(put(kv, schema, value), new RegExp(`${field.source}.*schema.parse`));
    assert.is(await put(kv, schema, schema.parse(value)), JSON.stringify(schema.parse(value)));
  }
});

story("an output that does not read back equal is rejected", async (kv) => {
  await assertRejected(put(kv, z.object({ at: z.date() }), { at: new Date(0) }), /z.coerce.date/);
  await assertRejected(put(kv, z.object({ n: n.transform((x) => x * 100) }), { n: 1 }), /`n`/);
  await assertRejected(put(kv, z.object({ n: n.transform(String) }), { n: 1 }), /n: .*codec/);
  const renaming = z.object({ cents: n.default(0) }).transform(({ cents }) => ({ price: cents }));
  await assertRejected(put(kv, renaming, { price: 500 }), /`price`/);
  const nothing = json(() => undefined);
  await assertRejected(put(kv, nothing, 1), /returns undefined/);
  assert.is(await storedIn(kv), undefined);
});

story("`z.codec` gives the stored form", async (kv) => {
  const euros = z.codec(z.object({ cents: n }), z.object({ n }), {
    decode: ({ cents }) => ({ n: cents / 100 }),
    encode: (price) => ({ cents: price.n * 100 }),
  });
  assert.is(await put(kv, euros, { n: 5 }), '{"cents":500}');
  assert.is(await updater(kv, euros)('{"cents":500,"x":1}', counted), '{"cents":600,"x":1}');
});

story("an asynchronous schema is rejected", async (kv) => {
  for (const codec of [
    json(n.refine(() => Promise.resolve(true))),
    json(() => Promise.reject(new Error("no"))),
  ])
    await assertRejected(put(kv, codec, 1), /asynchronously/);
});

story("an update stores the generated defaults that the program has seen", async (kv) => {
  let next = 0;
  const id = n.default(() => ++next);
  const update = updater(kv, z.object({ id, items: z.array(z.object({ id })) }));
  assert.is(await update('{"items":[{}]}', (old) => old), '{"id":1,"items":[{"id":2}]}');
});

story("a condition compares what was read, or else what a put would store", async (kv) => {
  const users = kv.typed<unknown>(user);
  const holds = async (value: unknown) =>
    (await users.txn().when({ key: "k", value }).commit()).succeeded;
  await kv.put("k", '{"email":"Ada","more":1}');
  const read = (await users.get("k"))?.value;
  for (const value of [read, structuredClone(read)]) assert.ok(await holds(value));
  await kv.put("k", '{"email":"Ada","more":2}');
  assert.not.ok(await holds(read));
  await users.txn().do({ op: "put", key: "k", value: ada }).commit();
  for (const value of [ada, structuredClone(read)]) assert.ok(await holds(value));
  assert.not.ok(await holds({ email: "Bob" }));
  await kv.put("k", "7");
  assert.ok(await holds(7));
});

// ------------------------------------------------------------------ rules 4 and 5

story("an update keeps unchanged and hidden fields, and `drop` repairs them", async (kv) => {
  const schema = user.extend({ role: z.enum(["user"]).catch("user") });
  const stored = '{"email":"Ada","role":"new","__proto__":{"a":1},"constructor":2}';
  for (const codec of [json(schema), json(schema, { unknownFields: "keep" })])
    assert.is(
      await updater(kv, codec)(stored, (old) => old),
      stored.replace('"Ada",', '"ada","n":0,'),
    );
  assert.is(
    await updater(kv, json(schema, drop))(stored, counted),
    '{"email":"ada","n":1,"role":"user"}',
  );
});

story("a program neither sees nor prints a hidden field", async (kv) => {
  await kv.put("k", { email: "ada", n: 0, hash: "secret" });
  const { value } = must(await kv.typed(user).get("k"), "the key");
  assert.equal(Object.keys(value), ["email", "n"]);
  assert.not.match(JSON.stringify(value) + inspect(value, { depth: null }), "secret");
});

story("a field stays that a check deletes from its input", async (kv) => {
  const store = kv.typed(
    json((input) => (Reflect.deleteProperty(input as object, "x"), input as { n: number })),
  );
  await kv.put("k", { n: 0, x: 1 });
  await store.put("k", counted(must(await store.get("k"), "the key").value));
  assert.is(await storedIn(kv), '{"n":1,"x":1}');
});

story("a listed value is a condition, whatever its stored spelling", async (kv) => {
  await kv.put("k", '{ "email": "a", "n": 1.0 }');
  for (const store of [kv.typed<unknown>(user), kv.typed(json())]) {
    const [entry] = await store.list().toArray();
    assert.ok((await store.txn().when({ key: "k", value: entry?.value }).commit()).succeeded);
  }
});

story("hidden fields follow their objects", async (kv) => {
  const item = z.object({ n });
  const update = updater(kv, z.object({ a: item.optional(), list: z.array(item) }));
  const stored = '{"a":{"n":0,"x":0},"list":[{"n":1,"x":1},{"n":2,"x":2}]}';
  assert.is(
    await update(stored, ({ a, list }) => ({
      a: list[1],
      list: [counted(must(list[0], "an element")), must(a, "a field"), { n: 9 }],
    })),
    '{"a":{"n":2,"x":2},"list":[{"n":2,"x":1},{"n":0,"x":0},{"n":9}]}',
  );
  assert.is(await update(stored, () => ({ list: [] })), '{"list":[]}');
  assert.is(await update(stored, (old) => structuredClone(old)), stored);
  await assertRejected(
    update(stored, (old) => ({ ...old, a: { n: 5 } })),
    /`a` is a new object.*`a.x`.*spread.*"drop"/,
  );
});

story(
  "a change over a substitute is rejected, and other changes keep the stored part",
  async (kv) => {
    const role = z.enum(["a", "b"]);
    const update = updater(
      kv,
      z.object({ n, one: z.array(role.catch("a")), all: z.array(role).catch([]) }),
    );
    const stored = '{"n":0,"one":["c"],"all":["a","c"]}';
    assert.is(await update(stored, counted), stored.replace(":0", ":1"));
    for (const name of ["one", "all"] as const) {
      await assertRejected(
        update(stored, (old) => ({ ...old, [name]: [...old[name], "b"] })),
        new RegExp(`\`${name}\`.*"drop"`),
      );
    }
  },
);

story("a fallback that differs in each read replaces no stored value", async (kv) => {
  let next = 0;
  const update = updater(kv, z.object({ n, id: n.catch(() => ++next) }));
  await assertRejected(update('{"n":0,"id":"new"}', counted), /`id`.*"drop"/);
});

story("a hidden field must not appear in another member of a union", async (kv) => {
  const update = updater(kv, z.union([z.object({ a: n }), z.object({ b: n, c: n.optional() })]));
  assert.is(await update('{"a":1,"d":3}', () => ({ b: 2 })), '{"b":2,"d":3}');
  await assertRejected(
    update('{"a":1,"c":3}', () => ({ b: 2 })),
    /`c`.*"drop"/,
  );
});

story("a value with hidden fields is not put under another key", async (kv) => {
  const users = kv.typed(user);
  await kv.put("k", { email: "ada", n: 0, hash: "secret" });
  const { value } = must(await users.get("k"), "the key");
  await assertRejected(users.put("other", value), /another key.*`hash`.*structuredClone/);
  await users.put("other", structuredClone(value));
  await kv.typed(user.clone()).put("third", value);
  for (const key of ["other", "third"]) assert.is(await storedIn(kv, key), normalized);
});

story("a conditional put of a rebuilt value keeps hidden fields", async (kv) => {
  const { revision } = await kv.put("k", { email: "ada", n: 0, hash: "secret" });
  const write = () =>
    kv.typed(user).put("k", { email: "bob", n: 1 }, { ifMatch: revision, idempotencyKey: "once" });
  assert.equal(await write(), await write());
  assert.is(await storedIn(kv), '{"email":"bob","n":1,"hash":"secret"}');
  const stale = kv.typed(user).put("k", { email: "eve", n: 2 }, { ifMatch: revision });
  assert.is((await kvErrorOf(stale)).code, "condition_failed");
});

story("a codec of the program with a JSON content type keeps hidden fields", async (kv) => {
  const own: Codec<{ n: number }> = {
    contentType: "application/json",
    encode: (value) => text.encode(JSON.stringify({ version: 2, n: value.n })),
    decode: (bytes) => ({ n: (JSON.parse(text.decode(bytes)) as { n: number }).n }),
  };
  const stored = '{"version":1,"n":0,"more":1}';
  assert.is(await updater(kv, own)(stored, counted), '{"version":2,"n":1,"more":1}');
  assert.is(await updater(kv, { ...own, ...drop })(stored, counted), '{"version":2,"n":1}');
});

story("a codec with a JSON content type may store other bytes", async (kv) => {
  const packed: Codec<{ n: number }> = {
    contentType: "application/json",
    encode: (value) => gzipSync(JSON.stringify(value)),
    decode: (bytes) => JSON.parse(gunzipSync(bytes).toString()) as { n: number },
  };
  const store = kv.typed(packed);
  const { revision } = await store.put("k", { n: 0 });
  await store.put("k", { n: 1 }, { ifMatch: revision });
  assert.equal((await store.update("k", (old) => old && counted(old)))?.value, { n: 2 });
});

story("an update that changes its argument must return it", async (kv) => {
  for (const codec of [json<{ n: number }>(), json(z.object({ n }))]) {
    const update = updater(kv, codec);
    await assertRejected(
      update('{"n":0}', (old) => void old.n++),
      /returned nothing/,
    );
    assert.is(await update('{"n":0}', () => undefined), '{"n":0}');
    assert.is(await update('{"n":0}', (old) => Object.assign(old, { n: 1 })), '{"n":1}');
  }
});

story("a new object that equals a substitute is rejected", async (kv) => {
  const role = z.enum(["user"]).catch("user");
  await assertRejected(
    updater(kv, z.object({ role }))('{"role":"owner"}', () => ({ role: "user" as const })),
    /`role`/,
  );
  await assertRejected(
    updater(kv, role)('"owner"', () => "user" as const),
    /the value/,
  );
});

story("only an object that must be recognized has a symbol", async (kv) => {
  const texts = z.record(z.string(), z.string());
  const schema = z.object({
    headers: texts,
    rows: z.array(texts),
    users: z.record(z.string(), user),
  });
  const known = { headers: { a: "1" }, rows: [{ b: "2" }], users: { ada: { email: "a", n: 0 } } };
  await kv.put("k", { ...known, plan: "pro" });
  const store = kv.typed(schema);
  const { value } = must(await store.get("k"), "the key");
  assert.equal(schema.parse(value), known);
  assert.is(new Headers(value.headers).get("a"), "1");
  await kv.put("k", { ...known, users: { ada: { ...known.users.ada, plan: "pro" } } });
  const read = must(await store.get("k"), "the key").value;
  assert.equal([read, read.headers, read.users].flatMap(Object.getOwnPropertySymbols), []);
  await assertRejected(
    store.put("k", { ...read, users: { ada: { email: "b", n: 0 } } }),
    /`users.ada.plan`/,
  );
});

story("another schema of the same key, and the untyped client, keep hidden fields", async (kv) => {
  const newer = kv.typed(user.extend({ plan: z.string().optional() }));
  for (const write of [
    (value: z.infer<typeof user>) => kv.put("k", value),
    (value: z.infer<typeof user>) => newer.put("k", value),
    (value: z.infer<typeof user>, ifMatch: number) => newer.put("k", value, { ifMatch }),
  ]) {
    await kv.put("k", { email: "a", n: 0, plan: "pro" });
    const { value, revision } = must(await kv.typed(user).get("k"), "the key");
    await write(counted(value), revision);
    assert.is(await storedIn(kv), '{"email":"a","n":1,"plan":"pro"}');
  }
});

story("each condition that allows the key to exist keeps hidden fields", async (kv) => {
  const [users, value] = [kv.typed(user), { email: "b", n: 1 }];
  const putIf = (condition: object) =>
    users
      .txn()
      .when({ key: "k", ...condition } as never)
      .do({ op: "put", key: "k", value })
      .commit();
  for (const write of [
    () => users.put("k", value, { ifMatch: "*" }),
    () => users.put("k", value, { ifNoneMatch: 1_000 }),
    () => putIf({ exists: true }),
    () => putIf({ revision: 0, not: true }),
  ]) {
    await kv.put("k", { email: "a", n: 0, plan: "pro" });
    await write();
    assert.is(await storedIn(kv), '{"email":"b","n":1,"plan":"pro"}');
  }
});

story("an update stores text as the program sees it, and keeps a date's spelling", async (kv) => {
  const update = updater(kv, user.extend({ at: z.coerce.date() }));
  const at = '"at":"2030-01-01T00:00:00.123456+02:00"';
  assert.is(await update(`{"email":"Ada","n":0,${at}}`, counted), `{"email":"ada","n":1,${at}}`);
});

story("a moved number keeps its digits", async (kv) => {
  const update = updater(kv, json<{ rate: number }[]>());
  const long = '{"rate":0.12345678901234567891}';
  assert.is(await update(`[${long}]`, (old) => [{ rate: 1 }, ...old]), `[{"rate":1},${long}]`);
});

story("a schema may fill a null only as it fills an absent field", async (kv) => {
  for (const at of [z.coerce.date(), z.coerce.string(), z.coerce.number()])
    await assertRejected(put(kv, z.object({ at }), { at: null }), /`at`/);
  await assertRejected(put(kv, z.object({ at: z.coerce.date() }), { at: "2030-02-30" }), /`at`/);
  const filling = z.object({ a: n.nullish().transform((x) => x ?? 7), b: z.null() });
  assert.is(await put(kv, filling, { a: null, b: null }), '{"a":7,"b":null}');
});

story("`z.codec` works beside a transform and a missing default", async (kv) => {
  const seconds = z.codec(n, z.date(), {
    decode: (s) => new Date(s * 1000),
    encode: (at) => +at / 1000,
  });
  const name = z.string().transform((each) => each.trim());
  const visit = z.object({ at: seconds, n: n.default(0) });
  const schema = z.object({ n, name, visits: z.array(visit.extend({ name })).optional() });
  assert.is(await put(kv, visit, { at: new Date(5000) }), '{"at":5,"n":0}');
  const stored = '{"n":0,"name":"a","visits":[{"at":5,"n":0,"name":"b"}]}';
  assert.is(
    await put(kv, schema, { n: 0, name: " a", visits: [{ at: new Date(5000), name: "b" }] }),
    stored,
  );
  assert.is(await updater(kv, schema)(stored, counted), stored.replace(":0", ":1"));
});

story("an unset variable widens neither a store, a deletion nor a condition", async (kv) => {
  const [users, unset] = [kv.typed(user, "user/"), undefined as never];
  await users.put("a", { email: "a", n: 0 });
  assert.throws(() => kv.typed(user, unset), /`prefix`/);
  assert.throws(() => Reflect.apply(kv.typed.bind(kv), kv, [user, "", drop]), /json\(schema/);
  await assertRejected(users.deleteRange(unset), /takes an object/);
  await assertRejected(users.deleteRange({ key: unset } as object), /`key`/);
  assert.throws(() => users.txn().when({ key: "a", exists: true, revision: unset }), /`revision`/);
  assert.throws(() => kv.txn().do({ op: "delete", key: "a", ifMatch: unset } as never), /`when`/);
  assert.is((await users.deleteRange()).deleted, 1);
});

// ------------------------------------------------------------------ codecs

story("a copy of a codec follows the rules, unless it has a function of its own", async (kv) => {
  const codec: Codec<unknown> = json(user);
  assert.is(await put(kv, { ...codec, contentType: "text/json" }, ada), normalized);
  assert.is(await put(kv, { ...codec, encode: () => text.encode("own") }, ada), "own");
});

story("a codec of another copy of the library follows the rules", async (kv) => {
  const path = "../../client/values/json.ts?copy";
  const copy = (await import(path)) as { readonly json: typeof json };
  assert.is.not(copy.json, json);
  const update = updater(kv, copy.json(user));
  assert.is(await update('{"email":"a","n":0,"x":1}', counted), '{"email":"a","n":1,"x":1}');
});

test("`json` rejects an unknown option", () => {
  assert.throws(
    () => json(user, { unknownField: "drop" } as object),
    /`unknownField`.*unknownFields/,
  );
  assert.throws(() => json(user, "drop" as never), /object/);
  json(user, { other: undefined } as object);
});

test.run();
