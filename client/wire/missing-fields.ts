/** Tells what a query sees in a field that a value lacks. An index has null for such a field, and no entry for its elements. */

import { matcherOf, UnknownDefault, type Defaults, type JsonObject, type Scalar } from "./query.ts";

/** One object for each level at which `field` can be missing. */
export function objectsWithout(field: string): JsonObject[] {
  const names = field.replaceAll("[]", "").split(".");
  return names.map((_, depth) =>
    names.slice(0, depth).reduceRight<JsonObject>((inner, name) => ({ [name]: inner }), {}),
  );
}

export const hasDefaults = ({ defaults = {}, unknownDefaults = [] }: Defaults): boolean =>
  Object.keys(defaults).length + unknownDefaults.length > 0;

export function unlessUnknown<T>(read: () => T): T | "unknown" {
  try {
    return read();
  } catch (error) {
    if (error instanceof UnknownDefault) return "unknown";
    throw error;
  }
}

/** Whether the default of an array may have the element. */
export function defaultMayHave(field: string, has: Scalar, query: Defaults): boolean {
  if (!hasDefaults(query)) return false;
  const matches = matcherOf({ ...query, where: { [field]: { has } } });
  return unlessUnknown(() => objectsWithout(field).some((each) => matches(each, ""))) !== false;
}
