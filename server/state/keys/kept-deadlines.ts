/** A put that keeps a deadline must not bring an expired key back without one, as if a session lived for ever. */

import { rejected } from "../commands/failed.ts";
import { compareKeys } from "../commands/key-range.ts";
import {
  isReadOperation,
  type FailedResult,
  type TransactionCondition,
  type TransactionOperation,
} from "../commands/transaction.ts";
import type { RowReader } from "../rows/rows.ts";

/**
 * Rejects such a put of a missing key, unless its sender may know that the key is missing. `update` and `transact` have a
 * condition on the key or on a list around it, or an earlier write of the key.
 */
export function failureOfKeeping(
  rows: RowReader,
  conditions: readonly TransactionCondition[],
  operations: readonly TransactionOperation[],
): FailedResult | null {
  for (let position = 0; position < operations.length; position++) {
    const put = operations[position];
    if (put?.op !== "put" || put.keepsDeadline !== true) continue;
    const { key } = put;
    if (conditions.some((each) => covers(each, key))) continue;
    if (operations.slice(0, position).some((each) => mayWrite(each, key))) continue;
    if (rows.get(key) === null) return { ...rejected("noDeadlineToKeep", key), position };
  }
  return null;
}

const covers = (condition: TransactionCondition, key: string): boolean =>
  condition.kind === "unchanged"
    ? compareKeys(condition.list.range.start, key) <= 0 &&
      compareKeys(key, condition.list.range.end) < 0
    : condition.key === key;

const mayWrite = (operation: TransactionOperation, key: string): boolean =>
  operation.op === "deleteRange" ||
  ("key" in operation &&
    operation.key === key &&
    operation.op !== "touch" &&
    !isReadOperation(operation));
