/** A store with a schema stores only inputs of the schema, and a check that throws rejects its value. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import * as mini from "zod/mini";
import * as z3 from "zod/v3";
import { json, Refusal, type Codec, type StandardSchema } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { kvErrorOf } from "./errors.ts";
import { withStore } from "./store.ts";

const cents = z.number().transform((n) => n / 100);
const price = z.object({ cents, seen: z.number() });
const tags = z.string().transform((text) => text.split(","));
const renamed = z
  .object({ first_name: z.string(), seen: z.number() })
  .transform(({ first_name, seen }) => ({ name: first_name, seen }));

const anyJson = (schema: StandardSchema): Codec<unknown> => json(schema);

/** The warnings of the last `withWarnings`. */
let warnings: string[] = [];

function withWarnings(run: Parameters<typeof withStore>[0]): Promise<void> {
  warnings = [];
  return withStore(run, { warn: (text) => warnings.push(text) });
}

/** Stores `stored`, updates it, and resolves to the stored text. */
async function updated<T>(codec: Codec<T>, stored: string, change: (old: T) => T): Promise<string> {
  let text = "";
  await withWarnings(async (kv) => {
    await kv.put("k", stored);
    await kv.typed(codec).update("k", (old) => change(old as T));
    text = (await kv.get("k"))?.text() ?? "";
  });
  return text;
}

const seenAgain = <T extends { seen: number }>(old: T): T => ({ ...old, seen: old.seen + 1 });

test("an update stores the input of the fields that it does not change", async () => {
  const ofValibot = v.object({
    cents: v.pipe(
      v.number(),
      v.transform((n) => n / 100),
    ),
    seen: v.number(),
  });
  for (const codec of [json(price), json(ofValibot), json((value) => price.parse(value))]) {
    assert.is(
      await updated(codec, '{"cents":1999,"seen":0}', seenAgain),
      '{"cents":1999,"seen":1}',
    );
  }
  const inPlace = await updated(json(price), '{"cents":1999,"seen":0}', (old) => (old.seen++, old));
  assert.is(inPlace, '{"cents":1999,"seen":1}');
  const many = z.object({
    tags,
    big: z.string().transform(BigInt),
    set: z.array(z.number()).transform((all) => new Set(all)),
    at: z.number().transform((seconds) => new Date(seconds * 1000)),
    seen: z.number(),
  });
  const stored = '{"tags":"a,b","big":"7","set":[1],"at":60,"seen":0}';
  assert.is(await updated(json(many), stored, seenAgain), stored.replace(":0}", ":1}"));
  const person = await updated(json(renamed), '{"first_name":"Ada","seen":0}', seenAgain);
  assert.is(person, '{"seen":1,"first_name":"Ada"}');
});

test("an update keeps the fields that the schema does not name, and deletes those that it leaves out", async () => {
  const codec = json(z.object({ n: z.number(), in: z.object({ a: z.number().optional() }) }));
  const stored = '{"n":1,"in":{"a":1,"b":2},"id":12345678901234567890,"__proto__":{"x":1}}';
  assert.is(
    await updated(codec, stored, () => ({ n: 2, in: {} })),
    '{"n":2,"in":{"b":2},"id":12345678901234567890,"__proto__":{"x":1}}',
  );
});

test("unnamed fields stay with their element of an array", async () => {
  const item = z.object({ id: z.string().optional(), n: z.number() });
  const codec = json(z.array(item));
  const plain = '[{"n":1,"x":"a"},{"n":2,"x":"b"}]';
  const doubled = <T extends { n: number }>(all: T[]) =>
    all.map((each) => ({ ...each, n: each.n * 10 }));
  assert.is(await updated(codec, plain, doubled), '[{"n":10,"x":"a"},{"n":20,"x":"b"}]');
  const shifted = await updated(codec, plain, (all) => [...all.slice(1), { n: 3 }]);
  assert.is(shifted, '[{"n":2,"x":"b"},{"n":3}]');
  const named = '[{"id":"a","n":1,"x":"a"},{"id":"b","n":2,"x":"b"}]';
  const moved = await updated(codec, named, (all) => [...doubled(all.slice(1)), { id: "c", n: 0 }]);
  assert.is(moved, '[{"id":"b","n":20,"x":"b"},{"id":"c","n":0}]');
  const sorted = json(z.array(item).transform((all) => all.toSorted((a, b) => b.n - a.n)));
  assert.is(await updated(sorted, plain, doubled), '[{"n":20},{"n":10}]');
});

