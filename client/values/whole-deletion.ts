/** A deletion of all keys says `all`. An empty bound alone is rejected, because it is usually a variable that is not set. */

import { badArgument } from "./error.ts";
import type { DeletionSelection } from "./selection.ts";
import { deletionProblem } from "../wire/deletion-rule.ts";
import { firstKey } from "../wire/key-order.ts";

/** Selects all keys with a prefix that may be empty. */
export const everyKeyWith = (prefix: string): DeletionSelection =>
  prefix === "" ? { all: true } : { prefix };

/** Throws `bad_request` if the selection is unclear. Returns whether it has `all`. `bounds` names the options that select. */
export function deletesAll(selection: DeletionSelection, bounds?: string): boolean {
  const { all = false } = selection;
  const problem =
    typeof all === "boolean"
      ? deletionProblem(selection, { all: "`{ all: true }`", bounds })
      : { field: "all", detail: "`all` is not a boolean; use true" };
  if (problem === null) return all;
  throw badArgument(problem.detail, problem.field, { outcome: "not_applied" });
}

/** Replaces `all` by the range from the first key, which the nodes of every version accept. */
export function withBounds<Given extends DeletionSelection>(given: Given): Given {
  const { all: _, ...bounds } = given;
  if (!deletesAll(given)) return bounds as Given;
  const { prefix: _empty, ...others } = bounds;
  return { ...others, start: firstKey } as Given;
}
