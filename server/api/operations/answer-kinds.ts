/** The JSON answers of operations. The schema of an answer also selects its fields from the result of `run`. */

import * as v from "valibot";
import { documented, namedObject, natural, type Field } from "../../store/field.ts";
import { guardedHeaders, type HttpAnswer } from "../http/answer.ts";
import { jsonBody } from "../http/pieces.ts";
import type { HttpOperation } from "./operation.ts";

export interface AnswerKind<Schema extends Field> {
  readonly status: number;
  readonly description: string;
  readonly schema: Schema;
  /** The headers that the OpenAPI document names. */
  readonly headers: Readonly<Record<string, Field>>;
  make(result: object): HttpAnswer;
}

export const jsonAnswer = (
  status: number,
  value: object,
  more?: HttpAnswer["headers"],
): HttpAnswer => ({
  status,
  headers: { ...guardedHeaders("application/json"), ...more },
  body: jsonBody(value),
});

/** An object with a closed schema has its fields, in their order. An open one has all fields of the result. */
function bodyOf(schema: Field, result: object): object {
  const { ok: _, ...fields } = result as Readonly<Record<string, unknown>>;
  if (!v.isOfType("object", schema)) return fields;
  const { entries } = schema as v.ObjectSchema<v.ObjectEntries, undefined>;
  return Object.fromEntries(Object.keys(entries).map((name) => [name, fields[name]]));
}

const revisionOf = (result: object): string => String("revision" in result && result.revision);

const kind =
  (
    headers: AnswerKind<Field>["headers"],
    answer: (status: number, body: object, result: object) => HttpAnswer,
  ) =>
  <Schema extends Field>(
    description: string,
    schema: Schema,
    status = 200,
  ): AnswerKind<Schema> => ({
    status,
    description,
    schema,
    headers,
    make: (result) => answer(status, bodyOf(schema, result), result),
  });

export const revisionHeaders = {
  "X-KV-Revision": documented(natural, "The revision of the row or the write."),
};

export const etagHeaders = {
  ETag: documented(v.string(), 'The revision in quotes, such as "12".'),
};

export const deletedSchema = namedObject("Deleted", { deleted: natural, revision: natural });

/** An answer without a revision. */
export const jsonKind = kind({}, (status, body) => jsonAnswer(status, body));

/** An operation that has several answers, for a command that knows which one it asks for. */
export const answeredWith = <Operation extends HttpOperation, Schema extends Field>(
  operation: Operation,
  schema: Schema,
): Omit<Operation, "run" | "answer"> & { readonly answer: AnswerKind<Schema> } => ({
  ...operation,
  answer: jsonKind(operation.summary, schema),
});

/** The answer to a write. The result has a `revision`. */
export const writtenKind = kind(revisionHeaders, (status, body, result) =>
  jsonAnswer(status, body, { "X-KV-Revision": revisionOf(result) }),
);

/** The answer to a linearizable read. The result has a `revision`. */
export const readKind = kind(
  { ...revisionHeaders, "X-KV-Level": v.literal("linearizable") },
  (status, body, result) =>
    jsonAnswer(status, body, { "X-KV-Revision": revisionOf(result), "X-KV-Level": "linearizable" }),
);

/** An answer about a node or the cluster. It has no data of users, so it needs no headers that protect browsers. */
export const plainKind = kind({}, (status, body) => plainJson(body, status));

export const plainJson = (value: unknown, status = 200): HttpAnswer => ({
  status,
  headers: { "Content-Type": "application/json", "Cache-Control": "no-store" },
  body: JSON.stringify(value),
});