test("an update stores defaults, normalized values, and the new form of an old value", async () => {
  const user = z.object({ name: z.string().trim(), role: z.string().default("user") });
  const trimmed = await updated(json(user), '{"name":"a","x":1}', (old) => ({
    ...old,
    name: " b",
  }));
  assert.is(trimmed, '{"name":" b","role":"user","x":1}');
  const either = json(z.union([renamed, z.object({ name: z.string(), seen: z.number() })]));
  const stored = '{"first_name":"Ada","seen":0}';
  assert.is(
    await updated(either, stored, (old) => ({ ...old, name: "Bo" })),
    '{"name":"Bo","seen":0}',
  );
});

test("an update is rejected if a read would not return its change", async () => {
  const cheaper = updated(json(price), '{"cents":1999,"seen":0}', (old) => ({ ...old, cents: 5 }));
  assert.match((await kvErrorOf(cheaper)).message, "`cents` is 5, but a read would return 0.05");
  const stored = '{"first_name":"Ada","seen":0}';
  const other = updated(json(renamed), stored, (old) => ({ ...old, name: "Bo" }));
  assert.match((await kvErrorOf(other)).message, '`name` is "Bo", but a read would return "Ada"');
});

test("if a read would not return a value, an update rejects it, and a put warns unless no read could decode it", () =>
  withWarnings(async (kv) => {
    const map = z.record(z.string(), z.number()).transform((all) => new Map(Object.entries(all)));
    const cases: readonly (readonly [StandardSchema, unknown, string])[] = [
      [price, { cents: 19.99, seen: 0 }, "`cents` is 19.99, but a read would return 0.199"],
      [z.array(cents), [100], "`0` is 100, but a read would return 1"],
      [z.number().transform((ms) => Math.round(ms / 1000)), 30, "a read would return 0"],
      [z.string().transform((text) => `${text}!`), "a", 'a read would return "a!"'],
      [tags, ["a"], "the schema rejects its JSON"],
      [renamed, { name: "Ada", seen: 0 }, "first_name: "],
      [z.number().min(0), -1, "the schema rejects its JSON"],
      [z.object({ at: z.date() }), { at: new Date(0) }, "at: "],
      [map, new Map([["a", 1]]), "a Map of size 1"],
    ];
    for (const [schema, value, reason] of cases) {
      const store = kv.typed(anyJson(schema));
      const inTxn = async () => store.txn().do({ op: "put", key: "k", value }).commit();
      const puts = [() => store.put("k", value), inTxn];
      const isDecodable = /a read would|a Map/.test(reason);
      for (const put of isDecodable ? puts : []) {
        await put();
        assert.is((await kv.getAndDelete("k"))?.text(), JSON.stringify(value));
      }
      for (const write of [() => store.update("k", () => value), ...(isDecodable ? [] : puts)]) {
        const { code, field, outcome, message } = await kvErrorOf(write());
        assert.equal([code, field, outcome], ["bad_request", "value", "not_applied"]);
        assert.ok(message.includes(reason), message);
      }
    }
    assert.is(await kv.get("k"), undefined);
    assert.match(String(warnings[0]), "a read will not return `cents` as it was written");
    const condition = kv.typed(json(cents)).txn().when({ key: "k", value: 5 });
    assert.is((await condition.commit()).succeeded, false);
  }));

