/** Checks a request by the fields of its operation, and runs the operation. */

import { isBytes } from "../../../client/wire/realms.ts";
import { defaultKeyspace } from "../../state/catalog/catalog.ts";
import { badRequest, type Failure, type Result } from "../../store/failure.ts";
import {
  traitsOf,
  valueOfField,
  valueOfText,
  type Field,
  type FieldSet,
  type ValuesOf,
} from "../../store/field.ts";
import { Fields, reading } from "../../store/format/json-fields.ts";
import { decodedPath, pathOf, queryOf } from "../../store/format/key-path.ts";
import { parseRequestJson, type JsonReading } from "../../store/format/request-json.ts";
import { idempotencyOf } from "../headers.ts";
import { isWrite, type RequestHead } from "../http/answer.ts";
import { problemAnswer } from "../http/problem.ts";
import { parseQuery } from "../query.ts";
import { unqueuedBodyBytesMax } from "./body-queue.ts";
import { placingParameters, selectingParameters } from "./effective-names.ts";
import {
  fieldOfSegment,
  methodOf,
  templateOf,
  type Admitted,
  type Arrived,
  type OperationAnswer,
  type CheckedCall,
  type JsonBody,
  type HttpOperation,
} from "./operation.ts";

type Values = Record<string, unknown>;
type Read = Result<{ readonly values: Values }>;

export function runOperation(operation: HttpOperation, call: Admitted): Promise<OperationAnswer> {
  const { head, body, node } = call;
  const isLargeJson = isBytes(body) && body.length > unqueuedBodyBytesMax && declaresJson(head);
  return isLargeJson && node.bodyQueue !== undefined
    ? node.bodyQueue.run(() => runNow(operation, call))
    : runNow(operation, call);
}

async function runNow(operation: HttpOperation, call: Admitted): Promise<OperationAnswer> {
  const input = inputOf(operation, call);
  const result = input.ok ? await operation.run?.(call.port, input.values, input.call) : input;
  if (result instanceof Response || !isResult(result)) return result as OperationAnswer;
  if (!result.ok) return problemAnswer(result, { write: isWrite(call.head.method, call.target) });
  return (operation.answer as NonNullable<HttpOperation["answer"]>).make(result);
}

const isResult = (result: unknown): result is Result<object> => "ok" in (result as object);

/** The first problem of a request is its answer. The order is: path, headers, the JSON of the body, query, body. */
function inputOf(
  operation: HttpOperation,
  admitted: Admitted,
): Result<{ readonly values: Values; readonly call: CheckedCall }> {
  const path = pathValues(operation, admitted.target);
  if (!path.ok) return path;
  const { body } = operation;
  const given = givenQuery(operation, admitted.target);
  if (!given.ok) return given;
  const checked = methodOf(operation) === "GET" ? asRead(admitted) : asWrite(operation, admitted);
  if (!checked.ok) return checked;
  const { call } = checked;
  const json = jsonOf(body, call);
  if (!json.ok) return json;
  const { values } = path;
  const wrong = addQueryValues(values, operation, given);
  if (wrong !== null) return wrong;
  if (body === undefined) return { ok: true, values, call };
  const read = objectValues(body.fields, json.value);
  return read.ok ? { ok: true, values: { ...values, ...read.values }, call } : read;
}

/** The values of the path and, if the operation has `run`, those of the query. Other operations read their query themselves. */
export function targetValues(operation: HttpOperation, target: string): Read {
  const path = pathValues(operation, target);
  if (!path.ok || operation.run === undefined) return path;
  const given = givenQuery(operation, target);
  return given.ok ? (addQueryValues(path.values, operation, given) ?? path) : given;
}

/** The parameters of a request as text, or the failure for one that the operation does not take. */
export function givenQuery(operation: HttpOperation, target: string) {
  const { query = {}, ignoresParameters } = operation;
  const text = queryOf(target);
  if (text === "") return parseQuery(text, []);
  const listName = Object.entries(query).find(([, field]) => traitsOf(field).isRepeated)?.[0];
  const names = Object.keys(query).filter((name) => name !== listName);
  if (ignoresParameters === undefined) {
    const given = parseQuery(text, names, listName);
    return given.ok ? given : withBodyAdvice(given, operation);
  }
  return parseQuery(firstParameters(text, names, rejectedParameters[ignoresParameters]), names);
}

const rejectedParameters = { unrelated: selectingParameters, ofKeys: placingParameters, all: [] };

/** Keeps the first value of each parameter in `names` or `rejected`, and drops all other parameters. */
function firstParameters(
  query: string,
  names: readonly string[],
  rejected: readonly string[],
): string {
  const kept = new URLSearchParams();
  for (const [name, value] of new URLSearchParams(query)) {
    const namesDefault = name === "keyspace" && value === defaultKeyspace;
    const isKept = names.includes(name) || (rejected.includes(name) && !namesDefault);
    if (isKept && !kept.has(name)) kept.set(name, value);
  }
  return kept.toString();
}

/** Corrects the advice if the unknown parameter is a field of the body. */
function withBodyAdvice(failure: Failure, { body, query = {} }: HttpOperation): Failure {
  const { field = "" } = failure;
  if (!Object.hasOwn(body?.fields ?? {}, field) || Object.hasOwn(query, field)) return failure;
  const detail = `there is no parameter \`${field}\` here; send it as a field of the JSON body`;
  return badRequest(detail, field);
}

function addQueryValues(
  values: Values,
  { query = {} }: HttpOperation,
  given: Exclude<ReturnType<typeof parseQuery>, Failure>,
): Failure | null {
  for (const [name, field] of Object.entries(query)) {
    const read = traitsOf(field).isRepeated
      ? valueOfField(field, name, given.list)
      : valueOfText(field, name, given.parameters.get(name));
    if (!read.ok) return read;
    values[name] = read.value;
  }
  return null;
}

