/**
 * `POST /v1/kv/KEY?op=…`: changes a value in place, in one log entry. So clients that change a key at the same
 * time need no lock and no retry.
 */

import { durationForm } from "../../store/format/duration.ts";
import type { HttpAnswer, RequestHead } from "../../api/http/answer.ts";
import { type AtomicOperation, atomicOperations } from "../../store/options.ts";
import type { Store } from "../../store/store.ts";
import { type Failure, type Result, badRequest, invalidValue } from "../../store/failure.ts";
import { idempotencyOf } from "../../api/headers.ts";
import { integerJson, valueJson } from "../../store/format/json-row.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { parseQuery, parseTtl, type Parameters } from "../../api/query.ts";
import type { Row } from "../../state/commands/row.ts";
import { parseInteger } from "../../state/commands/integer.ts";
import type { TransactionOperationResult } from "../../state/commands/transaction.ts";

/** The parameters of each operation. */
const parametersOf: Readonly<Record<AtomicOperation["op"], readonly string[]>> = {
  incr: ["op", "by", "min", "max", "ttl"],
  max: ["op", "value"],
  min: ["op", "value"],
  append: ["op", "value"],
  getdel: ["op"],
  touch: ["op", "ttl"],
};

const opNames = atomicOperations.join(", ");
const asWrite = { write: true };

const isAtomic = (op: string): op is AtomicOperation["op"] => Object.hasOwn(parametersOf, op);

export interface AtomicCall {
  readonly head: RequestHead;
  readonly target: string;
  readonly key: string;
  readonly query: string;
  readonly body: Uint8Array | Failure;
  /** Makes the answer that a GET of the row would get. */
  readonly rowAnswer: (row: Row) => HttpAnswer;
}

export async function answerAtomic(call: AtomicCall, store: Store): Promise<HttpAnswer> {
  const read = operationOf(call);
  if (!read.ok) return problemAnswer(read, asWrite);
  if (!(call.body instanceof Uint8Array)) return problemAnswer(call.body, asWrite);
  const repeated = idempotencyOf(call.head, { target: call.target, body: call.body });
  if (!repeated.ok) return problemAnswer(repeated, asWrite);
  const answer = await store.atomic(read.operation, repeated.idempotency);
  if (!answer.ok) return problemAnswer(answer, asWrite);
  const { result, revision } = answer;
  const headers = { "X-KV-Revision": String(revision) };
  if (result.op === "getdel") {
    if (result.row === null) return problemAnswer(notFound, { write: true, headers });
    const { status, headers: described, body } = call.rowAnswer(result.row);
    return { status, headers: { ...described, ...headers }, body };
  }
  if (result.op !== "touch") return jsonAnswer(call.key, result);
  if (result.row === null) return problemAnswer(noKey, { write: true, headers });
  return jsonAnswer(call.key, { op: "append", ...result.row });
}

function jsonAnswer(key: string, result: TransactionOperationResult): HttpAnswer {
  const revision = "revision" in result ? result.revision : null;
  const body = JSON.stringify({ key, ...shown(result), revision });
  const etag = `"${revision}"`;
  return {
    status: 200,
    headers: {
      "Content-Type": "application/json",
      "X-Content-Type-Options": "nosniff",
      ETag: etag,
      "X-KV-Revision": String(revision),
    },
    body,
  };
}

function shown(result: TransactionOperationResult): object {
  if (result.op === "append") return valueJson(result.value);
  return "value" in result ? { value: integerJson(result.value) } : {};
}

const noKey: Failure = {
  ok: false,
  code: "not_found",
  detail: "the key does not exist, so it has no TTL to change",
};

const notFound: Failure = {
  ok: false,
  code: "not_found",
  detail: "the key does not exist, so nothing was deleted",
};

function operationOf(call: AtomicCall): Result<{ readonly operation: AtomicOperation }> {
  const op = /(?:^|&)op=([^&]*)/.exec(call.query)?.[1];
  if (op === undefined) {
    return badRequest(`\`op\` is missing; use one of ${opNames}, or PUT to store a value`, "op");
  }
  if (!isAtomic(op)) return invalidValue("op", op, `one of ${opNames}`);
  const parsed = parseQuery(call.query, parametersOf[op]);
  if (!parsed.ok) return parsed;
  if (!(call.body instanceof Uint8Array)) return call.body;
  if (op !== "append" && call.body.byteLength > 0) {
    return badRequest(
      `\`${op}\` takes no body; use parameters: ${parametersOf[op].join(", ")}`,
      "body",
    );
  }
  const ttl = parseTtl(call.head, parsed.parameters);
  if (!ttl.ok) return ttl;
  if (op !== "incr" && op !== "touch" && ttl.ttlMs !== undefined) {
    return badRequest(`\`${op}\` does not change the TTL; remove X-TTL, or use \`touch\``, "x-ttl");
  }
  const { parameters } = parsed;
  return withParameters(op, call.key, { parameters, body: call.body, ttlMs: ttl.ttlMs });
}

interface Given {
  readonly parameters: Parameters;
  readonly body: Uint8Array;
  readonly ttlMs: number | undefined;
}

function withParameters(
  op: AtomicOperation["op"],
  key: string,
  given: Given,
): Result<{ readonly operation: AtomicOperation }> {
  switch (op) {
    case "getdel":
      return { ok: true, operation: { op, key } };
    case "append":
      return append(key, given);
    case "incr":
      return increment(key, given);
    case "touch":
      if (given.ttlMs === undefined) {
        return badRequest(`\`ttl\` is missing; use ${durationForm}`, "ttl");
      }
      return { ok: true, operation: { op, key, ttlMs: given.ttlMs } };
    default: {
      const value = integerIn(given.parameters, "value");
      if (!value.ok) return value;
      if (value.value === null) {
        return badRequest(`\`value\` is missing; use ${integerForm}`, "value");
      }
      return { ok: true, operation: { op, key, value: value.value } };
    }
  }
}

function append(
  key: string,
  { parameters, body }: { readonly parameters: Parameters; readonly body: Uint8Array },
): Result<{ readonly operation: AtomicOperation }> {
  const text = parameters.get("value");
  if (text !== undefined && body.byteLength > 0) {
    return badRequest("there is text in the body and in `value`; give one of them", "value");
  }
  const value = text === undefined ? body : new TextEncoder().encode(text);
  return { ok: true, operation: { op: "append", key, value } };
}

function increment(
  key: string,
  { parameters, ttlMs }: Given,
): Result<{ readonly operation: AtomicOperation }> {
  const [by, min, max] = [
    integerIn(parameters, "by"),
    integerIn(parameters, "min"),
    integerIn(parameters, "max"),
  ] as const;
  if (!by.ok) return by;
  if (!min.ok) return min;
  if (!max.ok) return max;
  if (min.value !== null && max.value !== null && min.value > max.value) {
    return badRequest("`max` is less than `min`; exchange them", "max");
  }
  const bounds = { min: min.value, max: max.value };
  const operation = { op: "incr", key, by: by.value ?? 1n, ...bounds } as const;
  return { ok: true, operation: ttlMs === undefined ? operation : { ...operation, ttlMs } };
}

const integerForm = "a decimal integer of 64 bits";

/** Null if the parameter is missing. */
function integerIn(
  parameters: Parameters,
  name: string,
): Result<{ readonly value: bigint | null }> {
  const text = parameters.get(name);
  if (text === undefined) return { ok: true, value: null };
  const value = parseInteger(text);
  if (value !== null) return { ok: true, value };
  return invalidValue(name, text, integerForm);
}
