/** A request that deletes everything says `all=true`. An empty bound alone is rejected, because it is usually a variable that is not set. */

import { badRequest, type Failure } from "../../store/failure.ts";
import { optionalField, withTraits } from "../../store/field.ts";
import { booleanField } from "./common-fields.ts";

/** Unlike other switches, `all=` without a value is not true. */
export const allField = optionalField(
  withTraits(booleanField, {
    fromText: (text) => (text === "true" ? true : text === "false" ? false : text),
  }),
  "Deletes everything. Without it, an empty selection is rejected.",
);

/** Null if the deletion has either a bound or `all`. `bounds` names the parts of the request that select. */
export function unclearDeletion(
  { all = false, hasBound }: { readonly all: boolean | undefined; readonly hasBound: boolean },
  bounds: string,
): Failure | null {
  if (all !== hasBound) return null;
  return all
    ? badRequest(`\`all\` cannot be combined with ${bounds}; use one of them`, "all")
    : badRequest(
        `the selection is empty; give ${bounds}, or \`all=true\` to delete everything`,
        "prefix",
      );
}
