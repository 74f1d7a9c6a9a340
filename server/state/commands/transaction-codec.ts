/**
 * Encodes transactions: `[3, [condition…], [operation…], [operation…]]`. Each condition and each operation
 * is a code, followed by its fields in a fixed order.
 *
 * A later version that adds a condition or an operation must use the next code. At a code that this version
 * does not know, the node stops (`server/state/features/newer-entry.ts`).
 */

import { isBytes } from "../../../client/wire/realms.ts";
import { unreachable } from "../../base/assert.ts";
import { ttlMsMax } from "./command.ts";
import { dateMsMax, dateMsMin, type NewDeadline } from "./dates.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax, type Row } from "./row.ts";
import { neverMs, partsOfToken } from "../../domains/jobs/state/job-rows.ts";
import { listStateBytes, readListState, writeListState } from "./list-state.ts";
import { moveBytes, readMove, writeMove } from "../../domains/jobs/state/move-codec.ts";
import { bytesPerUnit, fieldBytes, isKey, Writer, type Reader } from "./msgpack.ts";
import {
  readStreamOperation,
  streamFieldBytes,
  writeStreamOperation,
} from "../../domains/streams/state/stream.ts";
import type { KeyRange } from "./key-range.ts";
import {
  conditionsMax,
  operationsMax,
  rangeRowsMax,
  exchangeJobsMax,
  type TransactionCondition,
  type TransactionOperation,
  type TransactionCommand,
} from "./transaction.ts";

export const transactionCode = 3;

/** The bound of a range may be a little longer than the longest key. */
const boundBytesMax = keyBytesMax + 8;

/** Maximum bytes of a condition or an operation besides its texts and values. */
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

/** The position of a name is its code. Position 0 is not used. */
const operationCodes = [
  "",
  "put",
  "delete",
  "get",
  "getdel",
  "revision",
  "deleteRange",
  "range",
  "incr",
  "max",
  "min",
  "append",
  "putWithTtl",
  "incrWithTtl",
  "touch",
  "putWithLease",
  "leaseGrant",
  "leaseRenew",
  "leaseRevoke",
  "join",
  "leave",
  "setValue",
  "nextJobs",
  "nextJobsAt",
  "putJob",
  "finishJob",
  "putWithDate",
  "putKeeping",
  "touchWithDate",
  "touchWithNone",
  "holdDates",
  "resumeDates",
  "cancelJob",
  "putJobInOrder",
  "appendStep",
  "migrateJobs",
  "moveJob",
  "keepJobHistory",
  "cancelOrHaltJob",
  "stream",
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
  for (const operation of then) bytes += operationBytes(operation);
  for (const operation of otherwise) bytes += operationBytes(operation);
  return bytes;
}

export function writeTransactionLists(
  writer: Writer,
  { conditions, then, otherwise }: TransactionCommand,
): void {
  writer.array(conditions.length);
  for (const condition of conditions) writeCondition(writer, condition);
  for (const side of [then, otherwise]) {
    writer.array(side.length);
    for (const operation of side) writeOperation(writer, operation);
  }
}

function operationBytes(operation: TransactionOperation): number {
  let bytes = overheadBytes;
  if ("key" in operation) bytes += operation.key.length * bytesPerUnit;
  if ("range" in operation) {
    bytes += (operation.range.start.length + operation.range.end.length) * bytesPerUnit;
  }
  if (operation.op === "stream") bytes += streamFieldBytes(operation);
  if ("queue" in operation) bytes += jobOperationBytes(operation);
  if ("contentType" in operation) bytes += (operation.contentType?.length ?? 0) * bytesPerUnit;
  if ("value" in operation && isBytes(operation.value)) {
    bytes += operation.value.byteLength;
  }
  return bytes;
}

/** Maximum bytes of an encoded `JobPlacing`. */
const placingBytes = 10;
const countBytesMax = 9;

function jobOperationBytes(operation: Extract<TransactionOperation, { queue: string }>): number {
  const bytes = operation.queue.length * bytesPerUnit;
  if (operation.op === "nextJobs") return bytes + jobTokensBytes(operation.finish);
  const named = bytes + jobTokensBytes([operation.token]);
  if (operation.op === "cancelJob")
    return named + (operation.haltMs === undefined ? 0 : countBytesMax);
  if (operation.op === "moveJob") return named + moveBytes(operation.move);
  if (operation.op === "appendStep") return named + operation.line.byteLength;
  if (operation.op === "putJob") return named + operation.state.byteLength + placingBytes;
  const { value, contentType } = operation.result ?? {};
  return named + (value?.byteLength ?? 0) + (contentType?.length ?? 0) * bytesPerUnit;
}

