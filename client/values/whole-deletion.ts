/** A deletion of all keys says `all`. An empty bound alone is rejected, because it is usually a variable that is not set. */

import { badArgument } from "./error.ts";
import type { DeletionSelection } from "./selection.ts";
import { firstKey, isBounded } from "../wire/key-order.ts";

/** Selects all keys with a prefix that may be empty. */
export const everyKeyWith = (prefix: string): DeletionSelection =>
  prefix === "" ? { all: true } : { prefix };

/** Throws `bad_request` unless the deletion has either a bound or `all`. Returns whether it has `all`. */
export function deletesAll(all: unknown, hasBound: boolean): boolean {
  const rejection = (detail: string, field: string) =>
    badArgument(detail, field, { outcome: "not_applied" });
  if (all === undefined || all === false) {
    if (hasBound) return false;
    const detail =
      "the selection is empty; give a `prefix` that is not empty, or `{ all: true }` to delete everything";
    throw rejection(detail, "prefix");
  }
  if (all !== true) throw rejection("`all` is not a boolean; use true", "all");
  if (hasBound) throw rejection("`all` cannot be combined with a bound; use one of them", "all");
  return true;
}

/** Replaces `all` by the range from the first key, which the nodes of every version accept. */
export function withBounds<Given extends DeletionSelection>(given: Given): Given {
  const { all, ...bounds } = given;
  return (deletesAll(all, isBounded(given)) ? { ...bounds, start: firstKey } : bounds) as Given;
}