test("a put stores inputs, and values that the schema only normalizes", () =>
  withStore(async (kv) => {
    const cases: readonly (readonly [StandardSchema, unknown])[] = [
      [
        z.object({ a: z.number().default(1), id: z.string().default(() => crypto.randomUUID()) }),
        {},
      ],
      [z.object({ mail: z.string().trim().toLowerCase() }), { mail: " Ada@X ", more: 1 }],
      [z.object({ at: z.coerce.date() }), { at: new Date(5) }],
      [z.object({ at: z.iso.datetime().transform((text) => new Date(text)) }), { at: new Date(5) }],
      [z.string().transform((text) => new URL(text)), new URL("http://a.example/")],
      [z.object({ tags, name: z.string().trim() }), { tags: "a,b", name: " a" }],
      [z.coerce.bigint(), "7"],
      [z.number().transform(Math.round), 0.4],
      [z.number().transform((n) => Math.min(n, 100)), 150],
      [z.array(z.number()).transform((all) => all.toSorted((a, b) => a - b)), [1, 0]],
      [z.object({ a: z.number() }).transform(({ a }) => ({ a, twice: a * 2 })), { a: 2, twice: 2 }],
    ];
    for (const [schema, value] of cases) {
      await kv.typed(anyJson(schema)).put("k", value);
      assert.is((await kv.get("k"))?.text(), JSON.stringify(value));
    }
  }));

test("a check that throws rejects its argument or its value, with the reason", () =>
  withStore(async (kv) => {
    const isPositive = (text: string): boolean => BigInt(text) > 0n;
    const schemas: readonly StandardSchema<string>[] = [
      z.string().regex(/^\d+$/).refine(isPositive),
      z3.string().refine(isPositive),
      mini.string().check(mini.refine(isPositive)),
      v.pipe(v.string(), v.check(isPositive)),
    ];
    const stubWith = (schema: StandardSchema<string>) => {
      const methods = { set: (_: unknown, text: string) => text };
      return kv.object(object("box", {}, methods, { args: { set: [schema] } }), "1");
    };
    await kv.put("k", '"abc"');
    for (const schema of schemas) {
      const { code, field, outcome, message } = await kvErrorOf(stubWith(schema).set("abc"));
      assert.equal([code, field, outcome], ["bad_request", "args[0]", "not_applied"]);
      assert.match(message, /^argument 1 of box.set: a check of its schema has thrown: .*BigInt/);
      assert.match((await kvErrorOf(kv.typed(json(schema)).get("k"))).message, /decoded: .*BigInt/);
    }
    const refuse = (): boolean => {
      throw new Refusal("no");
    };
    const refused = stubWith(v.pipe(v.string(), v.check(refuse))).set("a");
    assert.instance(await refused.catch((error: unknown) => error), Refusal);
  }));

const member = { name: z.string(), mail: z.string() };
const teams = [
  z.object({ users: z.array(z.object(member)) }),
  v.object({ users: v.array(v.object({ name: v.string(), mail: v.string() })) }),
];

test("an element with other text and no equal field inherits nothing from its position", async () => {
  const stored = '{"users":[{"name":"a","mail":"a@x","admin":true}]}';
  for (const codec of teams.map(anyJson)) {
    const replaced = { users: [{ name: "b", mail: "b@x" }] };
    assert.is(await updated(codec, stored, () => replaced), JSON.stringify(replaced));
    assert.match(warnings.join(), "drops the stored fields `admin`");
    const edited = await updated(codec, stored, () => ({ users: [{ name: "a", mail: "b@x" }] }));
    assert.is(edited, stored.replace("a@x", "b@x"));
  }
  const nested = json(z.array(z.object({ price })));
  assert.is(
    await updated(nested, '[{"price":{"cents":5,"seen":0,"x":1},"y":1}]', (all) =>
      all.map((each) => ({ price: seenAgain(each.price) })),
    ),
    '[{"price":{"cents":5,"seen":1,"x":1},"y":1}]',
  );
  const grid = json(z.array(z.array(price)));
  assert.is(
    await updated(grid, '[[{"cents":5,"seen":0,"x":1}]]', (rows) =>
      rows.map((row) => row.map(seenAgain)),
    ),
    '[[{"cents":5,"seen":1,"x":1}]]',
  );
});

