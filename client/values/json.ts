/** The codec for JSON. `json-form.ts` has its rules. */

import { argumentsKey, type Codec, type JsonOptions } from "./codec.ts";
import { badArgument } from "./error.ts";
import { jsonFormOf, jsonType } from "./forms.ts";
import { isSchema, type Check, type StandardSchema } from "./schema.ts";

/**
 * Values as JSON. A schema, or a function that may throw, verifies the values that are read and written. A write stores the
 * output of the schema, and keeps the stored parts that the schema hides. It is rejected if it would lose anything else.
 */
export function json<T>(schema: StandardSchema<T>, options?: JsonOptions): Codec<T>;
export function json<T>(check?: Check<T>, options?: JsonOptions): Codec<T>;
// With this signature, `checks.map(json)` compiles although `map` passes an index.
export function json<T>(check?: Check<T>): Codec<T>;
export function json<T>(schema?: StandardSchema<T> | Check<T>, options?: JsonOptions): Codec<T> {
  if (schema !== undefined && typeof schema !== "function" && !isSchema(schema))
    throw badArgument("`schema` is neither a Standard Schema nor a function", "schema");
  const given = checkedOptions(options);
  const form = jsonFormOf({ schema, ...given });
  const encode = (value: T): Uint8Array => form.draft(value)();
  const decode = (bytes: Uint8Array): T => form.decode(bytes).value;
  Object.defineProperty(encode, argumentsKey, { value: { schema, encode, decode } });
  return { contentType: jsonType, encode, decode, ...given };
}

const optionsAdvice = 'its options are an object, such as { unknownFields: "drop" }';

function checkedOptions(options: JsonOptions | number | undefined): JsonOptions {
  // The last signature of `json` allows a number.
  if (options === undefined || typeof options === "number") return {};
  const unknown =
    typeof options !== "object" || options === null
      ? "options"
      : Object.entries(options).find(
          ([name, value]) => name !== "unknownFields" && value !== undefined,
        )?.[0];
  if (unknown !== undefined)
    throw badArgument(`json cannot use \`${unknown}\`; ${optionsAdvice}`, unknown);
  const { unknownFields } = options;
  if (unknownFields === undefined) return {};
  if (["keep", "drop"].includes(unknownFields)) return { unknownFields };
  throw badArgument('`unknownFields` is invalid; use "keep" or "drop"', "unknownFields");
}
