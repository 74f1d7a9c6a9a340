/** The client's part of a query: no variable and no request body widens it, and it finds what a read shows. */

import { type } from "arktype";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import * as mini from "zod/mini";
import { z as z3 } from "zod/v3";
import { connect, json, op, skip, text, type Codec, type Where } from "../../client/client.ts";
import { base64Of, bytesOf, textOf } from "../../client/values/bytes.ts";
import { matcherOf, orderOf, parseQuery, UnknownDefault } from "../../client/wire/query.ts";
import type { JsonObject, WireQuery } from "../../client/wire/query.ts";
import { Random } from "../raft/random.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem } from "./fake-server.ts";

/** A store whose node evaluates each query on these stored values. */
function storeOf(typing: unknown, stored: Record<string, JsonObject>, extra: object = {}) {
  const [asked, warnings] = [[] as WireQuery[], [] as string[]];
  const fetch = async (_: unknown, init?: RequestInit): Promise<Response> => {
    const query = parseQuery(await new Response(init?.body).json());
    asked.push(query);
    const [matches, { placeOf, compare }] = [matcherOf(query), orderOf(query)];
    try {
      const rows = Object.entries(stored)
        .filter(([key, value]) => matches(value, key))
        .map(([key, value]) => ({ key, value, place: placeOf(value, key) }))
        .sort((one, other) => compare(one.place, other.place))
        .map(({ key, value }) => {
          const valueBase64 = base64Of(bytesOf(JSON.stringify(value)));
          return { key: `s/${key}`, valueBase64, revision: 1, cursor: key };
        });
      return Response.json({ rows, more: false, scanned: 0, index: null, revision: 1, ...extra });
    } catch (error) {
      if (!(error instanceof UnknownDefault)) throw error;
      return problem(409, "conflict");
    }
  };
  const kv = connect("127.0.0.1:1", {
    fetch,
    discover: false,
    warn: (it) => void warnings.push(it),
  });
  const store = kv.typed(typing as Codec<unknown>, "s/");
  const keys = async (where: unknown, orderBy?: unknown) =>
    (await store.findMany({ where, orderBy } as never)).items.map(({ key }) => key).join();
  return { store, keys, asked, warnings };
}

const codeOf = async (call: Promise<unknown>) => (await kvErrorOf(call)).code;

const users = {
  a: { org: "x", token: "t1", age: 1, tags: ["p", "q"] },
  b: { org: "x", token: null, age: 5, tags: ["p"] },
  c: { org: "x", age: 9 },
  d: { org: "y", token: "t2", age: 5 },
};

test("operators chain, and `skip` leaves a test out", async () => {
  const { keys, asked } = storeOf(json(), users);
  for (const [where, expected] of [
    [{ age: op.gte(1).lt(9).not(5) }, "a"],
    [{ age: op.gt(1).gt(5) }, "c"],
    [{ age: op.not(op.gt(1).lt(9)) }, "a,c"],
    [{ age: op.gte(skip).lt(5), org: skip, OR: skip, AND: [{ org: skip }] }, "a"],
    [{ tags: op.has("p").has("q") }, "a"],
    [{ tags: op.not(op.has("p").has("q")) }, "b,c,d"],
    [{ token: op.isNull() }, "b,c"],
    [{ token: op.isNotNull().notIn(["t2"]) }, "a"],
    [{ token: op.startsWith("T", { mode: "insensitive" }).not("T1") }, "a,d"],
    [{ NOT: [{ age: op.equals(1) }, { age: op.equals(5), org: op.equals("y") }] }, "b,c"],
    [{ OR: [{ KEY: op.equals("c") }, { org: op.equals("y") }] }, "c,d"],
    [{ OR: [] }, ""],
    [{ org: op.in([]) }, ""],
  ] as const)
    assert.is(await keys(where), expected, JSON.stringify(asked.at(-1)));
  assert.is(asked.length, 13, "a page takes one request");
});

test("a query keeps the values that its call had", async () => {
  const [{ keys }, list] = [storeOf(json(), users), [1]];
  const where = { age: op.in(list), org: "x" };
  const found = keys(where);
  list.push(5);
  where.org = "y";
  assert.is(await found, "a");
});

