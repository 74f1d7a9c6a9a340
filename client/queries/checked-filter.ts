/**
 * Checks and copies the `where` of a program. No unset variable and no parsed JSON may widen a query:
 *
 *   - A value is a text, a finite number, a boolean or a `Date`. Only `op` makes an operator, and only `skip` leaves a test out.
 *   - In `AND`, `OR` and `NOT`, each test is an operator, and no filter is empty. So a request body that is spread into `where`
 *     can neither add such a group, nor replace a group of the program with a wider group.
 *   - `skip` would widen an `OR` to all keys, and narrow a `NOT` to no key. So both reject it.
 */

import { isDate } from "../values/date.ts";
import { badArgument, type KvError } from "../values/error.ts";
import { isObject, isPlain } from "../values/parts.ts";
import { withArticle } from "../values/stored-json.ts";
import { isConnective, queryLimits } from "../wire/query.ts";
import { isOperator, skip, testsKey, type GivenTest } from "../filters/operators.ts";

export type Value = string | number | boolean;

export interface FieldTest {
  readonly field: string;
  /** `equals` is `in` with one value. A negation is a group. */
  readonly name: Exclude<GivenTest["name"], "equals" | "not" | "notIn" | "isNotNull">;
  readonly values: readonly Value[];
  readonly mode: "insensitive" | undefined;
  /** Whether one of `values` was given as a `Date`. */
  readonly hasDate?: boolean;
}

/** `NOT` means that not all parts hold. */
export interface Group {
  readonly name: "AND" | "OR" | "NOT";
  readonly parts: readonly CheckedFilter[];
}

export type CheckedFilter = FieldTest | Group;

/** The groups around a filter, from the outside. */
type Nesting = readonly string[];

const rejection = (detail: string): KvError => badArgument(detail, "where");

/** Returns the tests that must all hold. Throws `bad_request`. */
export function checkedFilter(given: unknown, nesting: Nesting = []): CheckedFilter[] {
  const subject = `\`${nesting.at(-1) ?? "where"}\``;
  if (!isObject(given) || Array.isArray(given) || !isPlain(given) || isOperator(given))
    throw rejection(`${subject} cannot take ${kindOf(given)}; use an object with fields`);
  const entries = Object.entries(given);
  if (entries.length === 0 && nesting.length > 0)
    throw rejection(`${subject} has an empty filter, which matches all keys; add a test`);
  checkDepth(nesting);
  return entries.flatMap(([name, part]) => {
    if (isSkipped(part, nesting)) return [];
    if (isConnective(name)) return groupOf(name, part, nesting);
    if (isOperator(part)) return part[testsKey].flatMap((test) => testsOf(name, test, nesting));
    const values = [valueOf(part, name)];
    if (nesting.length === 0)
      return [{ field: name, name: "in", values, mode: undefined, hasDate: isDate(part) }];
    const reason = "so that a request body cannot act as a filter";
    throw rejection(`${subject} takes only operators, ${reason}; use op.equals for \`${name}\``);
  });
}

function checkDepth(nesting: Nesting): void {
  if (nesting.length > queryLimits.parts)
    throw rejection(`a filter has at most ${queryLimits.parts} parts`);
}

function isSkipped(given: unknown, nesting: Nesting): boolean {
  if (given !== skip) return false;
  const group = nesting.findLast((name) => name !== "AND");
  if (group === undefined) return true;
  throw rejection(`\`skip\` has no meaning in \`${group}\`; skip the whole \`${group}\` instead`);
}

function groupOf(name: string, given: unknown, nesting: Nesting): CheckedFilter[] {
  const list: unknown[] = Array.isArray(given) ? Array.from(given) : [given];
  if (list.length === 0 && (name !== "OR" || nesting.includes("NOT")))
    throw rejection(`\`${name}\` is empty, which would widen the query; add a filter, or use skip`);
  const filters = list.map((each) => checkedFilter(each, [...nesting, name]));
  if (name === "AND") return filters.flat();
  if (name === "NOT") return filters.map((parts) => ({ name, parts }));
  return [{ name: "OR", parts: filters.map((parts) => ({ name: "AND", parts })) }];
}

function testsOf(field: string, test: GivenTest, nesting: Nesting): CheckedFilter[] {
  const { name, operand, options } = test;
  const negated = (inner: GivenTest["name"]): CheckedFilter[] => [
    { name: "NOT", parts: testsOf(field, { ...test, name: inner }, nesting) },
  ];
  if (name === "isNull") return [{ field, name, values: [], mode: undefined }];
  if (name === "isNotNull") return negated("isNull");
  if (isSkipped(operand, nesting)) return [];
  if (name === "not" && isOperator(operand)) {
    if (modeIn(options) !== undefined)
      throw rejection("op.not takes no `mode` with an operator; give it to that operator");
    const inner = [...nesting, "op.not"];
    checkDepth(inner);
    return [{ name: "NOT", parts: operand[testsKey].flatMap((it) => testsOf(field, it, inner)) }];
  }
  if (name === "not") return negated("equals");
  if (name === "notIn") return negated("in");
  const values = name === "in" ? listOf(operand, field) : [valueOf(operand, field)];
  const [mode, hasDate] = [modeIn(options), [operand].flat().some(isDate)];
  return [{ field, name: name === "equals" ? "in" : name, values, mode, hasDate }];
}

function listOf(given: unknown, field: string): Value[] {
  if (Array.isArray(given) && given.length <= queryLimits.listValues)
    return Array.from(given, (each) => valueOf(each, field));
  throw rejection(`the list for \`${field}\` must be an array of at most 1,000 values`);
}

function modeIn(options: unknown = {}): FieldTest["mode"] {
  const isValid =
    isObject(options) &&
    Object.keys(options).every((name) => name === "mode") &&
    (options["mode"] ?? "insensitive") === "insensitive";
  if (isValid) return options["mode"] ? "insensitive" : undefined;
  throw rejection('the only option of an operator is { mode: "insensitive" }');
}

function valueOf(given: unknown, field: string): Value {
  if (typeof given === "string" || typeof given === "boolean" || Number.isFinite(given))
    return given as Value;
  if (isDate(given) && !Number.isNaN(given.getTime())) return given.toISOString();
  const advice =
    given === undefined || given === null
      ? "set the value, or use op.isNull() to find a missing field, or `skip` to leave the test out"
      : "use a text, a number, a boolean, a Date, or an operator such as op.in([…])";
  throw rejection(`\`${field}\` cannot take ${kindOf(given)}; ${advice}`);
}

/** A message has no value, because a value may be a secret. */
function kindOf(given: unknown): string {
  if (given === skip) return "`skip` here";
  if (isOperator(given)) return "an operator here";
  if (isDate(given)) return "this Date";
  if (typeof given === "number" && !Number.isFinite(given)) return String(given);
  return withArticle(given === null ? "null" : Array.isArray(given) ? "array" : typeof given);
}
