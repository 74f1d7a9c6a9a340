/** The tests that every match of a filter must pass, and the ranges of stored values that follow from them. A range may be too wide. */

import { textAfterPrefix } from "../../../../client/wire/key-order.ts";
import {
  hasDefaults,
  objectsWithout,
  unlessUnknown,
} from "../../../../client/wire/missing-fields.ts";
import {
  compareScalars,
  fieldReader,
  isConnective,
  isJsonObject,
  matcherOf,
  type Defaults,
  type Scalar,
} from "../../../../client/wire/query.ts";
import { textStart } from "../state/field-encoding.ts";
import { fieldTextLengthMax } from "../state/field-index.ts";

/** The operators of one field. The query is checked, so each operand has its form. */
export type Tests = {
  readonly [Name in "equals" | "has" | "gt" | "gte" | "lt" | "lte"]?: Scalar;
} & { readonly in?: readonly Scalar[]; readonly startsWith?: string };

export type RequiredTests = ReadonlyMap<string, Tests>;

export function requiredIn(where: unknown, found = new Map<string, Tests>()): RequiredTests {
  for (const [name, given] of Object.entries(where ?? {})) {
    if (isConnective(name)) {
      const filters = [given].flat();
      if (name === "AND" || (name === "OR" && filters.length === 1))
        for (const each of filters) requiredIn(each, found);
    } else if (!isJsonObject(given) || given["mode"] === undefined) {
      const tests = (isJsonObject(given) ? given : { equals: given as Scalar }) as Tests;
      found.set(name, { ...found.get(name), ...tests });
    }
  }
  return found;
}

/** Each field that a filter names, with whether one of its tests is `has`. */
export function fieldsIn(where: unknown, found = new Map<string, boolean>()): Map<string, boolean> {
  const usesHas = (tests: unknown): boolean =>
    isJsonObject(tests) && ("has" in tests || usesHas(tests["not"]));
  for (const [name, given] of Object.entries(where ?? {})) {
    if (isConnective(name)) for (const each of [given].flat()) fieldsIn(each, found);
    else found.set(name, found.get(name) === true || usesHas(given));
  }
  return found;
}

/** The different values that the tests allow. Undefined without an equality. */
export const valuesOf = ({ equals, in: list }: Tests = {}): readonly Scalar[] | undefined =>
  equals === undefined ? list && [...new Set(list)] : [equals];

/** Whether an entry has all of the value. */
export const fitsEntry = (value: Scalar): boolean =>
  typeof value !== "string" ||
  (value.isWellFormed() && textStart(value, fieldTextLengthMax) === value);

/** `end` is exclusive. Both have one type. */
export interface Bounds {
  readonly start?: Scalar | undefined;
  readonly end?: Scalar | undefined;
}

const shortened = (text: string): string => textStart(text, fieldTextLengthMax - 1);

/** A value above `value`. Undefined if there is no such value. */
function valueAfter(value: Scalar | undefined): Scalar | undefined {
  if (typeof value === "string")
    return shortened(value) === value ? `${value}\u0003` : textAfterPrefix(shortened(value));
  if (typeof value !== "number") return value === false ? true : undefined;
  const next = value + Math.max(Math.abs(value) * Number.EPSILON, Number.MIN_VALUE);
  return Number.isFinite(next) ? next : undefined;
}

/** Null if the tests allow no bound. An equality counts only if its text is too long for an entry. */
export function boundsOf({ equals, startsWith, gt, gte, lt, lte }: Tests = {}): Bounds | null {
  const beginning = typeof equals === "string" ? equals : startsWith;
  if (beginning !== undefined)
    return { start: shortened(beginning), end: textAfterPrefix(shortened(beginning)) };
  const least = gte ?? gt;
  const start = typeof least === "string" ? shortened(least) : least;
  const end = lt !== undefined && fitsEntry(lt) ? lt : valueAfter(lt ?? lte);
  if (start === undefined || end === undefined)
    return (start ?? end) === undefined ? null : { start, end };
  const isRange = typeof start === typeof end && compareScalars(start, end) < 0;
  return { start, end: isRange ? end : start };
}

/** The values that a query may see in a field whose entry has null. Null itself is the first. */
export function shownForNull(field: string, query: Defaults): readonly Scalar[] | "unknown" {
  if (!hasDefaults(query)) return [null];
  const read = fieldReader(field, query);
  return unlessUnknown(() => [
    ...new Set([null, ...objectsWithout(field).map((each) => read(each, ""))]),
  ]);
}

export const passes = (value: Scalar, tests: Tests | undefined): boolean =>
  tests === undefined || matcherOf({ where: { value: tests } })({ value }, "");