test("an unset value is rejected at any depth, before any request", async () => {
  const { store, keys, asked } = storeOf(json(), users);
  const unset = [undefined, null, {}, [], ["t1"], { not: null }, NaN, new Date(NaN), op, 1n];
  const names = [
    "equals",
    "not",
    "lt",
    "lte",
    "gt",
    "gte",
    "startsWith",
    "contains",
    "has",
  ] as const;
  for (const value of unset as never[]) {
    const inOperators = [...names.map((name) => op[name as "lt"](value)), op.notIn([1, value])];
    for (const token of [value, ...inOperators, op.not(op.gt(1).lt(value))])
      for (const where of [{ token }, { OR: [{ AND: { token } }] }, { NOT: { token } }])
        assert.is(await codeOf(keys(where)), "bad_request");
  }
  const cycle: Record<string, unknown> = {};
  cycle["AND"] = cycle;
  for (const where of [
    ...[
      undefined,
      null,
      skip,
      [],
      "org",
      new Map(),
      new URLSearchParams("a=1"),
      op.isNull(),
      cycle,
    ],
    ...[undefined, null, [], {}, [{}], { OR: [] }].map((NOT) => ({ NOT })),
    ...[undefined, [], [{}], [skip]].map((AND) => ({ AND })),
    ...[skip, op.gt(skip), op.in(skip)].flatMap((age) => [
      { OR: [{ AND: { age } }] },
      { NOT: { age } },
    ]),
    ...[op.not(op.gt(skip)), op.notIn([skip as never]), op.notIn(undefined as never)].map(
      (age) => ({ age }),
    ),
    { org: op.equals("x", { mode: "Insensitive" } as never) },
  ])
    for (const method of ["findMany", "findFirst", "count", "totals"] as const)
      assert.is(await codeOf(store[method as "findMany"]({ where } as never)), "bad_request");
  for (const query of [
    { were: {} },
    { orderBy: { age: undefined } },
    { orderBy: "age" },
    { limit: 0 },
  ])
    assert.is(await codeOf(store.findMany(query as never)), "bad_request");
  assert.is(await codeOf(store.count({ where: {}, prefix: "a" })), "bad_request");
  assert.is(asked.length, 0);
});

function drawJson(random: Random, depth: number): unknown {
  const parts = () => Array.from({ length: random.below(3) }, () => drawJson(random, depth - 1));
  const names = ["OR", "AND", "NOT", "not", "in", "gte", "token", "age", "__proto__", "kv.tests"];
  const kind = random.below(depth === 0 ? 1 : 4);
  if (kind === 0) return [null, "t1", "", 5, true, "kv.skip"][random.below(6)];
  return kind === 1 ? parts() : Object.fromEntries(parts().map((it) => [random.pick(names), it]));
}

test("parsed JSON is an equality or is rejected, also if it is spread over the program's groups", async () => {
  const { keys } = storeOf(json(), users);
  const groups = {
    AND: [{ org: op.equals("x") }],
    OR: [{ age: op.lt(9) }],
    NOT: { age: op.equals(5) },
  };
  const random = new Random(1);
  let accepted = 0;
  for (let count = 0; count < 1_500; count++) {
    const body: unknown = JSON.parse(JSON.stringify(drawJson(random, 4)));
    const orNothing = (where: object) =>
      keys(where).then(
        (found) => (accepted++, found),
        (error: { code: string }) => (assert.is(error.code, "bad_request"), ""),
      );
    assert.is(await orNothing({ token: body }), body === "t1" ? "a" : "", JSON.stringify(body));
    assert.match(await orNothing({ ...groups, ...(body as object) }), /^a?$/, JSON.stringify(body));
  }
  assert.ok(accepted > 500 && accepted < 2_500, String(accepted));
});

// ------------------------------------------------------------------ defaults

const defaulted = {
  Zod: z.object({
    a: z.number().default(2),
    p: z.object({ t: z.string().default("x") }).prefault({}),
  }),
  "Zod Mini": mini.object({
    a: mini._default(mini.number(), 2),
    p: mini._default(mini.object({ t: mini._default(mini.string(), "x") }), { t: "x" }),
  }),
  "Zod 3": z3.object({
    a: z3.number().default(2),
    p: z3.object({ t: z3.string().default("x") }).default({}),
  }),
  Valibot: v.object({
    a: v.exactOptional(v.number(), 2),
    p: v.optional(v.object({ t: v.optional(v.string(), "x") }), {}),
  }),
  ArkType: type({ a: "number = 2", p: type({ t: "string = 'x'" }).default(() => ({})) }),
};

