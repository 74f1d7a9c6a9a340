/** JSON that resembles a query: the parser rejects it, or it can be evaluated on every value, and its order is total. */

import * as assert from "uvu/assert";
import {
  BadQuery,
  matcherOf,
  orderOf,
  parseQuery,
  storedTypeNames,
  UnknownDefault,
  type JsonObject,
} from "../../client/wire/query.ts";
import { foldingNames } from "../../client/wire/foldings.ts";
import type { Tape } from "./tape.ts";

const fields = ["a", "b", "a.b", "a[].b", "KEY", "__proto__", "constructor", "", "a[0]", "a[]"];
const operators = ["equals", "not", "in", "notIn", "lt", "gte", "has", "contains", "mode"];
const parts = [
  "where",
  "orderBy",
  "defaults",
  "unknownDefaults",
  "storedTypes",
  "foldings",
  "audit",
  "limit",
  "totals",
  "cursor",
];
const scalars = [null, true, 0, -0, 1, 2 ** 53, Infinity, "", "a", "É", "\ud800", "insensitive"];

const listOn = <T>(tape: Tape, item: () => T): T[] => Array.from({ length: tape.below(4) }, item);

const objectOn = (tape: Tape, names: readonly string[], value: () => unknown): JsonObject =>
  Object.fromEntries(listOn(tape, () => [tape.pick(names), value()]));

function jsonOn(tape: Tape, names: readonly string[]): unknown {
  const inner = () => jsonOn(tape, names);
  if (tape.isAtEnd || tape.below(3) > 0) return tape.pick(scalars);
  return tape.once(3) ? listOn(tape, inner) : objectOn(tape, names, inner);
}

function filterOn(tape: Tape): JsonObject {
  const tests = objectOn(tape, fields, () => jsonOn(tape, operators));
  if (tape.isAtEnd || !tape.once(3)) return tests;
  return { ...tests, [tape.pick(["AND", "OR", "NOT"])]: listOn(tape, () => filterOn(tape)) };
}

export function checkQuery(tape: Tape): void {
  const order = () => ({
    field: tape.pick(fields),
    sort: tape.pick(["asc", "desc"]),
    nulls: tape.pick([undefined, "first", "last"]),
    mode: tape.pick([undefined, "insensitive"]),
  });
  const rowOn = () => objectOn(tape, fields, () => jsonOn(tape, fields));
  const json = {
    where: filterOn(tape),
    orderBy: listOn(tape, order),
    defaults: rowOn(),
    ...(tape.once(4) && { storedTypes: { [tape.pick(fields)]: [tape.pick(storedTypeNames)] } }),
    ...(tape.once(4) && { foldings: { [tape.pick(fields)]: [tape.pick(foldingNames)] } }),
    unknownDefaults: tape.once(4) ? [tape.pick(fields)] : [],
    ...(tape.once(4) && objectOn(tape, parts, () => jsonOn(tape, parts))),
  };
  try {
    const query = parseQuery(json);
    const [row, other] = [rowOn(), rowOn()];
    const matches = matcherOf(query)(row, "k");
    assert.type(matches, "boolean");
    assert.is(matcherOf({ ...query, where: { NOT: query.where ?? {} } })(row, "k"), !matches);
    const { placeOf, compare } = orderOf(query);
    const [a, b] = [placeOf(row, "k"), placeOf(other, "l")];
    assert.is(Math.sign(compare(a, b)) * Math.sign(compare(b, a)), -1);
  } catch (error) {
    if (!(error instanceof BadQuery || error instanceof UnknownDefault)) throw error;
  }
}
