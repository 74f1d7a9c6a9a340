/**
 * Encodes the results of idempotent requests, which are stored with the replicated state (`once.ts`). A
 * result is a code, followed by its fields in a fixed order. New results get new codes.
 */

import { readStreamResult, writeStreamResult } from "../../domains/streams/state/stream.ts";
import { Buffer } from "node:buffer";
import { unreachable, assert, must } from "../../base/assert.ts";
import { decodeJson } from "../../base/json.ts";
import { index } from "../../raft/entry.ts";
import { batchTransactionsMax, type BatchedResult } from "./batch.ts";
import { ttlMsMax } from "./command.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax, type Row } from "./row.ts";
import type { CommandResult } from "./command.ts";
import { bytesPerUnit, Reader, Writer } from "./msgpack.ts";
import {
  indexReasons,
  rejectionNumbersMax,
  rejectionReasons,
  type IndexViolation,
} from "./rejection.ts";
import {
  operationsMax,
  rangeRowsMax,
  type FailedResult,
  type TransactionOperationResult,
  leaseKeysMax,
  exchangeJobsMax,
} from "./transaction.ts";
import {
  jobTokensBytes,
  readJobToken,
  readJobTokens,
  writeJobTokens,
} from "./transaction-codec.ts";
import { domainTable } from "../../base/domain-tables.ts";

/** The stored form of a result that a domain adds to `CommandResults`. */
export interface ResultCodec<Own extends CommandResult = CommandResult> {
  readonly op: Own["op"];
  readonly code: number;
  /** Maximum bytes of the code and the fields. Default: 64. */
  bytesMax?(result: Own): number;
  write(writer: Writer, result: Own): void;
  /** Null if the fields are invalid. */
  read(reader: Reader): Own | null;
}

export interface DeclaresResults {
  readonly results?: readonly ResultCodec[];
}

const declaredResults = domainTable((domains: readonly DeclaresResults[]) => {
  const codecs = domains.flatMap(({ results = [] }) => results);
  const byCode = new Map(codecs.map((codec) => [codec.code, codec]));
  const isUnique = byCode.size === codecs.length && codecs.every(({ code }) => !resultCodes[code]);
  assert(isUnique, "each result has a code of its own");
  return { byCode, byOp: new Map(codecs.map((codec) => [codec.op, codec])) };
});

/** The position of a name is its code. Domains declare the codes without a name. */
const resultCodes = [
  "",
  "put",
  "delete",
  "transaction",
  "failed",
  "rejected",
  "",
  "",
  "large",
  "batch",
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
  "touch",
  "leaseGrant",
  "leaseRenew",
  "leaseRevoke",
  "join",
  "leave",
  "setValue",
  "nextJobs",
  "putJob",
  "finishJob",
  "moveJob",
  "stream",
] as const;
const failureCodes = ["conflict", "too_large", "not_found"] as const;

/** Maximum bytes of a result or a row besides its texts and values. */
const overheadBytes = 64;
/** Maximum length of a stored sentence (`earlier/sentences.ts`), and of a violation as JSON. */
const detailBytesMax = 1 << 16;

// ------------------------------------------------------------------ writing

/** Throws for results of commands that were not executed, because these are not stored. */
export function encodeResult(result: CommandResult): Uint8Array {
  const writer = new Writer(resultBytes(result));
  writeCommandResult(writer, result);
  return writer.done();
}

function writeCommandResult(writer: Writer, result: CommandResult): void {
  switch (result.op) {
    case "put":
      writer.byte(codeOf(result.op)).boolean(result.created).count(result.revision);
      break;
    case "delete":
      writer
        .byte(codeOf(result.op))
        .boolean(result.deleted === 1)
        .count(result.revision);
      break;
    case "failed":
      writeFailure(writer, result);
      break;
    case "transaction": {
      const { op, succeeded, revision, results } = result;
      writer.byte(codeOf(op)).boolean(succeeded).count(revision).array(results.length);
      for (const one of results) writeResult(writer, one);
      break;
    }
    case "batch":
      writer.byte(codeOf(result.op)).array(result.results.length);
      for (const one of result.results) writeCommandResult(writer, one);
      break;
    case "large":
      writer.byte(codeOf(result.op)).count(result.revision).boolean(result.succeeded);
      writer.boolean(result.hasWrites).count(result.number);
      break;
    case "mismatch":
    case "refused":
    case "expired":
      throw new Error(`a result of type "${result.op}" is not stored`);
    default: {
      const codec = must(declaredResults().byOp.get(result.op), "a domain declares the result");
      codec.write(writer.byte(codec.code), result);
    }
  }
}

const codeOf = (op: (typeof resultCodes)[number]): number => resultCodes.indexOf(op);

