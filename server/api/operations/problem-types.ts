/** The body of an error, for the description of an operation (`description.ts`). */

import * as v from "valibot";
import { failureCodes } from "../../store/failure.ts";
import { component, countField, documented, natural, optionalField } from "../../store/field.ts";

const problem = component(
  "Problem",
  v.looseObject({
    type: v.string(),
    title: v.string(),
    status: countField(400, 599),
    code: v.picklist(failureCodes),
    detail: documented(v.string(), "The error, and how to correct it, for people to read."),
    outcome: optionalField(
      v.picklist(["not_applied", "unknown"]),
      "In every failed write: it was not executed, or it is unknown whether it was.",
    ),
    field: optionalField(v.string(), "The field, parameter or header that is wrong."),
    revision: v.optional(natural),
    succeeded: optionalField(
      v.boolean(),
      "With `already_applied`: whether the conditions of the transaction held.",
    ),
    oldestRevision: v.optional(natural),
    leader: v.optional(countField(1)),
    keys: optionalField(
      v.array(v.string()),
      "With `cross_shard`: two keys that do not belong together.",
    ),
    shard: optionalField(natural, "In a keyspace with several shards: the one that cannot serve."),
    duplicate: optionalField(
      v.looseObject({
        prefix: v.string(),
        fields: v.array(v.string()),
        key: v.string(),
        values: v.array(v.unknown()),
        holder: v.optional(v.string()),
      }),
      "With `duplicate`: the index, the rejected key, its values, and the key that has them if the token may read it.",
    ),
    refusal: optionalField(
      v.looseObject({ code: v.optional(v.string()), data: v.optional(v.unknown()) }),
      "With `refused`: the code and the data that the method has given.",
    ),
  }),
);

export const problemTypes = { "application/problem+json": problem };
