/** The codec for JSON. It records its arguments, and the rules of each client decide what a write stores. */

import { encodeWithoutClient } from "./edition.ts";
import {
  checkOf,
  jsonCodec,
  type Codec,
  type JsonOptions,
  type StandardSchema,
} from "./values/codec.ts";
import { badArgument } from "./values/error.ts";
import type { Check } from "./values/read-back.ts";

/**
 * Values as JSON. A schema, or a function that may throw, verifies the values that are read and written. A client with an edition
 * stores the output of the schema, and rejects a write unless that output reads back equal. Other clients store the value as it is.
 */
export function json<T>(schema: StandardSchema<T>, options?: JsonOptions): Codec<T>;
export function json<T>(check?: Check<T>, options?: JsonOptions): Codec<T>;
// With this signature, `checks.map(json)` compiles although `map` passes an index.
export function json<T>(check?: Check<T>): Codec<T>;
export function json<T>(given?: StandardSchema<T> | Check<T>, options?: JsonOptions): Codec<T> {
  const unknownFields = options?.unknownFields;
  if (![undefined, "keep", "drop"].includes(unknownFields)) {
    throw badArgument('`unknownFields` is invalid; use "keep" or "drop"', "unknownFields");
  }
  const unknownOption = unknownOptionIn(options);
  if (given === undefined) return jsonCodec({ unknownOption });
  // Some schemas are functions too.
  const check = "~standard" in given ? checkOf(given) : given;
  return jsonCodec<T>(
    { check, unknownFields, unknownOption },
    encodeWithoutClient({ check, unknownFields }),
  );
}

function unknownOptionIn(options: unknown): string | undefined {
  // The last signature of `json` allows a number.
  if (options === undefined || typeof options === "number") return undefined;
  if (typeof options !== "object" || options === null) return "options";
  return Object.entries(options).find(
    ([name, value]) => name !== "unknownFields" && value !== undefined,
  )?.[0];
}
