/** Finds wrong arguments in programs that no compiler has checked. */

import { badArgument, type Outcome } from "./values/error.ts";
import type { Codec } from "./values/codec.ts";

const isObject = (value: unknown): boolean => typeof value === "object" && value !== null;

/** For methods that need a selection. */
export function checkSelection(selection: object, outcome?: Outcome): void {
  if (isObject(selection)) return;
  const detail = '`selection` says which keys; use an object, such as { prefix: "user/" }';
  throw badArgument(detail, "selection", { outcome });
}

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

type MaybeCodec = Partial<Codec<unknown>> | null | undefined;

/** A codec that only reads, or only writes, is accepted. */
const isCodec = (codec: MaybeCodec): codec is Codec<unknown> =>
  typeof codec?.decode === "function" || typeof codec?.encode === "function";

const codecAdvice = "is not a codec; use `json()`, `json(schema)`, `text` or `bytes`";

export function checkCodec(codec: MaybeCodec, field = "codec"): asserts codec is Codec<unknown> {
  if (!isCodec(codec)) throw badArgument(`\`${field}\` ${codecAdvice}`, field);
}

/** A queue without a codec for its values has no codec for its results either. */
export function codecsOfQueue(
  values: Codec<unknown> | null | undefined,
  results: Codec<unknown> | undefined,
): { readonly values?: Codec<unknown>; readonly results?: Codec<unknown> | undefined } {
  if ((values ?? results) === undefined) return {};
  checkCodec(values);
  if (results !== undefined) checkCodec(results, "results");
  return { values, results };
}