/** Checks the fields of the path. With `onlyFirst`, only those that are checked before the method. */
export function pathValues(operation: HttpOperation, target: string, onlyFirst = false): Read {
  const segments = pathOf(target).split("/");
  const values: Values = {};
  for (const [at, part] of templateOf(operation).split("/").entries()) {
    const name = fieldOfSegment(part) ?? "";
    const field = operation.path?.[name];
    if (field === undefined) continue;
    const { segment, fromPath, isCheckedFirst = false } = traitsOf(field);
    if (onlyFirst && !isCheckedFirst) continue;
    const raw = segment === "rest" ? segments.slice(at).join("/") : (segments[at] ?? "");
    const read = fromPath?.(pathOf(target)) ?? segmentValue(field, name, raw);
    if (!read.ok) return read;
    values[name] = read.value;
  }
  return { ok: true, values };
}

function segmentValue(field: Field, name: string, raw: string) {
  if (traitsOf(field).isEncoded !== true) return valueOfText(field, name, raw);
  const decoded = decodedPath(raw);
  return decoded.ok ? valueOfText(field, name, decoded.text) : { ...decoded, field: name };
}

const noValues = { ok: true, values: {} } as const;

/** Returns a reader of queries, for an operation with `handle`. It spends no time on parameters that are not there. */
export function queryReader<Query extends FieldSet>(fields: Query) {
  const names = Object.keys(fields);
  return (query: string): Result<{ readonly values: Partial<ValuesOf<Query>> }> => {
    if (query === "") return noValues;
    const given = parseQuery(query, names);
    if (!given.ok) return given;
    const values: Values = {};
    for (const [name, text] of given.parameters) {
      const read = valueOfText(fields[name] as Field, name, text);
      if (!read.ok) return read;
      values[name] = read.value;
    }
    return { ok: true, values: values as Partial<ValuesOf<Query>> };
  };
}

type Checked = Result<{ readonly call: CheckedCall }>;

const noBytes = new Uint8Array();

const asRead = (call: Admitted): Checked => ({
  ok: true,
  call: { ...call, body: noBytes, once: {} },
});

function asWrite(operation: HttpOperation, call: Admitted): Checked {
  const { head, target } = call;
  const body = operation.ignoresUnrelatedJson === true ? noBytes : call.body;
  const { refusesKey } = operation;
  if (refusesKey !== undefined && head.headers.has("idempotency-key")) {
    return badRequest(refusesKey, "idempotency-key");
  }
  const write = writeIn({ head, target, body });
  if (!write.ok) return write;
  return { ok: true, call: { ...call, body: write.body, once: write.once } };
}

/** Checks the idempotency key of a write, and that its body has arrived. */
export function writeIn(
  call: Omit<Arrived, "requester">,
): Result<Pick<CheckedCall, "body" | "once">> {
  const { head, target, body } = call;
  if (!isBytes(body)) return body;
  const repeated = idempotencyOf(head, { target, body });
  return repeated.ok ? { ok: true, body, once: repeated.idempotency } : repeated;
}

const notJson: Failure = {
  ok: false,
  code: "unsupported_media_type",
  detail: "the body is not declared as JSON; send JSON with `Content-Type: application/json`",
  field: "content-type",
};

export const declaresJson = ({ headers }: RequestHead): boolean =>
  /^application\/json\s*(;|$)/i.test(headers.get("content-type") ?? "");

export const jsonOfBody = (head: RequestHead, body: Uint8Array, options?: JsonReading) =>
  declaresJson(head) ? parseRequestJson(body, options) : notJson;

function jsonOf(declared: JsonBody<FieldSet> | undefined, { head, body }: CheckedCall) {
  const isLeftOut = declared === undefined || (declared.isOptional === true && body.length === 0);
  return isLeftOut
    ? ({ ok: true, value: {} } as const)
    : (declared.parse ?? jsonOfBody)(head, body);
}

/** `isOptional`: the value of the missing field is undefined. */
function bodyField([name, field]: [string, Field]) {
  const missing = valueOfField(field, name, undefined);
  const isOptional = missing.ok && missing.value === undefined;
  return { name, field, inBody: traitsOf(field).inBody, isOptional };
}

/** A batch has many objects with equal fields, and most fields are missing. */
const bodyFields = new WeakMap<FieldSet, ReturnType<typeof bodyField>[]>();

function bodyFieldsOf(fields: FieldSet): ReturnType<typeof bodyField>[] {
  let known = bodyFields.get(fields);
  if (known === undefined) bodyFields.set(fields, (known = Object.entries(fields).map(bodyField)));
  return known;
}

/** Checks a JSON object by its fields. `path` leads to it within the body, and is empty for the body itself. */
export function objectValues<Set extends FieldSet>(
  fields: Set,
  json: unknown,
  path = "",
): Result<{ readonly values: ValuesOf<Set> }> {
  const read = reading((): Result<{ readonly values: ValuesOf<Set> }> => {
    const given = new Fields(json, path);
    const values: Values = {};
    for (const { name, field, inBody, isOptional } of bodyFieldsOf(fields)) {
      const input = inBody === undefined ? given.get(name) : inBody.read(given, name);
      values[name] = undefined;
      if (input === undefined && isOptional) continue;
      const checked = valueOfField(field, given.path(name), input);
      if (!checked.ok) return checked;
      values[name] = checked.value;
    }
    given.end();
    return { ok: true, values: values as ValuesOf<Set> };
  });
  return read.ok ? read.value : read;
}
