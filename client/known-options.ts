/** Finds wrong arguments in programs that no compiler has checked. */

import { badArgument } from "./values/error.ts";
import { json } from "./values/json.ts";
import type { Codec } from "./values/codec.ts";
import { isSchema, type StandardSchema } from "./values/schema.ts";

export function checkKeys(keys: readonly string[]): void {
  if (Array.isArray(keys)) return;
  throw badArgument('`keys` is not an array; use one, such as ["a", "b"]', "keys");
}

export function checkChange(change: unknown): void {
  if (typeof change === "function") return;
  const detail =
    "`change` is not a function; use one that returns the new value, or `put` for a value";
  throw badArgument(detail, "change", { outcome: "not_applied" });
}

/** A schema stands for `json(schema)`. */
export type CodecOrSchema<T> = Codec<T> | StandardSchema<T>;

export function codecOf<T>(given: CodecOrSchema<T> | undefined, field = "codec"): Codec<T> {
  // A schema of Zod has `encode` and `decode` too.
  if (isSchema(given)) return json(given);
  // A codec that only reads, or only writes, is accepted.
  if (typeof given?.decode === "function" || typeof given?.encode === "function") return given;
  const advice = "use a schema, `json()`, `text` or `bytes`";
  throw badArgument(`\`${field}\` is neither a schema nor a codec; ${advice}`, field);
}

/** The prefix among the further arguments of `typed`. With an unset variable, a store would cover the whole keyspace. */
export function prefixIn(rest: readonly unknown[]): string {
  if (rest[1] !== undefined) {
    const advice = 'give options to `json`, as in json(schema, { unknownFields: "drop" })';
    throw badArgument(`typed takes no third argument; ${advice}`, "options");
  }
  return rest.length === 0 ? "" : (rest[0] as string);
}

/** A queue without a codec for its values has no codec for its results either. */
export function codecsOfQueue(
  values: CodecOrSchema<unknown> | undefined,
  results: CodecOrSchema<unknown> | undefined,
): { readonly values?: Codec<unknown>; readonly results?: Codec<unknown> | undefined } {
  if ((values ?? results) === undefined) return {};
  return {
    values: codecOf(values),
    results: results === undefined ? undefined : codecOf(results, "results"),
  };
}
