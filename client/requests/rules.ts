/** The rules of a client: everything that its edition decides. `../edition.ts` picks them, and the ports pass them on. */

import type { CodecRules } from "../values/codec.ts";
import type { Warn } from "../values/warning.ts";

export type Edition = 2027;

export interface Rules {
  /** Undefined if the client has no edition. */
  readonly edition: Edition | undefined;
  readonly codecs: CodecRules;
  readonly warn: Warn;
}

/** A client has its rules under this key. A `WeakMap` would miss the handles of `per-request.ts`, and other copies of the library. */
export const rulesKey: unique symbol = Symbol.for("kv.rules");

/** Returns undefined for an object that only stands in for a client, such as a mock. */
export function rulesIn(client: unknown): Rules | undefined {
  const rules = (client as { readonly [rulesKey]?: Rules } | null | undefined)?.[rulesKey];
  // Some mocks return a function for every key.
  return typeof rules === "object" ? rules : undefined;
}
