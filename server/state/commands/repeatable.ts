/** Commands that a node may send to a new leader although the old one may have taken them. */

import { decodeCommand } from "./command-codec.ts";
import type { TransactionOperation, TransactionCommand } from "./transaction.ts";

const isRead = ({ op }: TransactionOperation): boolean =>
  op === "get" || op === "revision" || op === "range";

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
  if ([...then, ...otherwise].every(isRead)) return true;
  return (
    conditions.length === 0 &&
    then.every((operation) => operation.op === "leaseRenew" || isRead(operation))
  );
}
