/** Commands that a node may send to a new leader although the old one may have taken them. */

import { decodeCommand } from "./command-codec.ts";
import { isReadOperation, type TransactionCommand } from "./transaction.ts";

/**
 * Whether executing `command` twice has the effect of executing it once, even if other commands run in
 * between. This is false for a put: the second one could overwrite a value that another client has written
 * since.
 */
export function isRepeatable(command: Uint8Array): boolean {
  const decoded = decodeCommand(command);
  if (decoded.op === "once") return true;
  return decoded.op === "transaction" && isRepeatableTransaction(decoded);
}

/**
 * True for reads, and for renewing a lease, which at worst lives a little longer. With conditions a renewal
 * is not repeatable, because the second result could say that a condition does not hold any more.
 */
function isRepeatableTransaction({ conditions, then, otherwise }: TransactionCommand): boolean {
  if ([...then, ...otherwise].every(isReadOperation)) return true;
  return (
    conditions.length === 0 &&
    then.every((operation) => operation.op === "leaseRenew" || isReadOperation(operation))
  );
}
