/**
 * Encodes batches: `[9, after or nil, hasNext, [transaction…]]`. Each transaction is its three lists
 * (`transaction-codec.ts`).
 */

import { areIndependent, batchTransactionsMax, type BatchCommand } from "./batch.ts";
import { requestKeyBytesMax } from "./command.ts";
import { fieldBytes, Writer, type Reader } from "./msgpack.ts";
import {
  readTransactionLists,
  transactionBytes,
  writeTransactionLists,
} from "./transaction-codec.ts";

export const batchCode = 9;

/** Bytes of a batch besides `after` and its transactions. */
const overheadBytes = 6;

export function encodeBatch({ transactions, after, hasNext }: BatchCommand): Uint8Array {
  // A request key is ASCII.
  let bytes = overheadBytes + fieldBytes(after?.length ?? 0);
  for (const transaction of transactions) bytes += transactionBytes(transaction);
  const writer = new Writer(bytes);
  writer.byte(0x94).byte(batchCode).textOrNil(after).boolean(hasNext).array(transactions.length);
  for (const transaction of transactions) writeTransactionLists(writer, transaction);
  return writer.done();
}

/** Reads a batch after its code. Null if the bytes are not valid, or if its transactions may not share an entry. */
export function readBatchCommand(reader: Reader): BatchCommand | null {
  const after = reader.textOrNil(requestKeyBytesMax);
  const hasNext = reader.boolean();
  const transactions = reader.list(batchTransactionsMax, readTransactionLists);
  const isValid = reader.isAtEnd && after !== "" && areIndependent(transactions);
  return isValid ? { op: "batch", transactions, after, hasNext } : null;
}
