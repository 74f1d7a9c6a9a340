/** The codec for JSON. `json-form.ts` has its rules. */

import { argumentsKey, type Codec, type JsonOptions } from "./codec.ts";
import { badArgument } from "./error.ts";
import { jsonFormOf, jsonType } from "./forms.ts";
import { hasFields } from "./parts.ts";
import { isSchema, type Check, type StandardSchema } from "./schema.ts";

/**
 * Values as JSON. A schema, or a function that may throw, verifies the values that are read and written. A write stores the
 * output of the schema, and keeps the stored parts that the schema hides. It is rejected if it would lose anything else.
 */
export function json<T>(schema: StandardSchema<T>, options?: JsonOptions): Codec<T>;
export function json<T>(check?: Check<T>, options?: JsonOptions): Codec<T>;
export function json<T>(schema?: StandardSchema<T> | Check<T>, options?: JsonOptions): Codec<T> {
  if (schema !== undefined && typeof schema !== "function" && !isSchema(schema))
    throw badArgument("`schema` is neither a Standard Schema nor a function", "schema");
  const given = checkedOptions(options);
  const form = jsonFormOf({ schema, ...given });
  const encode = (value: T): Uint8Array => form.draft(value)();
  const decode = (bytes: Uint8Array): T => form.read(bytes).value;
  Object.defineProperty(encode, argumentsKey, { value: { schema, encode, decode } });
  return { contentType: jsonType, encode, decode, ...given };
}

const optionChecks = new Map<string, (value: unknown) => boolean>([
  ["unknownFields", (value) => value === "keep" || value === "drop"],
  ["finalFields", (value) => Array.isArray(value) && value.every((it) => typeof it === "string")],
]);

function checkedOptions(options: JsonOptions = {}): JsonOptions {
  const given = hasFields(options)
    ? Object.entries(options).filter(([, it]) => it !== undefined)
    : null;
  const [field] = given?.find(([name, it]) => !optionChecks.get(name)?.(it)) ?? [];
  if (given !== null && field === undefined) return Object.fromEntries(given);
  const advice =
    'its options are an object, with `unknownFields` as "keep" or "drop", and `finalFields` as an array of fields';
  throw badArgument(`json cannot use \`${field ?? "options"}\`; ${advice}`, field ?? "options");
}
