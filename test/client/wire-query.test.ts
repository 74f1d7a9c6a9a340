/** The meaning of a query as JSON. `test/fuzz/query.ts` sends malformed queries. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  matcherOf,
  orderOf,
  parseQuery,
  UnknownDefault,
  type JsonObject,
} from "../../client/wire/query.ts";

const matches = (where: JsonObject, row: JsonObject, more = {}): boolean =>
  matcherOf(parseQuery({ where, ...more }))(row, "k1");

test("a filter compares values of one type, and an object or an array is not null", () => {
  const row = { n: 5, text: "ΟΔΟΣ Ada", tags: ["x"], orders: [{ sku: 1 }], inner: { a: true } };
  for (const [where, expected] of [
    [{ n: 5, "inner.a": true, missing: null }, true],
    [{ OR: [{ inner: null }, { tags: null }, { inner: { in: [null] } }] }, false],
    [{ inner: { not: null }, tags: { notIn: [null, "x"] } }, true],
    [{ n: { gte: 5, lt: 6 } }, true],
    [{ n: { lt: "6" } }, false],
    [{ missing: { not: "ada", notIn: [1] } }, true],
    [{ n: { in: [] } }, false],
    [{ OR: [] }, false],
    [{ NOT: [{ n: 4 }, { n: 5 }] }, false],
    [{ text: { contains: "ada" } }, false],
    [{ text: { contains: "σ ada", mode: "insensitive" } }, true],
    [{ tags: { has: "x" }, "orders[].sku": { has: 1 } }, true],
    [{ KEY: { startsWith: "k" } }, true],
    [{ constructor: { not: null } }, false],
  ] as const)
    assert.is(matches(where, row), expected, JSON.stringify(where));
});

test("a default applies level by level, and not to a stored null", () => {
  const defaults = { "a.b": 1, c: { d: 2 }, "c.e": 3 };
  assert.ok(matches({ "a.b": null, "c.d": 2, "c.e": 3 }, {}, { defaults }));
  assert.ok(matches({ "a.b": 1, "c.e": null }, { a: {}, c: null }, { defaults }));
});

test("an unknown default fails a filter only if the result depends on it", () => {
  const unknown = { unknownDefaults: ["x"] };
  assert.not(matches({ x: 1, org: "a" }, { org: "b" }, unknown));
  assert.ok(matches({ OR: [{ x: 1 }, { org: "b" }] }, { org: "b" }, unknown));
  assert.throws(
    () => matches({ NOT: { "x.y": 1 } }, {}, unknown),
    (error: unknown) => error instanceof UnknownDefault && error.field === "x",
  );
});

test("an order can ignore case and accents, and the key breaks ties", () => {
  const order = { field: "a", sort: "desc", nulls: "first", mode: "insensitive" };
  const { placeOf, compare } = orderOf(parseQuery({ orderBy: [order] }));
  const places = ["apple", "Zebra", null, "Éclair", "Apple", 7].map((a, n) =>
    placeOf({ a }, `${n}`),
  );
  assert.is(
    places
      .toSorted(compare)
      .map(([, key]) => key)
      .join(""),
    "213405",
  );
});

test("the parser rejects every part that it would otherwise ignore", () => {
  const deep = Array.from({ length: 100 }).reduce((inner) => ({ AND: inner }), {});
  for (const [query, message] of [
    [{ wehre: {} }, /no part of a query/],
    [{ where: null }, /must be an object/],
    [{ where: { a: {} } }, /has no test/],
    [{ where: { a: undefined } }, /takes null, true/],
    [{ where: { a: { like: "x" } } }, /no operator/],
    [{ where: { a: { lt: null } } }, /cannot take null/],
    [{ where: { a: 2 ** 60 } }, /beyond 2\^53/],
    [{ where: { "a[0]": 1 } }, /no field/],
    [{ where: deep }, /at most 64 parts/],
    [{ orderBy: [{ field: "a" }] }, /needs `field` and `sort`/],
    [{ limit: 0 }, /from 1 to 1000/],
    [{ totals: {}, limit: 1 }, /takes no `limit`/],
  ] as const)
    assert.throws(() => parseQuery(query), message, JSON.stringify(query));
});

test.run();
