/** A request that deletes everything says `all=true`. An empty bound alone is rejected, because it is usually a variable that is not set. */

import * as v from "valibot";
import {
  deletionProblem,
  queueChoices,
  type DeletedBounds,
} from "../../../client/wire/deletion-rule.ts";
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

export const queuesField = optionalField(
  v.picklist(queueChoices, "keep or delete"),
  "What happens to the jobs, steps, results and settings of queues in the range. Without it, a range that has any is rejected, unless it is `all`.",
);

/** Null if the selection is clear. `bounds` names the parts of the request that select. */
export function unclearDeletion(selection: DeletedBounds, bounds?: string): Failure | null {
  const problem = deletionProblem(selection, { all: "`all=true`", bounds });
  return problem && badRequest(problem.detail, problem.field);
}
