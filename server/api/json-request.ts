/** Shared by the routes whose requests have a body that is not a value, mostly a JSON object. */

import type { HttpAnswer, RequestHead } from "./http/answer.ts";
import { type Failure, type Result } from "../store/failure.ts";
import { idempotencyOf, unsupportedHeader, type Idempotency } from "./headers.ts";
import { parseJson } from "../store/format/json-fields.ts";
import { queryOf } from "../store/format/key-path.ts";
import { parseQuery, type Parameters } from "./query.ts";

export interface JsonCall {
  readonly head: RequestHead;
  readonly target: string;
  readonly body: Uint8Array | Failure;
}

interface Write {
  readonly parameters: Parameters;
  readonly idempotency: Idempotency;
}

const notJson: Failure = {
  ok: false,
  code: "unsupported_media_type",
  detail: "the body is not declared as JSON; send JSON with `Content-Type: application/json`",
  field: "content-type",
};

/** Reads the parts that all writes have: parameters, of which only `names` are allowed, and perhaps an idempotency key. */
export function writeIn(
  { head, target, body }: JsonCall,
  names: readonly string[] = [],
): Result<Write & { readonly bytes: Uint8Array }> {
  const parsed = parseQuery(queryOf(target), names);
  if (!parsed.ok) return parsed;
  const unsupported = unsupportedHeader(head);
  if (unsupported !== null) return unsupported;
  if (!(body instanceof Uint8Array)) return body;
  const repeated = idempotencyOf(head, { target, body });
  return repeated.ok ? { ...parsed, ...repeated, bytes: body } : repeated;
}

/** Reads a write with a JSON body. */
export function jsonIn(
  call: JsonCall,
  names: readonly string[] = [],
): Result<Write & { readonly value: unknown }> {
  const write = writeIn(call, names);
  if (!write.ok) return write;
  const json = jsonOfBody(call.head, write.bytes);
  return json.ok ? { ...write, value: json.value } : json;
}

export function jsonOfBody(
  { headers }: RequestHead,
  body: Uint8Array,
): Result<{ readonly value: unknown }> {
  const isJson = /^application\/json\s*(;|$)/i.test(headers.get("content-type") ?? "");
  return isJson ? parseJson(body) : notJson;
}

export function jsonAnswer(
  status: number,
  value: object,
  headers: Readonly<Record<string, string>> = {},
): HttpAnswer {
  return {
    status,
    headers: {
      "Content-Type": "application/json",
      "X-Content-Type-Options": "nosniff",
      "Cross-Origin-Resource-Policy": "same-origin",
      "Cache-Control": "no-store",
      ...headers,
    },
    body: JSON.stringify(value),
  };
}
