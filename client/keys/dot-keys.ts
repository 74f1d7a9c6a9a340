/**
 * Writes to the keys `.` and `..`. URL parsers remove them from the end of a path, even if they are escaped, so
 * the client uses transactions. So does the deletion of a typed store that must keep queues (`only-keys.ts`).
 */

import type { Matches } from "../requests/request-parts.ts";
import type { Condition, Operation, Transaction, TransactionResult } from "./transaction.ts";
import type { DeleteOptions, WriteCallOptions } from "../requests/options.ts";
import { KvError } from "../values/error.ts";

export const isDotKey = (key: string): boolean => key === "." || key === "..";

export async function writeDotKey(
  transaction: Transaction,
  operations: readonly (Operation & { readonly key: string })[],
  options: DeleteOptions,
  call: WriteCallOptions = options,
): Promise<TransactionResult> {
  const key = operations[0]?.key ?? ".";
  const conditions = conditionsOf(key, options);
  const answer = await transaction
    .when(...conditions)
    .do(...operations)
    .otherwise({ op: "get", key })
    .commit(call);
  if (answer.succeeded) return answer;
  const [found] = answer.results;
  const revision = found?.op === "get" ? (found.entry?.revision ?? 0) : 0;
  const detail = "the key is not as `ifMatch` or `ifNoneMatch` requires";
  throw new KvError("condition_failed", detail, { outcome: "not_applied", revision });
}

function conditionsOf(key: string, { ifMatch, ifNoneMatch }: Matches): Condition[] {
  const conditions: Condition[] = [];
  const add = (match: number | "*", not: boolean): void => {
    const what = match === "*" ? { exists: true } : { revision: match };
    conditions.push({ key, not, ...what });
  };
  if (ifMatch !== undefined) add(ifMatch, false);
  if (ifNoneMatch !== undefined) add(ifNoneMatch, true);
  return conditions;
}
