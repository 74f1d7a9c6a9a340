/**
 * Writes a transaction as the body of a request. A node binds an idempotency key to the bytes of the body. So these
 * bytes must not depend on how the transaction was spelled, nor on the version of `kv`.
 */

import { Buffer } from "node:buffer";
import type {
  RequestedOperation,
  RequestedTransaction,
} from "../../api/operations/requested-transaction.ts";
import { AssertionError, unreachable } from "../../base/assert.ts";
import { jobJsonOf } from "../jobs/store/job-fields.ts";
import { streamOperationJson } from "../streams/store/stream-json.ts";
import { listConditionJson } from "../../store/format/list-condition.ts";
import { afterEveryKey } from "../../state/commands/key-range.ts";
import type { TransactionCondition } from "../../state/commands/transaction.ts";

/** The JSON that `requestedTransactionOf` reads. */
export function transactionJson({ conditions, then, otherwise }: RequestedTransaction): object {
  return {
    if: conditions.map(conditionJson),
    then: then.map(operationJson),
    else: otherwise.map(operationJson),
  };
}

const inBase64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64");

function conditionJson(condition: TransactionCondition): object {
  const { key, not, kind } = condition;
  switch (kind) {
    case "exists":
      return { key, exists: true, not };
    case "revision":
    case "createRevision":
      return { key, [kind]: condition.revision, not };
    case "value":
      return { key, valueBase64: inBase64(condition.value), not };
    case "unchanged":
      return listConditionJson(condition);
    case "holder": {
      const slash = key.indexOf("/");
      return { [key.slice(0, slash)]: key.slice(slash + 1), token: condition.token, not };
    }
    default:
      return unreachable(kind);
  }
}

const msText = (ms: number | undefined): string | undefined =>
  ms === undefined ? undefined : `${ms}ms`;

export function operationJson(operation: RequestedOperation): object {
  const { op } = operation;
  switch (op) {
    case "put": {
      const { key, value, contentType } = operation;
      const type = contentType ?? undefined;
      const { lease, expiresAtMs: expiresAt } = operation;
      const ttl = operation.keepsDeadline ? "keep" : msText(operation.ttlMs);
      const lasts = { ttl, expiresAt, lease };
      return { op, key, valueBase64: inBase64(value), contentType: type, ...lasts };
    }
    case "addJob":
      return { op, queue: operation.queue, ...jobJsonOf(operation) };
    case "finishJob": {
      const { queue, token, result } = operation;
      if (result === null) return { op, queue, token };
      const contentType = result.contentType ?? undefined;
      return { op, queue, token, resultBase64: inBase64(result.value), contentType };
    }
    case "stream":
      return streamOperationJson(operation);
    case "putStep":
      return { op, queue: operation.queue, token: operation.token, ...operation.step };
    case "append":
      return { op, key: operation.key, valueBase64: inBase64(operation.value) };
    case "max":
    case "min":
      return { op, key: operation.key, value: operation.value.toString() };
    case "incr": {
      const { key, by, min, max } = operation;
      const bounds = { min: min?.toString(), max: max?.toString() };
      return { op, key, by: by.toString(), ...bounds, ttl: msText(operation.ttlMs) };
    }
    case "touch": {
      const { key, ttlMs, expiresAtMs: expiresAt } = operation;
      return expiresAt === undefined
        ? { op, key, ttl: msText(ttlMs) ?? "none" }
        : { op, key, expiresAt };
    }
    case "range":
    case "deleteRange": {
      const { range, limit } = operation;
      // No valid key is as long as this end. Without an end, a range ends after the last key.
      const end = range.end === afterEveryKey ? undefined : range.end;
      return { op, start: range.start, end, limit: limit ?? undefined };
    }
    case "get":
    case "getdel":
    case "delete":
    case "revision":
      return { op, key: operation.key };
    default:
      throw new AssertionError(`${op} has routes of its own`);
  }
}
