/** Codecs between values and bytes. */

import { strictTextOf } from "./bytes.ts";
import type { Check, StandardSchema } from "./schema.ts";
import { valueBytesOf } from "./value-bytes.ts";

export interface JsonOptions {
  /** Whether a write keeps or drops the stored parts that a read hides or replaces. Default: `keep`. */
  readonly unknownFields?: "keep" | "drop" | undefined;
  /**
   * The fields that all values store as a write of this schema would, such as `phone` or `address.city`. A field includes its parts.
   * Queries then look for no older forms of them. A query needs this for a field that a function of the program reads.
   */
  readonly finalFields?: readonly string[] | undefined;
}

/** The options concern only a codec whose content type is JSON. */
export interface Codec<T> extends JsonOptions {
  readonly contentType: string;
  /** May throw if it cannot encode `value`. `put` then rejects with `bad_request`. */
  encode(value: T): Uint8Array;
  /** Throws if `bytes` are not such a value. The read then rejects with `undecodable`. */
  decode(bytes: Uint8Array): T;
}

/** The `decode` of `bytes` and `text` has this key, by which another copy of the library knows them too. */
const joinsKey = Symbol.for("kv.readsJoinedValues");

const joining = <T>(decode: (value: Uint8Array) => T): Codec<T>["decode"] =>
  Object.assign((value: Uint8Array) => decode(value), { [joinsKey]: true });

/** Whether the codec can read several values that are joined without a separator. */
export const readsJoined = ({ decode }: Pick<Codec<unknown>, "decode">): boolean =>
  joinsKey in decode;

export const bytes: Codec<Uint8Array> = {
  contentType: "application/octet-stream",
  encode: (value) => value,
  decode: joining((value) => value),
};

export const text: Codec<string> = {
  contentType: "text/plain; charset=utf-8",
  encode: valueBytesOf,
  decode: joining(strictTextOf),
};

/** The arguments of the call of `json` that has made a codec. */
export interface JsonArguments<T = unknown> extends JsonOptions {
  readonly schema: StandardSchema<T> | Check<T> | undefined;
}

/** The `encode` of a JSON codec has this key. A `WeakMap` would miss the codecs of another copy of the library. */
export const argumentsKey = Symbol.for("kv.jsonArguments");

interface Functions {
  readonly encode?: object & { readonly [argumentsKey]?: JsonArguments & Functions };
  readonly decode?: unknown;
}

/** Undefined for a codec of the program, which includes a copy of a JSON codec with a replaced function. */
export function jsonArgumentsOf({ encode, decode }: Functions): JsonArguments | undefined {
  const made = encode?.[argumentsKey];
  return made?.encode === encode && made?.decode === decode ? made : undefined;
}