test("without an equal field, an element keeps unknown fields if only amounts differ, or with `keep`", async () => {
  const withoutAdmin = (all: unknown): object[] =>
    (all as { admin?: boolean }[]).map(({ admin: _admin, ...named }) => named);
  const cases: readonly (readonly [before: object, after: object, isCopy: boolean])[] = [
    [{ qty: 1 }, { qty: 2 }, true],
    [{ paid: false, sum: null }, { paid: true, sum: 5 }, true],
    [{ size: { unit: "m", sides: [1, 2] } }, { size: { unit: "m", sides: [1, 3] } }, true],
    [{ name: "a" }, { name: "b" }, false],
    [{ name: null }, { name: "b" }, false],
    [{ user: { name: "a" }, age: 1 }, { user: { name: "b" }, age: 2 }, false],
    [{ user: { id: 1 } }, { user: { id: 2 } }, false],
    [{ userId: 1 }, { userId: 2 }, false],
    [{ user_id: 1 }, { user_id: 2 }, false],
    [{ qty: 1 }, { weight: 2 }, false],
  ];
  await withWarnings(async (kv) => {
    for (const [before, after, isCopy] of cases) {
      for (const unknownFields of [undefined, "keep", "drop"] as const) {
        await kv.put("k", JSON.stringify([{ ...before, admin: true }]));
        await kv.typed(json(withoutAdmin, { unknownFields })).update("k", () => [after]);
        const keeps = unknownFields === undefined ? isCopy : unknownFields === "keep";
        assert.is(
          (await kv.get("k"))?.text(),
          JSON.stringify([keeps ? { ...after, admin: true } : after]),
        );
      }
    }
  });
});

const withStock = ({ n }: { n: number }) => ({
  n,
  inStock: n > 0,
  label: n > 0 ? "some" : null,
  tags: n > 0 ? ["a"] : [],
  twice: 2 * n,
});
type Stock = ReturnType<typeof withStock>;
const sold = (old: Stock): Stock => ({ ...old, n: old.n - 1 });

test("a derived field blocks no write", async () => {
  const ofZod = z.object({ n: z.number() }).transform(withStock);
  const ofValibot = v.pipe(v.object({ n: v.number() }), v.transform(withStock));
  for (const codec of [json(ofZod), json(ofValibot), json(ofZod, { unknownFields: "drop" })]) {
    await withWarnings(async (kv) => {
      const store = kv.typed(codec);
      for (const n of [1, 2]) {
        await kv.put("k", JSON.stringify({ n }));
        for (let left = n; left > 0; left--) await store.update("k", (old) => old && sold(old));
        assert.equal((await store.get("k"))?.value, withStock({ n: 0 }));
      }
      assert.equal(warnings, []);
      const stale = sold(withStock({ n: 1 }));
      await store.put("k", stale);
      for (const key of ["k", "new"])
        assert.is((await store.update(key, () => stale))?.value.inStock, false);
      assert.match(warnings.join(), "`inStock`");
    });
  }
  const strict = z.array(z.strictObject({ n: z.number() }).transform(withStock));
  assert.is(await updated(json(strict), '[{"n":1}]', (all) => all.map(sold)), '[{"n":0}]');
});

