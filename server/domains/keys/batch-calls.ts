/**
 * The form of `POST /v1/batch/calls`: small writes of any kind, each with its own result or failure. The body is that of
 * every batch (`batch-body.ts`). Each item stands for a request of its own, and gets what that request would get:
 *
 *     calls     [["put","a",5,{"ttl":"30s"}],["incr","n"],["incr","n"],["delete","c",{"ifMatch":7}]]⏎hello
 *     answer    [[12],[12,1],[13,2],{"status":412,"code":"condition_failed",…}]⏎
 *
 * `POST /v1/batch/queries` has the same form. Its items are transactions that only read.
 */

import { failedCondition, type Conditions } from "../../api/headers.ts";
import { jsonBody, type BodyPieces } from "../../api/http/pieces.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import {
  isForLog,
  outlineOf,
  requestedTransactionOf,
  resultsJson,
  type RequestedTransaction,
} from "../../api/operations/requested-transaction.ts";
import { assert, must, unreachable } from "../../base/assert.ts";
import {
  atomicAnswer,
  conditionally,
  deleteAnswer,
  putAnswer,
  transactionAnswer,
} from "../../replica/requests/command-answers.ts";
import { batchPartsMax, fitsInBatch, type BatchedResult } from "../../state/commands/batch.ts";
import { readsOnly, transactionOf } from "../../state/commands/transaction.ts";
import { badRequest, invalidValue, type Failure, type Result } from "../../store/failure.ts";
import { Fields, reading } from "../../store/format/json-fields.ts";
import { integerJson } from "../../store/format/json-row.ts";
import type { Match } from "../../store/options.ts";
import { keyOfItem, batchItemsIn } from "./batch-body.ts";
import { pathIn } from "./transaction.ts";
import { isCount } from "../../base/json.ts";
import { readIncrement, readLifetime } from "./operation-json.ts";

export interface BatchCall {
  readonly op: "put" | "delete" | "incr" | "txn";
  readonly transaction: RequestedTransaction;
  /** The conditions of a put or a delete. */
  readonly conditions: Conditions;
}

export const callForms =
  '`["put", KEY, BYTES, OPTIONS?]`, `["delete", KEY, OPTIONS?]`, `["incr", KEY, OPTIONS?]` or `["txn", TRANSACTION]`';

const unconditional: Conditions = {};

/** Reads a batch of calls. The values are views of `body`. */
export function callsIn(body: Uint8Array): Result<{ readonly calls: readonly BatchCall[] }> {
  const batch = batchItemsIn(body, callOf, { mayBeEmpty: true });
  return batch.ok ? { ok: true, calls: batch.items } : batch;
}

/** Reads a batch of queries. */
export function queriesIn(body: Uint8Array): ReturnType<typeof callsIn> {
  const batch = callsIn(body);
  const at = batch.ok
    ? batch.calls.findIndex(({ transaction }) => !isForLog(transaction) || !readsOnly(transaction))
    : -1;
  if (at < 0) return batch;
  const problem = "is not a transaction that only reads; send it to /v1/batch/calls";
  return badRequest(`\`[${at}]\` ${problem}`, `[${at}]`);
}

/** `name` is the path to the item. */
function callOf(
  item: unknown,
  name: string,
  nextValue: (bytes: number) => Uint8Array,
): BatchCall | Failure {
  const parts: readonly unknown[] = Array.isArray(item) ? item : [];
  const [op, subject, bytes] = parts;
  if (op === "txn" && parts.length === 2) return transactionCall(subject, name);
  const isPut = op === "put" && isCount(bytes);
  const optionsAt = isPut ? 3 : 2;
  if (!(isPut || op === "delete" || op === "incr") || parts.length > optionsAt + 1) {
    return invalidValue(name, item, callForms);
  }
  const found = keyOfItem(subject, name);
  if (!found.ok) return found;
  const { key } = found;
  const read = reading((): BatchCall => {
    const fields = new Fields(parts.length > optionsAt ? parts[optionsAt] : {}, name);
    const call = isPut
      ? putCall(fields, key, nextValue(bytes))
      : op === "incr"
        ? incrementCall(fields, key)
        : conditionalCall(fields, { op: "delete", key });
    fields.end();
    return call;
  });
  return read.ok ? read.value : read;
}