/** A rejection with a sentence keeps its earlier stored form. */
function writeFailure(writer: Writer, { why, position }: FailedResult): void {
  if ("sentence" in why) {
    writer.byte(codeOf("failed")).byte(failureCodes.indexOf(why.code));
    writer.text(why.sentence).count(position);
    return;
  }
  const { reason, key, numbers, violation } = why;
  writer.byte(codeOf("rejected")).byte(rejectionReasons.indexOf(reason));
  writer.textOrNil(key);
  writer.array(numbers.length);
  for (const number of numbers) writer.integer(number);
  writer.count(position);
  if (violation !== undefined) writer.text(violationJson(violation));
}

/** JSON keeps a text that is not valid Unicode. */
const violationJson = ({ prefix, fields, values, holder }: IndexViolation): string =>
  JSON.stringify({ prefix, fields, values, holder });

function resultBytes(result: CommandResult): number {
  if (result.op === "failed") {
    const { why } = result;
    const violation = "violation" in why ? violationJson(why.violation) : "";
    const text = "sentence" in why ? why.sentence : (why.key ?? "") + violation;
    return overheadBytes + text.length * bytesPerUnit;
  }
  if (result.op === "batch") {
    return result.results.reduce((sum, one) => sum + resultBytes(one), overheadBytes);
  }
  if (result.op === "put" || result.op === "delete") return overheadBytes;
  if (result.op !== "transaction")
    return declaredResults().byOp.get(result.op)?.bytesMax?.(result) ?? overheadBytes;
  let bytes = overheadBytes;
  for (const one of result.results) {
    bytes += overheadBytes;
    if (one.op === "append") bytes += one.value.byteLength;
    if (one.op === "nextJobs")
      bytes += one.finished.length + jobTokensBytes(one.taken) + jobTokensBytes(one.usedUp);
    if (one.op === "putJob" || one.op === "moveJob") bytes += jobTokensBytes([one.token ?? ""]);
    if (one.op === "range") for (const row of one.rows) bytes += rowBytes(row);
    if (one.op === "get" || one.op === "getdel" || one.op === "touch")
      bytes += one.row === null ? 0 : rowBytes(one.row);
  }
  return bytes;
}

function rowBytes({ key, value, contentType }: Row): number {
  const units = key.length + (contentType?.length ?? 0);
  return overheadBytes + value.byteLength + units * bytesPerUnit;
}

function writeResult(writer: Writer, result: TransactionOperationResult): void {
  const { op } = result;
  writer.byte(operationCodes.indexOf(op));
  switch (op) {
    case "put":
      writer.boolean(result.created).count(result.revision);
      return;
    case "delete":
    case "deleteRange":
    case "leaseRevoke":
      writer.count(result.deleted);
      return;
    case "get":
    case "getdel":
    case "touch":
      if (result.row === null) writer.byte(0xc0);
      else writeRow(writer, result.row);
      return;
    case "range":
      writer.boolean(result.more).array(result.rows.length);
      for (const row of result.rows) writeRow(writer, row);
      return;
    case "incr":
    case "max":
    case "min":
      writer.integer(result.value).count(result.revision);
      return;
    case "append":
      writer.bytes(result.value).count(result.revision);
      return;
    case "revision":
      writer.countOrNil(result.revision);
      return;
    case "leaseGrant":
      writer.count(result.lease);
      return;
    case "leaseRenew":
      writer.count(result.ttlMs);
      return;
    case "join":
      writer.countOrNil(result.token).countOrNil(result.lease).boolean(result.isFirst);
      return;
    case "leave":
      writer.boolean(result.left);
      return;
    case "setValue":
      writer.count(result.revision);
      return;
    case "nextJobs":
      writer.array(result.finished.length);
      for (const isFinished of result.finished) writer.boolean(isFinished);
      writeJobTokens(writer, result.taken);
      writeJobTokens(writer, result.usedUp);
      return;
    case "putJob":
      writer.text(result.token).boolean(result.isAdded);
      return;
    case "moveJob":
      writer.boolean(result.isMoved).textOrNil(result.token);
      return;
    case "stream":
      return writeStreamResult(writer, result);
    case "finishJob":
      return;
    default:
      unreachable(op);
  }
}

function writeRow(writer: Writer, row: Row): void {
  writer.text(row.key).bytes(row.value).textOrNil(row.contentType);
  writer.count(row.revision).count(row.createRevision);
  for (const number of [row.expiresMs, row.ttlMs, row.lease]) writer.countOrNil(number ?? null);
}

// ------------------------------------------------------------------ reading

/** Null if the bytes are not a valid result. */
export function decodeResult(bytes: Uint8Array): CommandResult | null {
  const reader = new Reader(bytes);
  const result = readCommandResult(reader, reader.byte());
  return reader.isAtEnd ? result : null;
}

