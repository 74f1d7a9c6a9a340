/** The fields that the operations of the cluster share. */

import * as v from "valibot";
import { countField } from "../../api/operations/common-fields.ts";
import { withTraits, type Field, type Traits } from "../../api/operations/field.ts";
import { nodeId, nodeIdMax } from "../../raft/entry.ts";

/** In a path and in a command, these numbers have no leading zero. */
const fromText = (text: string) => (/^[1-9]\d{0,15}$/.test(text) ? Number(text) : text);

export const nodeIdField = withTraits(
  v.pipe(countField(1, nodeIdMax, "the id of a node, a number from 1 on"), v.transform(nodeId)),
  { label: "ID", fromText },
);

export const writeRevisionField = withTraits(
  countField(1, Number.MAX_SAFE_INTEGER, "a number from 1 on"),
  { label: "REVISION", fromText },
);

/** A word that has one error, whether it is missing or wrong. */
export const neededWord = <Schema extends Field>(
  field: Schema,
  problem: NonNullable<Traits["missingWord"]>,
): Schema => withTraits(field, { missingWord: problem, wrongWord: problem });

export const memberProperties = {
  id: nodeIdField,
  role: v.picklist(["voter", "learner"]),
  raft: v.string(),
  http: v.string(),
};
