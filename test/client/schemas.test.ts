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

/** Stores `stored`, updates it, and resolves to the stored text. */
async function updated<T>(codec: Codec<T>, stored: string, change: (old: T) => T): Promise<string> {
  let text = "";
  await withStore(async (kv) => {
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

test("every write rejects a value that a read would not return", () =>
  withStore(async (kv) => {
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
      for (const write of [
        () => store.put("k", value),
        () => store.update("k", () => value),
        inTxn,
      ]) {
        const { code, field, outcome, message } = await kvErrorOf(write());
        assert.equal([code, field, outcome], ["bad_request", "value", "not_applied"]);
        assert.ok(message.includes(reason), message);
      }
    }
    assert.is(await kv.get("k"), undefined);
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

test.run();
