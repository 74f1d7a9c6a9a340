/** Sends an operation as a request, and reads its answer. The fields of the operation say how. */

import * as v from "valibot";
import { stringifyJson } from "../../../client/wire/users-json.ts";
import type { CommandStore, SendOptions, SentRequest } from "../../store/command-store.ts";
import type { Failure, Result } from "../../store/failure.ts";
import { traitsOf, type Field, type FieldSet, type ValuesOf } from "../../store/field.ts";
import { parseJson } from "../../store/format/json-fields.ts";
import { pathOfName } from "../../store/format/key-path.ts";
import { methodOf, templateOf, type HttpOperation } from "./operation.ts";

type Values = Readonly<Record<string, unknown>>;

/** Pairs of a name and what the request has for it. Fields without a value are left out. */
function wireValues(fields: FieldSet = {}, values: Values): [string, unknown][] {
  return Object.entries(fields).flatMap(([name, field]) => {
    const value = values[name];
    if (value === undefined) return [];
    const { inBody, toWire } = traitsOf(field);
    if (inBody !== undefined) return Object.entries(inBody.write(value));
    return [[name, toWire === undefined ? value : toWire(value)]];
  });
}

export function sentRequestOf(operation: HttpOperation, values: Values): SentRequest {
  const segments = new Map(wireValues(operation.path, values));
  const query = wireValues(operation.query, values).flatMap(([name, value]) =>
    [value].flat().map((each) => `${name}=${encodeURIComponent(String(each))}`),
  );
  const path =
    templateOf(operation).replaceAll(/\{(\w+)\}/g, (_, name: string) =>
      pathOfName(String(segments.get(name))),
    ) + (query.length === 0 ? "" : `?${query.join("&")}`);
  const method = methodOf(operation);
  if (operation.body === undefined) return { method, path };
  return {
    method,
    path,
    ...jsonContent(Object.fromEntries(wireValues(operation.body.fields, values))),
  };
}

/** The part of a request that has `json` as its body. */
export const jsonContent = (json: object) => ({
  headers: { "Content-Type": "application/json" },
  body: stringifyJson(json),
});

export const foreignAnswer: Failure = {
  ok: false,
  code: "internal",
  detail: "the answer is not one of this store; check the endpoints",
};

/** `options` may add to the request, such as a body that the operation reads itself. */
export async function sendOperation<
  Path extends FieldSet,
  Query extends FieldSet,
  Body extends FieldSet,
  Answer extends Field,
>(
  store: Pick<CommandStore, "send">,
  operation: HttpOperation<Path, Query, Body, Answer>,
  values: NoInfer<ValuesOf<Path> & Partial<ValuesOf<Query & Body>>>,
  options: SendOptions & Partial<SentRequest> = {},
): Promise<Result<{ readonly answer: v.InferOutput<Answer>; readonly status: number }>> {
  const { signal, idempotencyKey, headers, ...more } = options;
  const { isExclusive, refusesKey } = operation;
  const request = {
    ...sentRequestOf(operation, values),
    ...(isExclusive && { isExclusive }),
    ...more,
  };
  if (headers !== undefined) request.headers = { ...request.headers, ...headers };
  const key = refusesKey === undefined ? idempotencyKey : false;
  const received = await store.send(request, { signal, idempotencyKey: key });
  if (!received.ok) return received;
  const json = parseJson(received.bytes);
  // The answer keeps the fields that a newer node has added.
  if (json.ok && v.is(operation.answer?.schema ?? v.unknown(), json.value)) {
    return { ok: true, answer: json.value, status: received.status };
  }
  return request.method === "GET" ? foreignAnswer : { ...foreignAnswer, outcome: "unknown" };
}
