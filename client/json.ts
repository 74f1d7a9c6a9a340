/** The codec for JSON. */

import {
  checkOf,
  jsonCodec,
  type Codec,
  type CodecRules,
  type JsonOptions,
  type StandardSchema,
} from "./values/codec.ts";
import { badArgument } from "./values/error.ts";
import { withJsonLosses } from "./values/json-losses.ts";
import { lossReport } from "./values/losses.ts";
import type { Check } from "./values/read-back.ts";
import { exactCodecs } from "./values/schema-output.ts";
import { warnOnConsole, type Warn } from "./values/warning.ts";

/** The rules for codecs whose warnings name `store`, which is a phrase such as `the queue "mail"`. */
export function codecRulesOf(warn: Warn, store: string): CodecRules {
  const report = lossReport(warn, store);
  return withJsonLosses(exactCodecs(report), report);
}

/**
 * Values as JSON. A schema, or a function that may throw, verifies the values that are read and written. A write
 * stores the output of the schema, and is rejected unless that output reads back equal.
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
  const codec: Codec<T> = jsonCodec<T>({ check, unknownFields, unknownOption }, (value) =>
    codecRulesOf(warnOnConsole, "a store").ofPut(codec).encode(value),
  );
  return codec;
}

function unknownOptionIn(options: unknown): string | undefined {
  // The last signature of `json` allows a number.
  if (options === undefined || typeof options === "number") return undefined;
  if (typeof options !== "object" || options === null) return "options";
  return Object.entries(options).find(
    ([name, value]) => name !== "unknownFields" && value !== undefined,
  )?.[0];
}