/** Maximum bytes of the encoded tokens. */
export const jobTokensBytes = (tokens: readonly string[]): number =>
  tokens.reduce((bytes, token) => bytes + fieldBytes(token.length * bytesPerUnit), 0);

export function writeJobTokens(writer: Writer, tokens: readonly string[]): void {
  writer.array(tokens.length);
  for (const token of tokens) writer.text(token);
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

function writeOperation(writer: Writer, operation: TransactionOperation): void {
  const { op } = operation;
  writer.byte(operationCodes.indexOf(codeNameOf(operation)));
  switch (op) {
    case "put": {
      const { key, value, contentType } = operation;
      writer.text(key).bytes(value).textOrNil(contentType);
      if (operation.lease === undefined) writeDeadline(writer, operation);
      else writer.count(operation.lease);
      return;
    }
    case "delete":
    case "get":
    case "getdel":
    case "revision":
      writer.text(operation.key);
      return;
    case "deleteRange": {
      const { limit } = operation;
      writeRange(writer, operation.range);
      writer.countOrNil(limit);
      return;
    }
    case "range":
      writeRange(writer, operation.range);
      writer.count(operation.limit);
      return;
    case "incr": {
      const { key, by, min, max } = operation;
      writer.text(key).integer(by).integerOrNil(min).integerOrNil(max);
      if (operation.ttlMs !== undefined) writer.count(operation.ttlMs);
      return;
    }
    case "touch":
      writeDeadline(writer.text(operation.key), operation);
      return;
    case "max":
    case "min":
      writer.text(operation.key).integer(operation.value);
      return;
    case "append":
      writer.text(operation.key).bytes(operation.value);
      return;
    case "leaseGrant":
      writer.count(operation.ttlMs);
      return;
    case "leaseRenew":
    case "leaseRevoke":
      writer.count(operation.lease);
      return;
    case "join": {
      const { key, value, lease, ttlMs, waits } = operation;
      writer.text(key).bytes(value);
      writer.countOrNil(lease);
      writer.count(ttlMs).boolean(waits);
      return;
    }
    case "leave":
      writer.text(operation.key).count(operation.token);
      return;
    case "setValue": {
      const { key, token, value } = operation;
      writer.text(key).count(token).bytes(value);
      return;
    }
    case "nextJobs":
      writeJobTokens(writer.text(operation.queue), operation.finish);
      writer.count(operation.take).count(operation.leaseMs);
      if (operation.wallMs !== undefined) writer.count(operation.wallMs);
      return;
    case "putJob": {
      const { queue, token, state, value, contentType, placing } = operation;
      writer.text(queue).text(token).bytes(state).bytes(value).textOrNil(contentType);
      if (placing !== undefined) writer.count(placing.delayMs).boolean(placing.hasNewId);
      return;
    }
    case "cancelJob":
      writer.text(operation.queue).text(operation.token);
      if (operation.haltMs !== undefined) writer.count(operation.haltMs);
      return;
    case "finishJob": {
      const { queue, token, result } = operation;
      writer.text(queue).text(token);
      writer.boolean(result !== null);
      if (result !== null) writer.bytes(result.value).textOrNil(result.contentType);
      return;
    }
    case "moveJob":
      writeMove(writer.text(operation.queue).text(operation.token), operation.move);
      writer.count(operation.wallMs);
      return;
    case "stream":
      return writeStreamOperation(writer, operation);
    case "appendStep":
      writer.text(operation.queue).text(operation.token);
      writer.boolean(operation.isSignal).bytes(operation.line);
      return;
    case "holdDates":
    case "resumeDates":
    case "migrateJobs":
    case "keepJobHistory":
      return;
    default:
      unreachable(op);
  }
}

/** A form of an operation that was added later has a code of its own, such as a put with a lease. */
function codeNameOf(operation: TransactionOperation): (typeof operationCodes)[number] {
  const { op } = operation;
  if (op === "put" && operation.lease !== undefined) return "putWithLease";
  if ((op === "put" || op === "incr") && operation.ttlMs !== undefined) return `${op}WithTtl`;
  if (op === "put" && operation.expiresAtMs !== undefined) return "putWithDate";
  if (op === "put" && operation.keepsDeadline === true) return "putKeeping";
  if (op === "touch" && operation.ttlMs === undefined)
    return operation.expiresAtMs === undefined ? "touchWithNone" : "touchWithDate";
  if (op === "nextJobs" && operation.wallMs !== undefined) return "nextJobsAt";
  if (op === "putJob" && operation.placing !== undefined) return "putJobInOrder";
  if (op === "cancelJob" && operation.haltMs !== undefined) return "cancelOrHaltJob";
  return op;
}

function writeDeadline(writer: Writer, { ttlMs, expiresAtMs, hasPassed }: NewDeadline): void {
  if (ttlMs !== undefined) writer.count(ttlMs);
  else if (expiresAtMs !== undefined) writer.count(expiresAtMs).boolean(hasPassed === true);
}

function writeRange(writer: Writer, { start, end }: KeyRange): void {
  writer.text(start).text(end);
}

// ------------------------------------------------------------------ reading

/** Reads a transaction after its code. Null if the bytes are not valid. */
export function readTransaction(reader: Reader): TransactionCommand | null {
  const transaction = readTransactionLists(reader);
  return reader.isAtEnd ? transaction : null;
}

/** The result is valid unless the reader has failed. */
export function readTransactionLists(reader: Reader): TransactionCommand {
  const conditions = reader.list(conditionsMax, readCondition);
  const then = reader.list(operationsMax, readOperation);
  const otherwise = reader.list(operationsMax, readOperation);
  return { op: "transaction", conditions, then, otherwise };
}

/** Fails the reader if there is no valid key. */
function readKey(reader: Reader): string {
  const key = reader.text(keyBytesMax);
  if (isKey(key)) return key;
  reader.fail();
  return "";
}

const readValue = (reader: Reader): Uint8Array => reader.bytes(valueBytesMax);

/** Most new jobs have equal states. */
let lastJobState: Uint8Array = new Uint8Array();
const sharedStateBytesMax = 256;

function readJobState(reader: Reader): Uint8Array {
  const state = reader.repeatedBytes(valueBytesMax, lastJobState);
  if (state.byteLength <= sharedStateBytesMax) lastJobState = state;
  return state;
}

/** Most new jobs have one queue and one content type too. */
let [lastQueue, lastJobType] = ["q", ""];

function readQueue(reader: Reader): string {
  const queue = reader.repeatedText(keyBytesMax, lastQueue);
  if (queue === lastQueue || isKey(queue)) return (lastQueue = queue);
  reader.fail();
  return "";
}

const readJobType = (reader: Reader): string | null =>
  reader.skipNil()
    ? null
    : (lastJobType = reader.repeatedText(contentTypeBytesMax, lastJobType) ?? "");

function readTtl(reader: Reader): number {
  const ttlMs = reader.count(ttlMsMax);
  if (ttlMs === 0) reader.fail();
  return ttlMs;
}

export function readDate(reader: Reader): number {
  const dateMs = reader.count(dateMsMax);
  if (dateMs < dateMsMin) reader.fail();
  return dateMs;
}

function readDated(reader: Reader): NewDeadline {
  const expiresAtMs = readDate(reader);
  return reader.boolean() ? { expiresAtMs, hasPassed: true } : { expiresAtMs };
}

function readRange(reader: Reader): KeyRange {
  const start = reader.text(boundBytesMax) ?? "";
  const end = reader.text(boundBytesMax) ?? "";
  return { start, end };
}

/** Fails the reader if there is no valid token. */
export function readJobToken(reader: Reader): string {
  const token = reader.text(keyBytesMax) ?? "";
  if (partsOfToken(token) === null) reader.fail();
  return token;
}

export const readJobTokens = (reader: Reader): string[] =>
  reader.list(exchangeJobsMax, readJobToken);

const readContent = (reader: Reader): Pick<Row, "value" | "contentType"> => ({
  value: readValue(reader),
  contentType: reader.textOrNil(contentTypeBytesMax),
});

function readCondition(reader: Reader): TransactionCondition | null {
  const kind = reader.oneOf(conditionCodes);
  if (kind === null) return null;
  const key = readKey(reader);
  const not = reader.boolean();
  switch (kind) {
    case "exists":
      return { kind, key, not };
    case "revision":
    case "createRevision":
      return { kind, key, not, revision: reader.count() };
    case "value":
      return { kind, key, not, value: readValue(reader) };
    case "holder":
      return { kind, key, not, token: reader.count() };
    case "unchanged":
      return { kind, key, not, list: readListState(reader) };
    default:
      return unreachable(kind);
  }
}

function readOperation(reader: Reader): TransactionOperation | null {
  const op = reader.oneOf(operationCodes);
  switch (op) {
    case null:
      return null;
    case "put":
    case "putWithTtl":
    case "putWithLease": {
      const key = readKey(reader);
      const value = readValue(reader);
      const contentType = reader.textOrNil(contentTypeBytesMax);
      if (op === "put") return { op, key, value, contentType };
      return op === "putWithTtl"
        ? { op: "put", key, value, contentType, ttlMs: readTtl(reader) }
        : { op: "put", key, value, contentType, lease: reader.count() };
    }
    case "putWithDate":
      return {
        op: "put",
        key: readKey(reader),
        ...readContent(reader),
        ...readDated(reader),
      };
    case "putKeeping":
      return { op: "put", key: readKey(reader), ...readContent(reader), keepsDeadline: true };
    case "touchWithDate":
      return { op: "touch", key: readKey(reader), ...readDated(reader) };
    case "touchWithNone":
      return { op: "touch", key: readKey(reader) };
    case "touch":
      return { op, key: readKey(reader), ttlMs: readTtl(reader) };
    case "delete":
    case "get":
    case "getdel":
    case "revision":
      return { op, key: readKey(reader) };
    case "deleteRange": {
      const range = readRange(reader);
      return { op, range, limit: reader.countOrNil(rangeRowsMax) };
    }
    case "range":
      return { op, range: readRange(reader), limit: reader.count(rangeRowsMax) };
    case "incr":
    case "incrWithTtl": {
      const key = readKey(reader);
      const by = reader.integer();
      const min = reader.integerOrNil();
      const incr = { op: "incr", key, by, min, max: reader.integerOrNil() } as const;
      return op === "incr" ? incr : { ...incr, ttlMs: readTtl(reader) };
    }
    case "max":
    case "min":
      return { op, key: readKey(reader), value: reader.integer() };
    case "append":
      return { op, key: readKey(reader), value: readValue(reader) };
    case "leaseGrant":
      return { op, ttlMs: readTtl(reader) };
    case "leaseRenew":
    case "leaseRevoke":
      return { op, lease: reader.count() };
    case "join": {
      const key = readKey(reader);
      const value = readValue(reader);
      const lease = reader.countOrNil();
      return { op, key, value, lease, ttlMs: readTtl(reader), waits: reader.boolean() };
    }
    case "leave":
      return { op, key: readKey(reader), token: reader.count() };
    case "setValue":
      return { op, key: readKey(reader), token: reader.count(), value: readValue(reader) };
    case "nextJobs":
    case "nextJobsAt": {
      const queue = readKey(reader);
      const finish = readJobTokens(reader);
      const take = reader.count(exchangeJobsMax);
      const step = { op: "nextJobs", queue, finish, take, leaseMs: readTtl(reader) } as const;
      return op === "nextJobs" ? step : { ...step, wallMs: reader.count() };
    }
    case "putJob":
    case "putJobInOrder": {
      const [queue, token, state] = [readQueue(reader), readJobToken(reader), readJobState(reader)];
      const [value, contentType] = [readValue(reader), readJobType(reader)];
      if (op === "putJob") return { op, queue, token, state, value, contentType };
      const placing = { delayMs: reader.count(ttlMsMax), hasNewId: reader.boolean() };
      return { op: "putJob", queue, token, state, value, contentType, placing };
    }
    case "cancelJob":
      return { op, queue: readKey(reader), token: readJobToken(reader) };
    case "cancelOrHaltJob": {
      const [queue, token] = [readKey(reader), readJobToken(reader)];
      return { op: "cancelJob", queue, token, haltMs: reader.count(neverMs) };
    }
    case "finishJob": {
      const [queue, token] = [readKey(reader), readJobToken(reader)];
      return { op, queue, token, result: reader.boolean() ? readContent(reader) : null };
    }
    case "moveJob": {
      const [queue, token, move] = [readKey(reader), readJobToken(reader), readMove(reader)];
      return move && { op, queue, token, move, wallMs: reader.count(neverMs) };
    }
    case "stream":
      return readStreamOperation(reader);
    case "appendStep": {
      const [queue, token] = [readKey(reader), readJobToken(reader)];
      return { op, queue, token, isSignal: reader.boolean(), line: readValue(reader) };
    }
    case "holdDates":
    case "resumeDates":
    case "migrateJobs":
    case "keepJobHistory":
      return { op };
    default:
      return unreachable(op);
  }
}