for (const [name, schema] of Object.entries(defaulted)) {
  test(`a query finds a constant default, also below a parent: ${name}`, async () => {
    const stored = { bare: {}, inner: { a: 1, p: {} }, whole: { a: 3, p: { t: "y" } } };
    const { keys, asked } = storeOf(schema, stored);
    assert.is(await keys({ a: 2 }), "bare");
    assert.is(await keys({ "p.t": "x" }), "bare,inner");
    assert.is(await keys({ a: op.isNull() }), "");
    assert.is(await keys({}, { a: "asc" }), "inner,bare,whole");
    assert.is(asked.length, 4);
  });
}

test("the default of a parent, of a record's value and of an element counts as a read shows it", async () => {
  const inner = z.object({ t: z.string().default("x"), u: z.number().default(1) });
  const { keys } = storeOf(
    z.object({
      p: inner.default({ t: "y", u: 7 }),
      o: inner.optional(),
      r: z.record(z.string(), inner).optional(),
      l: z.array(inner).default([]),
      tags: z.array(z.string()).default(["new"]),
    }),
    { bare: {}, inner: { p: {}, o: {}, r: { k: {} }, l: [{}], tags: [] } },
  );
  assert.is(await keys({ "p.t": "y", "p.u": 7, tags: op.has("new") }), "bare");
  for (const field of ["p.t", "o.t", "r.k.t"]) assert.is(await keys({ [field]: "x" }), "inner");
  assert.is(await keys({ "l[].t": op.has("x") }), "inner");
});

test("a field of a record, or of an unknown part, takes one request and may be missing", async () => {
  for (const schema of [
    z.object({ r: z.record(z.string(), z.string()), u: z.unknown() }),
    z3.object({ r: z3.record(z3.string()), u: z3.any() }),
    v.object({ r: v.record(v.string(), v.string()), u: v.unknown() }),
  ]) {
    const stored = { bare: { r: {}, u: {} }, whole: { r: { a: "x" }, u: { a: { b: 1 } } } };
    const { keys, asked } = storeOf(schema, stored);
    assert.is(await keys({ "r.a": "x", "u.a.b": op.gt(0) }), "whole");
    assert.is(asked.length, 1);
  }
});

const withA = (a: z.ZodType) => z.object({ a });
const One = withA(z.number().default(1));
const unknowable = {
  "a random default": withA(z.number().default(Math.random)),
  "a clock": withA(z.number().default(() => Math.floor(Date.now() / 1_000))),
  "a clock of Valibot": v.object({ a: v.optional(v.number(), Date.now) }),
  "a union": z.union([One.extend({ k: z.literal(1) }), withA(z.number().default(2))]),
  "a union of ArkType": type({ k: "1", a: "number = 1" }).or({ k: "2", a: "number = 2" }),
  "a pipe": One.pipe(withA(z.number())),
};

for (const [name, typing] of Object.entries(unknowable)) {
  test(`a query is rejected only if a value lacks a default that is unknown: ${name}`, async () => {
    const whole = { k: 1, a: 1 };
    assert.is(await storeOf(typing, { whole }).keys({ a: op.lt(2) }), "whole");
    assert.is(await codeOf(storeOf(typing, { whole, bare: { k: 1 } }).keys({ a: 1 })), "conflict");
  });
}

test("a fallback is found or rejected", async () => {
  const stored = { known: { a: "shut" }, other: { a: null } };
  for (const schema of [
    withA(z.enum(["open", "shut"]).catch("open")),
    v.object({ a: v.fallback(v.picklist(["open", "shut"]), "open") }),
  ]) {
    const { keys } = storeOf(schema, stored);
    assert.is(await keys({ a: "shut" }), "known");
    for (const a of ["open", op.lt("p"), op.isNull()])
      assert.is(await codeOf(keys({ a })), "bad_request");
  }
  const filled = v.object({ a: v.nullish(v.string(), "open") });
  assert.is(await storeOf(filled, { ...stored, bare: {} }).keys({ a: "open" }), "bare,other");
  const limited = storeOf(withA(z.number().max(5).catch(0)), { over: { a: 7 } });
  assert.is(await codeOf(limited.keys({ a: 7 })), "bad_request");
});