const putCall = (fields: Fields, key: string, value: Uint8Array): BatchCall =>
  conditionalCall(
    fields,
    readLifetime(fields, { op: "put", key, value, contentType: fields.contentType() }),
  );

function conditionalCall(
  fields: Fields,
  operation: Parameters<typeof conditionally>[0],
): BatchCall {
  const ifMatch = matchIn(fields, "ifMatch");
  const ifNoneMatch = matchIn(fields, "ifNoneMatch");
  const { op } = operation;
  if (ifMatch === undefined && ifNoneMatch === undefined) {
    return { op, transaction: transactionOf([], operation), conditions: unconditional };
  }
  const conditions: { ifMatch?: Match; ifNoneMatch?: Match } = {};
  if (ifMatch !== undefined) conditions.ifMatch = ifMatch;
  if (ifNoneMatch !== undefined) conditions.ifNoneMatch = ifNoneMatch;
  return { op, transaction: conditionally(operation, conditions), conditions };
}

function matchIn(fields: Fields, name: string): Match | undefined {
  const match = fields.get(name);
  if (match === undefined || match === "*") return match;
  return fields.count(name, { max: Number.MAX_SAFE_INTEGER });
}

function incrementCall(fields: Fields, key: string): BatchCall {
  const operation = readIncrement(fields, key);
  const { min, max } = operation;
  if (min !== null && max !== null && min > max) {
    fields.fail("max", "is less than `min`; exchange them");
  }
  return { op: "incr", transaction: transactionOf([], operation), conditions: unconditional };
}

function transactionCall(json: unknown, name: string): BatchCall | Failure {
  const read = requestedTransactionOf(json, name);
  if (!read.ok) return read;
  const transaction = read.value;
  if (fitsInBatch(outlineOf(transaction)))
    return { op: "txn", transaction, conditions: unconditional };
  const problem = `has a range, a signal, a cancellation, or more than ${batchPartsMax} conditions and operations`;
  return badRequest(`\`${name}\` ${problem}; send it to /v1/txn`, name);
}

/** The answer to a batch of queries. A query has no result if the answer has no room for it. */
export function queriesBody(
  calls: readonly BatchCall[],
  results: readonly BatchedResult[],
): string | BodyPieces {
  const items = calls.map(({ transaction }, at) => {
    const result = results[at];
    return result === undefined ? 0 : transactionItem(transaction, result);
  });
  return jsonBody(items, "\n");
}

export function callsBody(calls: readonly BatchCall[], results: readonly BatchedResult[]): string {
  const items = calls.map((call, at) => itemOf(call, must(results[at], "each call has a result")));
  return `[${items.join(",")}]\n`;
}

function itemOf({ op, transaction, conditions }: BatchCall, result: BatchedResult): string {
  switch (op) {
    case "put": {
      const answer = putAnswer(result);
      return answer.ok ? `[${answer.revision}]` : writeProblem(answer, conditions);
    }
    case "delete": {
      const answer = deleteAnswer(result);
      return answer.ok
        ? `[${answer.revision},${answer.deleted}]`
        : writeProblem(answer, conditions);
    }
    case "incr": {
      const answer = atomicAnswer(result);
      if (!answer.ok) return problemText(answer);
      assert(answer.result.op === "incr", "the result is that of an increment");
      return JSON.stringify([answer.result.revision, integerJson(answer.result.value)]);
    }
    case "txn":
      return JSON.stringify(transactionItem(transaction, result));
    default:
      return unreachable(op);
  }
}

function transactionItem(transaction: RequestedTransaction, result: BatchedResult): unknown {
  const answer = transactionAnswer(result);
  if (!answer.ok) return JSON.parse(problemText({ ...answer, ...pathIn(answer, transaction) }));
  return [answer.revision, answer.succeeded, resultsJson(transaction, answer)];
}

function writeProblem(failure: Failure, conditions: Conditions): string {
  const isUnmet = failure.code === "condition_failed";
  const field = isUnmet ? failedCondition(conditions, failure.revision) : undefined;
  return problemText(field === undefined ? failure : { ...failure, field });
}

const problemText = (failure: Failure): string =>
  problemAnswer(failure, { write: true }).body as string;
