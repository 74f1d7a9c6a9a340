/**
 * Encodes the results of idempotent requests, which are stored with the replicated state (`once.ts`). A
 * result is a code, followed by its fields in a fixed order. New results get new codes.
 */

import { assert, must, unreachable } from "../../base/assert.ts";
import { index } from "../../raft/entry.ts";
import { batchTransactionsMax, type BatchedResult } from "./batch.ts";
import { keyBytesMax } from "./row.ts";
import type { CommandResult } from "./command.ts";
import { bytesPerUnit, Reader, Writer } from "./msgpack.ts";
import { rejectionNumbersMax, rejectionReasons, storedReason } from "./rejection.ts";
import { operationsMax, type FailedResult } from "./transaction.ts";
import { formTables } from "./operation-codec.ts";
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
const failureCodes = ["conflict", "too_large", "not_found"] as const;

/** Maximum bytes of a result besides its texts and values. */
const overheadBytes = 64;
/** Maximum length of a stored sentence (`earlier/sentences.ts`). */
const sentenceBytesMax = 1 << 16;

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
      const forms = formTables().results;
      for (const one of results) forms.write(writer, one);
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
  const { reason, key, numbers } = why;
  const { code, details } = storedReason(reason);
  writer.byte(codeOf("rejected")).byte(code);
  writer.textOrNil(key);
  writer.array(numbers.length);
  for (const number of numbers) writer.integer(number);
  writer.count(position);
  details?.write(writer, why);
}

function resultBytes(result: CommandResult): number {
  if (result.op === "failed") {
    const { why } = result;
    if ("sentence" in why) return overheadBytes + why.sentence.length * bytesPerUnit;
    const detailBytes = storedReason(why.reason).details?.bytes(why) ?? 0;
    return overheadBytes + (why.key?.length ?? 0) * bytesPerUnit + detailBytes;
  }
  if (result.op === "batch") {
    return result.results.reduce((sum, one) => sum + resultBytes(one), overheadBytes);
  }
  if (result.op === "put" || result.op === "delete") return overheadBytes;
  if (result.op !== "transaction")
    return declaredResults().byOp.get(result.op)?.bytesMax?.(result) ?? overheadBytes;
  let bytes = overheadBytes;
  const forms = formTables().results;
  for (const one of result.results) bytes += forms.bytes(one);
  return bytes;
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
      const results = reader.list(operationsMax, formTables().results.read);
      return { op, succeeded, results, revision };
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
  const sentence = reader.text(sentenceBytesMax) ?? "";
  const position = reader.count(operationsMax);
  return code === undefined ? null : { op: "failed", why: { code, sentence }, position };
}

function readRejection(reader: Reader): FailedResult | null {
  const reason = rejectionReasons()[reader.byte()];
  const key = reader.textOrNil(keyBytesMax);
  const numbers = reader.list(rejectionNumbersMax, () => reader.integer());
  const position = reader.count(operationsMax);
  if (reason === undefined) return null;
  const details = storedReason(reason).details?.read(reader);
  return { op: "failed", why: { reason, key, numbers, ...details }, position };
}

const readIndex = (reader: Reader) => index(reader.count());