test("a hidden field blocks no write, and no warning shows its value", async () => {
  const account = z.object({ name: z.string(), password: z.string() });
  for (const password of [undefined, null, "***"]) {
    const codec = json<object>((value) => ({ ...account.parse(value), password }));
    await withWarnings(async (kv) => {
      const store = kv.typed(codec);
      await store.put("k", { name: "a", password: "secret 1" });
      await store.update("new", () => ({ name: "a", password: "secret 1" }));
      await store.update("k", (old) => ({ ...old, password: "secret 2" }));
      await store.update("k", (old) => ({ ...old, name: "b" }));
      assert.is((await kv.get("k"))?.text(), '{"name":"b","password":"secret 2"}');
      assert.not.match(warnings.join(), "secret");
    });
  }
});

test("an update that would transform twice is rejected, also if the field has a default", async () => {
  const seconds = z
    .number()
    .default(0)
    .transform((ms) => Math.round(ms / 1000));
  const url = z
    .string()
    .default("")
    .transform((path) => `https://a.example/${path}`);
  const codec = json(z.object({ seconds, url }));
  for (const change of [{ seconds: 30 }, { url: "https://a.example/b" }]) {
    const { message } = await kvErrorOf(updated(codec, "{}", (old) => ({ ...old, ...change })));
    assert.match(message, "but a read would return");
  }
});

test("`unknownFields` keeps or drops, and without it one warning names the kept fields", async () => {
  const schemas: StandardSchema<{ name: string }>[] = [
    z.object({ name: z.string().trim() }),
    v.object({ name: v.pipe(v.string(), v.trim()) }),
  ];
  const stored = '{"name":" a","card":"4111"}';
  const erase = () => ({ name: "deleted" });
  for (const schema of schemas) {
    const dropping = json(schema, { unknownFields: "drop" });
    assert.equal([await updated(dropping, stored, erase), warnings], ['{"name":"deleted"}', []]);
    assert.is(await updated(dropping, stored, (old) => old), '{"name":"a"}');
    const kept = await updated(json(schema, { unknownFields: "keep" }), stored, erase);
    assert.equal([kept, warnings], ['{"name":"deleted","card":"4111"}', []]);
    await withWarnings(async (kv) => {
      await kv.put("k", stored);
      for (let times = 0; times < 2; times++) await kv.typed(json(schema)).update("k", erase);
      assert.equal([(await kv.get("k"))?.text(), warnings.length], [kept, 1]);
      assert.match(warnings.join(), /keeps the stored fields `card`.*unknownFields/);
    });
  }
  assert.throws(() => json(price, { unknownFields: "strip" as never }), /"keep" or "drop"/);
});

test("a field from which the schema computes its output is not unknown", async () => {
  const stored = '{"first_name":"Ada","seen":0,"card":"4111"}';
  const dropped = await updated(json(renamed, { unknownFields: "drop" }), stored, seenAgain);
  assert.is(dropped, '{"seen":1,"first_name":"Ada"}');
  await updated(json(renamed), stored, seenAgain);
  assert.match(warnings.join(), "fields `card`, which");
});

test("an element that is changed in place keeps its unknown fields", async () => {
  const items = z.array(z.object({ qty: z.number() }));
  const raised = (all: { qty: number }[]) => {
    for (const item of all.slice(0, 1)) item.qty++;
    return all;
  };
  const stored = '[{"qty":1,"sku":"A"},{"qty":1,"sku":"B"}]';
  const expected = stored.replace("1", "2");
  for (const codec of [json(items), json(items, { unknownFields: "keep" })]) {
    assert.is(await updated(codec, stored, raised), expected);
    const moved = await updated(codec, stored, (all) => [{ qty: 1 }, ...raised(all).toReversed()]);
    assert.is(moved, '[{"qty":1},{"qty":1,"sku":"B"},{"qty":2,"sku":"A"}]');
  }
  const carts = json(z.array(z.object({ items })));
  assert.is(
    await updated(carts, `[{"items":${stored}}]`, (all) =>
      all.map((cart) => ({ items: raised(cart.items) })),
    ),
    `[{"items":${expected}}]`,
  );
});

test.run();
