/**
 * Writes a transaction as the body of a request. A node binds an idempotency key to the bytes of the body. So these
 * bytes must not depend on how the transaction was spelled, nor on the version of `kv`.
 */

import { Buffer } from "node:buffer";
import {
  isOfLog,
  translatedOperation,
  type RequestedOperation,
  type RequestedTransaction,
} from "../../api/operations/requested-transaction.ts";
import { AssertionError, unreachable } from "../../base/assert.ts";
import { listConditionJson } from "../../store/format/list-condition.ts";
import type { TransactionCondition } from "../../state/commands/transaction.ts";
import { declarationOf } from "../../state/keys/log-operation.ts";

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

export function operationJson(operation: RequestedOperation): object {
  const json = isOfLog(operation)
    ? declarationOf(operation).json?.write?.(operation)
    : translatedOperation(operation)?.write(operation);
  if (json === undefined) throw new AssertionError(`${operation.op} has routes of its own`);
  return json;
}
