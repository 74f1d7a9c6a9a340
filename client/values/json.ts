/** The codec for JSON. `json-form.ts` has its rules. */

import { argumentsKey, type Codec, type JsonOptions } from "./codec.ts";
import { badArgument } from "./error.ts";
import { jsonFormOf, jsonType } from "./forms.ts";
import { hasFields, namesOf } from "./parts.ts";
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

function checkedOptions(options: JsonOptions = {}): JsonOptions {
  const unknown = hasFields(options)
    ? namesOf(options).find((name) => name !== "unknownFields" && options[name] !== undefined)
    : "options";
  const { unknownFields } = options ?? {};
  if (unknown === undefined && [undefined, "keep", "drop"].includes(unknownFields))
    return unknownFields === undefined ? {} : { unknownFields };
  const field = unknown ?? "unknownFields";
  const advice = 'its options are an object, with `unknownFields` as "keep" or "drop"';
  throw badArgument(`json cannot use \`${field}\`; ${advice}`, field);
}
