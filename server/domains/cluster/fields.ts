/** The fields that the operations of the cluster share. */

import { declaresJson, jsonOfBody } from "../../api/operations/input.ts";
import type { JsonBody } from "../../api/operations/operation.ts";
import { badRequest, shownName, type Failure } from "../../store/failure.ts";
import { isOptional, positiveField, withTraits, type FieldSet } from "../../store/field.ts";

export const writeRevisionField = withTraits(positiveField("a number from 1 on"), {
  label: "REVISION",
});

const bodyBytesMax = 4_096;

/** A body that is short, and whose names are checked before its values. */
export const shortBody = <Set extends FieldSet>(component: string, fields: Set): JsonBody<Set> => ({
  component,
  fields,
  parse(head, body) {
    const json = jsonOfBody(head, body);
    if (!declaresJson(head)) return json;
    if (body.byteLength <= bodyBytesMax) return (json.ok && wrongNames(json.value, fields)) || json;
    const known = Object.keys(fields).join(", ");
    return badRequest(`the body is longer than ${bodyBytesMax} bytes; send only ${known}`, "body");
  },
});

function wrongNames(json: unknown, fields: FieldSet): Failure | null {
  const known = Object.keys(fields).join(", ");
  if (typeof json !== "object" || json === null || Array.isArray(json)) {
    return badRequest(`the body is not a JSON object; send one with ${known}`, "body");
  }
  const unknown = Object.keys(json).find((name) => !Object.hasOwn(fields, name));
  if (unknown !== undefined) {
    const name = shownName(unknown);
    return badRequest(`there is no field \`${name}\` here; the fields are ${known}`, name);
  }
  for (const [name, field] of Object.entries(fields)) {
    if (isOptional(field) || Object.hasOwn(json, name)) continue;
    return badRequest(`\`${name}\` is missing; the fields are ${known}`, name);
  }
  return null;
}
