/** Finds the names without which a schema rejects every value. A query tells the values of a nested store by them. */

import { attempt } from "../values/attempt.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import { partOf } from "../values/parts.ts";
import { partsOfSchema } from "../values/schema-parts.ts";
import { isSchema, validatedBy, type StandardSchema } from "../values/schema.ts";

/** They travel with each query. */
const namesMax = 16;

/** A program may make a store for each request. */
const known = new WeakMap<StandardSchema, readonly string[]>();

/** Undefined if the schema requires no name, or cannot be inspected. */
export function requiredFieldsOf(codec: Codec<unknown>): readonly string[] | undefined {
  const schema = jsonArgumentsOf(codec)?.schema;
  if (!isSchema(schema)) return undefined;
  const names = known.get(schema) ?? namesIn(schema);
  known.set(schema, names);
  return names.length > 0 ? names : undefined;
}

const issuesOf = (schema: StandardSchema, value: unknown) =>
  attempt(() => validatedBy(schema, value))?.value?.issues ?? [];

function namesIn(schema: StandardSchema): string[] {
  const { fields, rewrites } = partsOfSchema(schema);
  if (fields === undefined || rewrites === true) return [];
  const names = issuesOf(schema, {}).flatMap(({ path: [first] = [] }) => {
    const name = typeof first === "object" ? first.key : first;
    if (typeof name !== "string") return [];
    // A check of the whole value may ask for an optional field only in some cases.
    const field = partOf(fields, name);
    return isSchema(field) && issuesOf(field, undefined).length > 0 ? [name] : [];
  });
  return [...new Set(names)].slice(0, namesMax);
}
