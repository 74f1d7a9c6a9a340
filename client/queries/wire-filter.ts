/** Turns a checked filter into the JSON of `wire/query.ts`, with the stored forms of its values. */

import { isJsonObject, queryLimits, type JsonObject, type Scalar } from "../wire/query.ts";
import type { CheckedFilter, FieldTest, Value } from "./checked-filter.ts";
import { comparedField } from "./field-fit.ts";
import type { FieldForm } from "./field-forms.ts";

export interface FormSource {
  /** `tags[]` stands for the elements of an array. */
  formOf(field: string): Promise<FieldForm>;
  spellingsOf(field: string, value: Value): Promise<Scalar[]>;
}

/** A field or a connective, and its test. */
type Part = readonly [name: string, test: unknown];

export const testsIn = (filter: CheckedFilter): FieldTest[] =>
  "field" in filter ? [filter] : filter.parts.flatMap(testsIn);

/** All of `filters` must hold. The tests of a field share one object where they can, as the two bounds of a range do. */
export async function wireFilter(
  filters: readonly CheckedFilter[],
  source: FormSource,
): Promise<JsonObject> {
  const [parts, others] = [new Map<string, unknown>(), [] as JsonObject[]];
  for (const filter of filters) {
    const [name, test] = await partOf(filter, source);
    const earlier = parts.get(name);
    if (earlier === undefined) parts.set(name, test);
    else if (canShare(earlier, test)) parts.set(name, { ...earlier, ...(test as object) });
    else others.push({ [name]: test });
  }
  return Object.fromEntries(others.length > 0 ? [...parts, ["AND", others]] : parts);
}

const canShare = (one: unknown, other: unknown): one is JsonObject =>
  isJsonObject(one) &&
  isJsonObject(other) &&
  one["mode"] === other["mode"] &&
  Object.keys(other).every((name) => name === "mode" || !(name in one));

async function partOf(filter: CheckedFilter, source: FormSource): Promise<Part> {
  if ("field" in filter) return testOf(filter, source);
  if (filter.name === "OR") {
    const branches: JsonObject[] = [];
    for (const each of filter.parts)
      branches.push(await wireFilter(each.name === "AND" ? each.parts : [each], source));
    return ["OR", branches];
  }
  const inner = await wireFilter(filter.parts, source);
  const [only, other] = Object.entries(inner);
  const isOfField = only !== undefined && other === undefined && isJsonObject(only[1]);
  return isOfField ? [only[0], { not: only[1] }] : ["NOT", [inner]];
}

async function testOf(given: FieldTest, source: FormSource): Promise<Part> {
  const { field, name, values, mode } = given;
  const compared = comparedField(given);
  const form = await source.formOf(compared);
  const [value = ""] = values;
  if (name === "isNull") {
    form.checkNull();
    return [field, { equals: null }];
  }
  if (mode !== undefined || name === "startsWith" || name === "endsWith" || name === "contains")
    form.checkPlain();
  const withMode = (test: JsonObject): JsonObject => (mode ? { ...test, mode } : test);
  if (name === "lt" || name === "lte" || name === "gt" || name === "gte")
    return [field, withMode(Object.fromEntries([form.boundOf(name, value)]))];
  if (name !== "in" && name !== "has") return [field, withMode({ [name]: value })];
  const all = new Set<Scalar>();
  for (const each of values) for (const it of await source.spellingsOf(compared, each)) all.add(it);
  if (name === "in") return [field, withMode(oneOf([...all]))];
  const tests = [...all].map((has) => withMode({ has }));
  return tests.length === 1 ? [field, tests[0]] : ["OR", tests.map((test) => ({ [field]: test }))];
}

/** The spellings of a full list need more than one list. */
function oneOf(values: readonly Scalar[]): JsonObject {
  if (values.length === 1) return { equals: values[0] };
  const { listValues } = queryLimits;
  if (values.length <= listValues) return { in: values };
  return { not: { notIn: values.slice(0, listValues), not: oneOf(values.slice(listValues)) } };
}
