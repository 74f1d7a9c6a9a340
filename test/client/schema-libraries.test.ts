/** Common schemas of forms, and the codecs of ArkType and Zod Mini. `arktype/codecs` changes all schemas of ArkType in a process. */

import { type } from "arktype";
import { codec } from "arktype/codecs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import * as mini from "zod/mini";
import { json, type StandardSchema } from "../../client/client.ts";
import { bytesOf, textOf } from "../../client/values/bytes.ts";

const stored = (schema: StandardSchema, value: unknown): unknown =>
  JSON.parse(textOf(json(schema).encode(value)));

const storedField = (a: z.ZodType, given: unknown) => stored(z.object({ a }), { a: given });

const absentIfEmpty = (part: unknown) => (part === "" ? undefined : part);

test("a schema may treat the empty text of a form as absent", () => {
  const nullable = z.string().trim().nullable();
  assert.equal(storedField(z.preprocess(absentIfEmpty, z.email().optional()), ""), {});
  assert.equal(storedField(z.preprocess(absentIfEmpty, z.number().default(7)), ""), { a: 7 });
  for (const blank of ["", " "])
    assert.equal(
      storedField(
        nullable.transform((text) => text || null),
        blank,
      ),
      { a: null },
    );
  const note = v.optional(
    v.pipe(
      v.string(),
      v.transform((text) => text || undefined),
    ),
  );
  assert.equal(stored(v.object({ list: v.array(v.object({ note })) }), { list: [{ note: "" }] }), {
    list: [{}],
  });
  assert.equal(storedField(z.string().trim(), " "), { a: "" });
});

test("a schema may neither strip an empty text nor make a value of it", () => {
  assert.throws(() => stored(z.object({}), { a: "" }), /change or drop `a`/);
  assert.throws(() => storedField(z.coerce.number(), ""), /change or drop `a`/);
});

test("a schema may respell a checkbox and a URL", () => {
  assert.equal(storedField(z.stringbool(), "on"), { a: "true" });
  assert.equal(storedField(z.stringbool(), "No"), { a: "false" });
  assert.equal(storedField(z.coerce.boolean(), "on"), { a: true });
  assert.throws(() => storedField(z.coerce.boolean(), "off"), /change or drop `a`/);
  const url = z.url({ normalize: true });
  assert.equal(storedField(url, "https://Example.org:443"), { a: "https://example.org/" });
  const origin = z.url().overwrite((text) => new URL(text).origin);
  assert.throws(() => storedField(origin, "https://example.org/a"), /change or drop `a`/);
});

test("a rejection mentions hidden fields only if the value has some", () => {
  const rounded = json(z.object({ n: z.number().overwrite(Math.round) }));
  assert.throws(
    () => rounded.encode({ n: 1.5 }),
    /write schema.parse\(value\) if you intend that$/,
  );
  const old = rounded.decode(bytesOf('{"n":1,"hidden":1}'));
  assert.throws(() => rounded.encode({ ...old, n: 1.5 }), /schema.parse.*hidden fields/);
  assert.throws(() => storedField(z.bigint(), 7n), /z.coerce.bigint/);
});

test("ArkType with its codecs adds defaults, normalizes, and gives true reasons", () => {
  const plain = type({ b: "string.trim", c: "number = 3" });
  assert.equal(stored(plain, { b: " x" }), { b: "x", c: 3 });
  assert.throws(() => stored(plain, { b: 1 }), /b: must be a string;/);
  const cents = codec("number", "number", { decode: (n) => n / 100, encode: (n) => n * 100 });
  const line = type({ price: cents, name: "string.lower" });
  const order = type({ lines: line.array(), "gift?": line.or("null"), c: "number = 3" });
  const [given, kept] = [
    { price: 5, name: "Tea" },
    { price: 500, name: "tea" },
  ];
  assert.equal(stored(order, { lines: [given], gift: given }), { lines: [kept], gift: kept, c: 3 });
});

test("a codec of Zod Mini gives the stored form", () => {
  const cents = mini.codec(mini.number(), mini.number(), {
    decode: (n) => n / 100,
    encode: (n) => n * 100,
  });
  assert.equal(stored(mini.object({ price: cents }), { price: 5 }), { price: 500 });
  const order = mini.object({
    prices: mini.optional(mini.array(cents)),
    count: mini._default(mini.number(), 1),
    name: mini.pipe(
      mini.string(),
      mini.transform((name) => name.trim()),
    ),
  });
  assert.equal(stored(order, { prices: [5], name: " a" }), { prices: [500], count: 1, name: "a" });
});

test.run();
