/** `POST /v1/txn`: conditions and operations on any keys. All are executed together, in one log entry. */

import type { HttpAnswer } from "../../api/http/answer.ts";
import type { Store } from "../../store/store.ts";
import type { Failure } from "../../store/failure.ts";
import { jsonAnswer, jsonIn, type JsonCall } from "../../api/json-request.ts";
import { methodNotAllowed, problemAnswer } from "../../api/http/problem.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";
import { resultJson, transactionOfJson } from "../../store/format/transaction-json.ts";

const asWrite = { write: true };

export async function answerTransaction(call: JsonCall, store: Store): Promise<HttpAnswer> {
  const { method } = call.head;
  if (method !== "POST") return methodNotAllowed(method, "POST");
  const json = jsonIn(call);
  if (!json.ok) return problemAnswer(json, asWrite);
  const read = transactionOfJson(json.value);
  if (!read.ok) return problemAnswer(read, asWrite);
  const answer = await store.transact(read.value, json.idempotency);
  if (!answer.ok) return problemAnswer(withPath(answer, read.value), asWrite);
  const { succeeded, results, revision } = answer;
  const body = { succeeded, results: results.map(resultJson), revision };
  return jsonAnswer(200, body, { "X-KV-Revision": String(revision) });
}

/**
 * Adds the path to the operation that failed, such as `then[2].by`. The store reports only the number of the
 * operation. If both sides have an operation with that number, the path is unknown.
 */
function withPath(failure: Failure, { conditions, then, otherwise }: TransactionCommand): Failure {
  const number = /^operation (\d+): /.exec(failure.detail)?.[1];
  if (number === undefined) return failure;
  const at = Number(number) - 1;
  const mayBeThen = at < then.length;
  const mayBeElse = at < otherwise.length && conditions.length > 0;
  if (mayBeThen === mayBeElse) return failure;
  const operation = `${mayBeThen ? "then" : "else"}[${at}]`;
  return { ...failure, field: failure.field ? `${operation}.${failure.field}` : operation };
}
