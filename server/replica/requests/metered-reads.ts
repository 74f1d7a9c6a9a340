/** Keeps a query within the allowance of its read, and counts the bytes of its result (`server/budget/response-budget.ts`). */

import { isBytes } from "../../../client/wire/realms.ts";
import { assert } from "../../base/assert.ts";
import type { Query, QueryResult } from "../../state/commands/command.ts";
import { compareKeys } from "../../state/commands/key-range.ts";
import { resultBytesOf, rowBytesOf } from "../../state/commands/result-bytes.ts";
import {
  resultBytesMax,
  type TransactionCommand,
  type TransactionOperation,
} from "../../state/commands/transaction.ts";
import type { Result } from "../../store/failure.ts";
import { noResponseRoom, type ReadMeter, type RoomWait } from "../../budget/response-budget.ts";
import {
  lookUpVersions,
  type PastReplica,
  type VersionsAnswer,
  type VersionsQuery,
} from "./past-reads.ts";
import type { BatchedResult } from "../../state/commands/batch.ts";
import type { Row } from "../../state/commands/row.ts";
import type { GetManyAnswer, TransactEachAnswer } from "../../store/store.ts";
import { declaredQuery } from "../../state/declared/query.ts";

/** Fails if the result exceeds the allowance. The budget then calls the read again. */
export function lookUpMetered<T extends { readonly answer: QueryResult }>(
  meter: ReadMeter,
  query: Query,
  lookUp: (query: Query) => Result<T>,
): Result<T> {
  const limited = limitedTo(query, meter.bytesMax - meter.bytes);
  const found = lookUp(limited);
  if (!found.ok) return found;
  meter.bytes += bytesOf(found.answer);
  if (limited !== query && isCut(limited, found.answer)) exceed(meter);
  return meter.bytes > meter.bytesMax ? noResponseRoom : found;
}

export function lookUpVersionsMetered(
  meter: ReadMeter,
  past: PastReplica,
  query: VersionsQuery,
): VersionsAnswer {
  const bytesMax = Math.min(query.bytesMax, meter.bytesMax);
  const found = lookUpVersions(past, { ...query, bytesMax });
  if (!found.ok) return found;
  const { versions, more } = found;
  for (const { row } of versions) meter.bytes += row === null ? query.key.length : rowBytesOf(row);
  if (bytesMax < query.bytesMax && more && versions.length < query.limit) exceed(meter);
  return found;
}

/**
 * Counts what a transaction that writes would return now. Its real result is known only when it is applied, and cannot be
 * read again then.
 */
export function estimateResult(
  meter: ReadMeter,
  { then, otherwise }: TransactionCommand,
  lookUp: (query: Query) => Result<{ readonly answer: QueryResult }>,
): void {
  const operations = [...then, ...otherwise];
  const reads = operations.flatMap(readsOf);
  const writtenBytes = reads.reduce((sum, read) => sum + writtenBytesOf(read, operations), 0);
  meter.bytes += Math.min(resultBytesMax, writtenBytes);
  if (meter.bytes > meter.bytesMax) return;
  const transaction = { op: "transaction", conditions: [], then: reads, otherwise: [] } as const;
  const found = lookUpMetered(meter, { type: "transaction", reads: transaction }, lookUp);
  // Both sides together may read more than a transaction can.
  if (found.ok && found.answer.type === "transaction" && found.answer.result.op === "failed") {
    meter.bytes += resultBytesMax;
  }
}

/** Whether the result of a transaction can have values. */
export const returnsValues = ({ then, otherwise }: TransactionCommand): boolean =>
  then.some(returnsValue) || otherwise.some(returnsValue);

const returnsValue = ({ op }: TransactionOperation): boolean =>
  op === "get" || op === "range" || op === "getdel" || op === "touch" || op === "append";

/** A read that returns about as much as the operation. */
function readsOf(operation: TransactionOperation): TransactionOperation[] {
  if (!returnsValue(operation)) return [];
  return ["key" in operation ? { op: "get", key: operation.key } : operation];
}