// ------------------------------------------------------------------ stored forms

const Email = z.object({
  a: z.string().trim().toLowerCase(),
  l: z.array(z.string().toLowerCase()),
});

for (const [name, typing] of Object.entries({
  Zod: Email,
  Valibot: v.object({
    a: v.pipe(v.string(), v.toLowerCase()),
    l: v.array(v.pipe(v.string(), v.toLowerCase())),
  }),
  ArkType: type({ a: "string.lower", l: "string.lower[]" }),
  "a function": json((value) => Email.parse(value), { finalFields: ["a", "l"] }),
})) {
  test(`an equality finds a value as it was given and as a put stores it: ${name}`, async () => {
    const stored = {
      new: { a: "ada", l: ["ada"] },
      old: { a: "Ada", l: ["Ada"] },
      z: { a: "z", l: [] },
    };
    const { keys } = storeOf(typing, stored);
    const many = [...Array.from({ length: 600 }, (_, at) => `X${at}`), "Ada"];
    for (const where of [{ a: "Ada" }, { a: op.in(many) }, { l: op.has("Ada") }])
      assert.is(await keys(where), "new,old");
    assert.is(await keys({ a: op.not("Ada").startsWith("z") }, { a: "asc" }), "z");
  });
}

const day = new Date("2027-01-02");
const converted = <S extends z.ZodType, R extends z.ZodType>(
  [stored, read]: [S, R],
  decode: (stored: z.output<S>) => z.input<R>,
  encode: (read: z.input<R>) => z.output<S>,
) => z.codec(stored, read, { decode, encode });
const seconds = converted(
  [z.int(), z.date()],
  (it) => new Date(it * 1_000),
  (it) => Math.floor(+it / 1_000),
);
const euros = converted(
  [z.number(), z.number()],
  (it) => it / 100,
  (it) => it * 100,
);

test("a date compares as its ISO text, or in the form of its codec", async () => {
  const after = new Date(+day + 1);
  for (const [a, stored] of [
    [z.coerce.date(), day.toISOString()],
    [seconds, +day / 1_000],
  ] as const) {
    const { keys } = storeOf(withA(a.default(day)), { k: { a: stored } });
    for (const each of [day, op.lte(day).gte(day), op.lt(after).gt(new Date(+day - 1))])
      assert.is(await keys({ a: each }, { a: "asc" }), "k");
    for (const each of [op.lt(day), op.gt(day), op.gte(after)])
      assert.is(await keys({ a: each }), "");
  }
});

test("a converted number is asked as it is read, and its default travels as it is stored", async () => {
  const totals = [{ value: 500, count: 1, sum: 0 }];
  const { store, keys } = storeOf(
    withA(euros.default(7)),
    { five: { a: 500 }, bare: {}, more: { a: 50_000 } },
    { totals },
  );
  assert.is(await keys({ a: 5 }), "five");
  assert.is(await keys({ a: 500 }), "more");
  assert.is(await keys({ a: op.gt(5).lt(8) }), "bare");
  assert.is((await store.totals({ by: "a" }))[0]?.value, 5);
  assert.is(await codeOf(store.totals({ sum: "a" })), "bad_request");
});

for (const [name, a, stored, read] of [
  ["a number as text", converted([z.string(), z.number()], Number, String), "10", 10],
  [
    "a negated number",
    converted(
      [z.number(), z.number()],
      (it) => 0 - it,
      (it) => 0 - it,
    ),
    -4,
    4,
  ],
  [
    "an abbreviation",
    converted(
      [z.literal("o"), z.literal("open")],
      () => "open" as const,
      () => "o" as const,
    ),
    "o",
    "open",
  ],
] as const) {
  test(`a codec that loses the order allows only equalities: ${name}`, async () => {
    const { keys } = storeOf(withA(a), { k: { a: stored } });
    assert.is(await keys({ a: read }), "k");
    for (const call of [
      keys({ a: op.gte(read) }),
      keys({}, { a: "asc" }),
      keys({ a: op.contains("o") }),
    ].map(codeOf))
      assert.is(await call, "bad_request");
  });
}