function readCommandResult(reader: Reader, code: number): CommandResult | null {
  const op = resultCodes[code];
  switch (op) {
    case undefined:
    case "":
      return declaredResults().byCode.get(code)?.read(reader) ?? null;
    case "put":
      return { op, created: reader.boolean(), revision: readIndex(reader) };
    case "delete":
      return { op, deleted: reader.boolean() ? 1 : 0, revision: readIndex(reader) };
    case "failed":
      return readSentence(reader);
    case "rejected":
      return readRejection(reader);
    case "batch":
      return { op, results: reader.list(batchTransactionsMax, readBatchedResult) };
    case "large": {
      const revision = readIndex(reader);
      const [succeeded, hasWrites] = [reader.boolean(), reader.boolean()];
      return { op, revision, succeeded, hasWrites, number: reader.count() };
    }
    case "transaction": {
      const succeeded = reader.boolean();
      const revision = readIndex(reader);
      return { op, succeeded, results: reader.list(operationsMax, readResult), revision };
    }
    default:
      return unreachable(op);
  }
}

function readBatchedResult(reader: Reader): BatchedResult | null {
  const code = reader.byte();
  const result = resultCodes[code] === "batch" ? null : readCommandResult(reader, code);
  return result?.op === "transaction" || result?.op === "failed" ? result : null;
}

function readSentence(reader: Reader): FailedResult | null {
  const code = failureCodes[reader.byte()];
  const sentence = reader.text(detailBytesMax) ?? "";
  const position = reader.count(operationsMax);
  return code === undefined ? null : { op: "failed", why: { code, sentence }, position };
}

function readRejection(reader: Reader): FailedResult | null {
  const reason = rejectionReasons[reader.byte()];
  const key = reader.textOrNil(keyBytesMax);
  const numbers = reader.list(rejectionNumbersMax, () => reader.integer());
  const position = reader.count(operationsMax);
  if (reason === undefined) return null;
  if (!indexReasons.includes(reason))
    return { op: "failed", why: { reason, key, numbers }, position };
  const violation = decodeJson(
    Buffer.from(reader.text(detailBytesMax) ?? ""),
  ) as IndexViolation | null;
  return violation ? { op: "failed", why: { reason, key, numbers, violation }, position } : null;
}

const readIndex = (reader: Reader) => index(reader.count());

function readResult(reader: Reader): TransactionOperationResult | null {
  const op = operationCodes[reader.byte()];
  switch (op) {
    case undefined:
    case "":
      return null;
    case "put":
      return { op, created: reader.boolean(), revision: readIndex(reader) };
    case "delete":
      return { op, deleted: reader.count(1) === 0 ? 0 : 1 };
    case "deleteRange":
      return { op, deleted: reader.count(rangeRowsMax) };
    case "get":
    case "getdel":
    case "touch":
      return { op, row: reader.skipNil() ? null : readRow(reader) };
    case "range": {
      const more = reader.boolean();
      return { op, rows: reader.list(rangeRowsMax, readRow), more };
    }
    case "incr":
    case "max":
    case "min":
      return { op, value: reader.integer(), revision: readIndex(reader) };
    case "append":
      return { op, value: reader.bytes(valueBytesMax), revision: readIndex(reader) };
    case "revision":
      return { op, revision: reader.skipNil() ? null : readIndex(reader) };
    case "leaseGrant":
      return { op, lease: readIndex(reader) };
    case "leaseRenew":
      return { op, ttlMs: reader.count(ttlMsMax) };
    case "leaseRevoke":
      return { op, deleted: reader.count(leaseKeysMax) };
    case "join": {
      const token = reader.skipNil() ? null : readIndex(reader);
      const lease = reader.skipNil() ? null : readIndex(reader);
      return { op, token, lease, isFirst: reader.boolean() };
    }
    case "leave":
      return { op, left: reader.boolean() };
    case "setValue":
      return { op, revision: readIndex(reader) };
    case "nextJobs": {
      const finished = reader.list(exchangeJobsMax, () => reader.boolean());
      return { op, finished, taken: readJobTokens(reader), usedUp: readJobTokens(reader) };
    }
    case "putJob":
      return { op, token: readJobToken(reader), isAdded: reader.boolean() };
    case "moveJob":
      return { op, isMoved: reader.boolean(), token: reader.textOrNil(keyBytesMax) };
    case "stream":
      return readStreamResult(reader);
    case "finishJob":
      return { op };
    default:
      return unreachable(op);
  }
}

function readRow(reader: Reader): Row {
  const row = {
    key: reader.text(keyBytesMax) ?? "",
    value: reader.bytes(valueBytesMax),
    contentType: reader.textOrNil(contentTypeBytesMax),
    revision: readIndex(reader),
    createRevision: readIndex(reader),
  };
  const expiresMs = reader.countOrNil();
  const ttlMs = reader.countOrNil();
  const lease = reader.countOrNil();
  if (lease !== null) return { ...row, lease };
  return expiresMs === null || ttlMs === null ? row : { ...row, expiresMs, ttlMs };
}
