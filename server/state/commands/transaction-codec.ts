/**
 * Encodes transactions: `[3, [condition…], [operation…], [operation…]]`. Each condition and each operation
 * is a code, followed by its fields in a fixed order. The domains declare the operations (`operation-codec.ts`).
 * A transaction with `wallMs` has nil and that time before its lists.
 *
 * A later version that adds a condition or an operation must use the next code. At a code that this version
 * does not know, the node stops (`server/state/features/newer-entry.ts`).
 */

import { unreachable } from "../../base/assert.ts";
import * as codec from "./codecs.ts";
import { listStateBytes, readListState, writeListState } from "./list-state.ts";
import { bytesPerUnit, Writer, type Reader } from "./msgpack.ts";
import {
  conditionsMax,
  operationsMax,
  type TransactionCondition,
  type TransactionCommand,
} from "./transaction.ts";
import { formTables } from "./operation-codec.ts";
import { dateMsMax } from "./dates.ts";

export const transactionCode = 3;

/** Maximum bytes of a transaction or a condition besides its texts and values. */
const overheadBytes = 64;

/** The position of a name is its code. Position 0 is not used. */
const conditionCodes = [
  "",
  "exists",
  "revision",
  "createRevision",
  "value",
  "holder",
  "unchanged",
] as const;

// ------------------------------------------------------------------ writing

export function encodeTransaction(transaction: TransactionCommand): Uint8Array {
  const writer = new Writer(transactionBytes(transaction));
  writeTransactionLists(writer.byte(0x94).byte(transactionCode), transaction);
  return writer.done();
}

/** Maximum bytes of the encoded transaction. */
export function transactionBytes({ conditions, then, otherwise }: TransactionCommand): number {
  let bytes = overheadBytes;
  for (const condition of conditions) {
    bytes += overheadBytes + condition.key.length * bytesPerUnit;
    if (condition.kind === "value") bytes += condition.value.byteLength;
    if (condition.kind === "unchanged") bytes += listStateBytes(condition.list);
  }
  const { operations } = formTables();
  for (const operation of then) bytes += operations.bytes(operation);
  for (const operation of otherwise) bytes += operations.bytes(operation);
  return bytes;
}

export function writeTransactionLists(
  writer: Writer,
  { conditions, then, otherwise, wallMs }: TransactionCommand,
): void {
  if (wallMs !== undefined) writer.countOrNil(null).count(wallMs);
  writer.array(conditions.length);
  for (const condition of conditions) writeCondition(writer, condition);
  const { operations } = formTables();
  for (const side of [then, otherwise]) {
    writer.array(side.length);
    for (const operation of side) operations.write(writer, operation);
  }
}

function writeCondition(writer: Writer, condition: TransactionCondition): void {
  const { kind, key, not } = condition;
  writer.byte(conditionCodes.indexOf(kind)).text(key).boolean(not);
  switch (kind) {
    case "exists":
      return;
    case "revision":
    case "createRevision":
      writer.count(condition.revision);
      return;
    case "value":
      writer.bytes(condition.value);
      return;
    case "holder":
      writer.count(condition.token);
      return;
    case "unchanged":
      return writeListState(writer, condition.list);
    default:
      unreachable(kind);
  }
}

// ------------------------------------------------------------------ reading

/** Reads a transaction after its code. Null if the bytes are not valid. */
export function readTransaction(reader: Reader): TransactionCommand | null {
  const transaction = readTransactionLists(reader);
  return reader.isAtEnd ? transaction : null;
}

/** The result is valid unless the reader has failed. */
export function readTransactionLists(reader: Reader): TransactionCommand {
  const wallMs = reader.skipNil() ? reader.count(dateMsMax) : undefined;
  const conditions = reader.list(conditionsMax, readCondition);
  const { operations } = formTables();
  const then = reader.list(operationsMax, operations.read);
  const otherwise = reader.list(operationsMax, operations.read);
  return wallMs === undefined
    ? { op: "transaction", conditions, then, otherwise }
    : { op: "transaction", conditions, then, otherwise, wallMs };
}

function readCondition(reader: Reader): TransactionCondition | null {
  const kind = reader.oneOf(conditionCodes);
  if (kind === null) return null;
  const key = codec.key.read(reader);
  const not = reader.boolean();
  switch (kind) {
    case "exists":
      return { kind, key, not };
    case "revision":
    case "createRevision":
      return { kind, key, not, revision: reader.count() };
    case "value":
      return { kind, key, not, value: codec.value.read(reader) };
    case "holder":
      return { kind, key, not, token: reader.count() };
    case "unchanged":
      return { kind, key, not, list: readListState(reader) };
    default:
      return unreachable(kind);
  }
}