test("a query that would miss values is rejected: a one-way transform, a parent as text, a store of texts", async () => {
  const asText = converted([z.string(), withA(z.number())], JSON.parse, JSON.stringify);
  const renaming: Codec<{ a: number }> = {
    contentType: "application/json",
    encode: ({ a }) => bytesOf(JSON.stringify({ b: a })),
    decode: (bytes) => ({ a: (JSON.parse(textOf(bytes)) as { b: number }).b }),
  };
  for (const [typing, stored, where, code] of [
    [
      json(withA(z.number().transform((it) => it / 100)), { finalFields: ["a"] }),
      { a: 500 },
      { a: 5 },
      "bad_request",
    ],
    [withA(z.number().transform(String)), { a: 5 }, { a: op.gte("5") }, "bad_request"],
    [z.object({ p: asText }), { p: '{"a":5}' }, { "p.a": 5 }, "bad_request"],
    [text, { a: 5 }, { a: 5 }, "bad_request"],
    [renaming, { b: 5 }, { a: 5 }, "conflict"],
  ] as const)
    assert.is(await codeOf(storeOf(typing, { k: stored }).keys(where)), code);
});

// ------------------------------------------------------------------ responses and types

test("a long scan warns once and names the index, unless the query has `scanMax`", async () => {
  const { store, warnings } = storeOf(json(), {}, { scanned: 5_001, advisedIndex: ["org", "due"] });
  await store.findMany({ scanMax: Infinity });
  assert.equal(warnings, []);
  for (let count = 0; count < 2; count++) await store.findMany();
  assert.is(warnings.length, 1);
  assert.match(warnings[0] ?? "", 'index(["org","due"]).create()');
});

test("a node of 2.0.0 gives a clear error", async () => {
  const body = { status: 404, code: "not_found", title: "Not Found", detail: "no such path" };
  const headers = { "content-type": "application/problem+json" };
  const { kv } = fakeClient(() => Response.json(body, { status: 404, headers }));
  const { message, outcome } = await kvErrorOf(kv.typed(json()).findMany());
  assert.match(message, "3.0");
  assert.is(outcome, undefined);
});

interface Task {
  status: "todo" | "done";
  due?: Date | null;
  points: number;
  labels: string[];
  owner?: { name: string };
  lines: { sku: string }[];
}

export const fitting: Where<Task>[] = [
  { status: op.in(["todo", "done"]), points: op.gte(1).lt(5).not(2), labels: op.has("bug") },
  { "owner.name": op.contains("a", { mode: "insensitive" }), "lines[].sku": op.has("a"), KEY: "k" },
  { due: new Date(), points: skip, OR: [{ due: op.isNull() }, { due: op.lt(new Date()) }] },
  { AND: [{ points: skip }], NOT: { status: op.not(op.equals("done")) }, points: op.lt(skip) },
  // @ts-expect-error -- an unknown field
  { state: "todo" },
  // @ts-expect-error -- an unknown nested field
  { "owner.age": 1 },
  // @ts-expect-error -- no value of the field
  { status: op.in(["todo", "late"]) },
  // @ts-expect-error -- a bound of another type
  { points: op.gte(1).lt("5") },
  // @ts-expect-error -- no text
  { points: op.startsWith("1") },
  // @ts-expect-error -- no array
  { status: op.has("todo") },
  // @ts-expect-error -- an array
  { labels: "bug" },
  // @ts-expect-error -- null
  { due: null },
  // @ts-expect-error -- a plain object
  { points: { gte: 1 } },
  // @ts-expect-error -- a plain value in a group
  { OR: [{ points: 1 }] },
  // @ts-expect-error -- `skip` in `OR`
  { OR: [{ points: skip }] },
];

export async function typesOfResults(kv: ReturnType<typeof connect>): Promise<unknown> {
  const tasks = kv.typed(json<Task>(), "task/");
  const { items } = await tasks.findMany({ orderBy: [{ due: { sort: "asc", nulls: "last" } }] });
  const totals = await tasks.totals({ where: { points: op.gt(1) }, by: "status", sum: "points" });
  // @ts-expect-error -- no number
  await tasks.totals({ sum: "status" });
  // @ts-expect-error -- an array has no order
  await tasks.findFirst({ orderBy: { labels: "asc" } });
  // @ts-expect-error -- an unknown field
  await tasks.count({ where: { state: 1 } });
  return [items[0]?.value.status, totals[0]?.value] satisfies (Task["status"] | undefined)[];
}

test.run();