/** The bytes that `operations` write to the keys of `read`. */
function writtenBytesOf(
  read: TransactionOperation,
  operations: readonly TransactionOperation[],
): number {
  const isRead = (key: string): boolean =>
    read.op === "range"
      ? compareKeys(key, read.range.start) >= 0 && compareKeys(key, read.range.end) < 0
      : "key" in read && read.key === key;
  let bytes = 0;
  for (const each of operations) {
    if ((each.op === "put" || each.op === "append") && isRead(each.key)) bytes += each.value.length;
  }
  return bytes;
}

/** The values in a transaction stay in memory while it waits. */
export function waitOf({ conditions, then, otherwise }: TransactionCommand): RoomWait {
  let bytes = 0;
  for (const part of [...conditions, ...then, ...otherwise]) {
    if ("value" in part && isBytes(part.value)) bytes += part.value.byteLength;
  }
  return { heldBytes: bytes };
}

/** Marks a read that has stopped because of its allowance. */
function exceed(meter: ReadMeter): void {
  meter.bytes = Math.max(meter.bytes, meter.bytesMax + 1);
}

function limitedTo(query: Query, bytesMax: number): Query {
  if (bytesMax === Infinity) return query;
  if (query.type === "transaction") return { ...query, bytesMax };
  return query.type === "list" && query.bytesMax > bytesMax ? { ...query, bytesMax } : query;
}

/** Whether the result has ended because of its limit of bytes. */
function isCut(query: Query, result: QueryResult): boolean {
  if (result.type === "transaction") return result.result.op === "failed";
  if (result.type !== "list" || query.type !== "list") return false;
  const { more, rest, rows, prefixes } = result;
  return more && rest === null && rows.length + prefixes.length < query.limit;
}

function bytesOf(result: QueryResult): number {
  switch (result.type) {
    case "get":
      return rowBytesOf(result.row);
    case "list":
      return result.rows.reduce((sum, row) => sum + rowBytesOf(row), lengthOf(result.prefixes));
    case "transaction":
      return resultBytesOf(result.result);
    case "count":
      return 0;
    default:
      return declaredQuery(result.type).bytesOf(result);
  }
}

const lengthOf = (texts: readonly string[]): number =>
  texts.reduce((sum, text) => sum + text.length, 0);

export type AnswerOfQuery = (query: Query) => Result<{ readonly answer: QueryResult }>;

/**
 * Reads several keys, or runs several transactions that only read, at one moment, up to a maximum size.
 * Stops before the row with which the values would have more than `bytesMax`, but not before the first one.
 */
export function readRows(
  keys: readonly string[],
  look: AnswerOfQuery,
  bytesMax: number,
): GetManyAnswer {
  const rows: (Row | null)[] = [];
  let bytesLeft = bytesMax;
  for (const key of keys) {
    const found = look({ type: "get", key });
    if (!found.ok) return found;
    assert(found.answer.type === "get", "the result is that of a get");
    const { row } = found.answer;
    bytesLeft -= row === null ? 0 : row.value.byteLength;
    if (bytesLeft < 0 && rows.length > 0) break;
    rows.push(row);
  }
  return { ok: true, rows };
}

/** Stops before the result with which the values would have more than `bytesMax`, but not before the first one. */
export function readResults(
  transactions: readonly TransactionCommand[],
  look: AnswerOfQuery,
  bytesMax: number,
): TransactEachAnswer {
  const results: BatchedResult[] = [];
  let bytesLeft = bytesMax;
  for (const reads of transactions) {
    const found = look({ type: "transaction", reads });
    if (!found.ok) return found;
    assert(found.answer.type === "transaction", "the result is that of a transaction");
    const { result } = found.answer;
    // A transaction fails only if it has read too much.
    if (result.op === "failed") bytesLeft = -1;
    for (const each of result.op === "failed" ? [] : result.results) {
      if (each.op === "get") bytesLeft -= each.row?.value.byteLength ?? 0;
    }
    if (bytesLeft < 0 && results.length > 0) break;
    results.push(result);
  }
  return { ok: true, results };
}
