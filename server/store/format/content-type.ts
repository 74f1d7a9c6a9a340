/** The default content type of values that are typed at the prompt or passed to a shell command. */

import { textIfUtf8 } from "./json-row.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";

const text = "text/plain; charset=utf-8";

/**
 * Text gets a text type, so that browsers show it and JSON answers contain it as a string. Other bytes
 * get no type; over HTTP they are `application/octet-stream`.
 */
export const contentTypeOf = (value: Uint8Array): string | null =>
  !value.includes(0) && textIfUtf8(value) !== undefined ? text : null;

/** Adds the default content type to each `put` that has none. */
export function typedTransaction(transaction: TransactionCommand): TransactionCommand {
  const typed = (operations: TransactionCommand["then"]): TransactionCommand["then"] =>
    operations.map((operation) =>
      operation.op === "put" && operation.contentType === null
        ? { ...operation, contentType: contentTypeOf(operation.value) }
        : operation,
    );
  const { then, otherwise } = transaction;
  return { ...transaction, then: typed(then), otherwise: typed(otherwise) };
}
