/**
 * Encodes writes to Deno KV databases: `[7, database, [check…], [mutation…]]`. A check is a key and a revision. A
 * mutation is a code and a key, followed by its fields in a fixed order. Its deadline is nil, a time to live, or a date in
 * the stored form of `dates.ts`.
 */

import { requestKeyBytesMax, ttlMsMax } from "../../../state/commands/command.ts";
import { dateMsMax, dateMsMin, dateOf, storedDate } from "../../../state/commands/dates.ts";
import {
  bytesOfText,
  denoChecksMax,
  denoKeyBytesMax,
  denoMutationsMax,
  denoNameBytesMax,
  type DenoDeadline,
  type DenoMutation,
  type DenoValue,
  type DenoWriteCommand,
  denoRejections,
  type DenoWriteResult,
} from "./deno-write.ts";
import { Writer, type Reader } from "../../../state/commands/msgpack.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import type { CommandCodec } from "../../../state/commands/command-codec.ts";
import type { ResultCodec } from "../../../state/commands/result-codec.ts";
import { index } from "../../../raft/entry.ts";

const denoCode = 7;
/** `[11, after or nil, hasNext, database, checks, mutations]`: a write in a chain. */
const linkedDenoCode = 11;

/** The position of a name is its code. Position 0 is not used. */
const mutationCodes = ["", "set", "delete", "sum", "max", "min", "setStamped", "enqueue"] as const;
/** The position of a name is its code. Position 0 is not used. */
const encodingCodes = ["", "v8", "u64", "bytes"] as const;

/** Maximum bytes of a check or a mutation besides its key and its values. */
const overheadBytes = 64;

export const denoCodec: CommandCodec<DenoWriteCommand> = {
  op: "deno",
  noun: "write to a database",
  forms: [
    { code: denoCode, fields: 4, read: readDenoWrite },
    { code: linkedDenoCode, fields: 6, read: readLinkedDenoWrite, isLinked: true },
  ],
  encode: encodeDenoWrite,
  takesRoom: ({ mutations }) => mutations.some(({ op }) => op !== "delete"),
};

export const denoResultCodec: ResultCodec<DenoWriteResult> = {
  op: "deno",
  code: 7,
  bytesMax: ({ failedChecks }) => overheadBytes * (1 + failedChecks.length),
  write: writeDenoResult,
  read: readDenoResult,
};

function encodeDenoWrite({ database, checks, mutations, link }: DenoWriteCommand): Uint8Array {
  let bytes = overheadBytes + database.length;
  if (link !== undefined) bytes += overheadBytes + (link.after?.length ?? 0);
  for (const { key } of checks) bytes += overheadBytes + key.length;
  for (const mutation of mutations) bytes += mutationBytes(mutation);
  const writer = new Writer(bytes);
  if (link === undefined) writer.byte(0x94).byte(denoCode);
  else writer.byte(0x96).byte(linkedDenoCode).textOrNil(link.after).boolean(link.hasNext);
  writer.text(database).array(checks.length);
  for (const { key, revision } of checks) writer.bytes(bytesOfText(key)).count(revision);
  writer.array(mutations.length);
  for (const mutation of mutations) writeMutation(writer, mutation);
  return writer.done();
}

function mutationBytes(mutation: DenoMutation): number {
  const bytes = overheadBytes + mutation.key.length;
  if (mutation.op === "delete") return bytes;
  const { byteLength } = mutation.value.data;
  if (mutation.op !== "sum") return bytes + byteLength;
  return bytes + byteLength + mutation.min.byteLength + mutation.max.byteLength;
}

function writeMutation(writer: Writer, mutation: DenoMutation): void {
  const { op, key } = mutation;
  writer.byte(mutationCodes.indexOf(op)).bytes(bytesOfText(key));
  if (op === "delete") return;
  const { encoding, data } = mutation.value;
  writer.byte(encodingCodes.indexOf(encoding ?? "v8")).bytes(data);
  const dateMs = op === "enqueue" ? undefined : mutation.expiresAtMs;
  writer.countOrNil(dateMs === undefined ? mutation.ttlMs : storedDate(dateMs));
  if (op !== "sum") return;
  writer.bytes(mutation.min).bytes(mutation.max).boolean(mutation.clamps);
}

/** `reader` is behind the code. Null if the fields are invalid. */
function readDenoWrite(reader: Reader): DenoWriteCommand | null {
  const database = reader.text(denoNameBytesMax) ?? "";
  const checks = reader.list(denoChecksMax, () => ({
    key: readKey(reader),
    revision: reader.count(),
  }));
  const mutations = reader.list(denoMutationsMax, readMutation);
  if (!reader.isAtEnd || database.includes("\0")) return null;
  return { op: "deno", database, checks, mutations };
}

/** Reads a write in a chain after its code. Null if the bytes are not valid. */
function readLinkedDenoWrite(reader: Reader): DenoWriteCommand | null {
  const link = { after: reader.textOrNil(requestKeyBytesMax), hasNext: reader.boolean() };
  const write = readDenoWrite(reader);
  return write === null || link.after === "" ? null : { ...write, link };
}

const readKey = (reader: Reader): string => reader.byteText(denoKeyBytesMax) ?? "";

const readBytes = (reader: Reader): Uint8Array => reader.bytes(valueBytesMax);

function readMutation(reader: Reader): DenoMutation | null {
  const op = reader.oneOf(mutationCodes);
  if (op === null) return null;
  const key = readKey(reader);
  if (op === "delete") return { op, key };
  const value = readValue(reader);
  const deadline = readDeadline(reader);
  if (op === "enqueue" && deadline.expiresAtMs !== undefined) reader.fail();
  if (op !== "sum") return { op, key, value, ...deadline };
  const bounds = { min: readBytes(reader), max: readBytes(reader), clamps: reader.boolean() };
  return { op, key, value, ...deadline, ...bounds };
}

function readDeadline(reader: Reader): DenoDeadline {
  const count = reader.countOrNil(storedDate(dateMsMax));
  if (count === null || (count > 0 && count <= ttlMsMax)) return { ttlMs: count };
  const expiresAtMs = dateOf(count) ?? 0;
  if (expiresAtMs < dateMsMin) reader.fail();
  return { ttlMs: null, expiresAtMs };
}

function readValue(reader: Reader): DenoValue {
  const encoding = reader.oneOf(encodingCodes);
  const data = readBytes(reader);
  if (encoding === "u64" && data.byteLength !== 8) reader.fail();
  return { encoding: encoding === "v8" ? null : encoding, data };
}

function writeDenoResult(
  writer: Writer,
  { revision, failedChecks, rejected }: DenoWriteResult,
): void {
  writer.count(revision).array(failedChecks.length);
  for (const position of failedChecks) writer.count(position);
  if (rejected === null) writer.byte(0xc0);
  else writer.byte(denoRejections.indexOf(rejected.why)).count(rejected.position);
}

function readDenoResult(reader: Reader): DenoWriteResult | null {
  const revision = index(reader.count());
  const failedChecks = reader.list(denoChecksMax, () => reader.count(denoChecksMax));
  if (reader.skipNil()) return { op: "deno", revision, failedChecks, rejected: null };
  const why = denoRejections[reader.byte()];
  const position = reader.count(denoMutationsMax);
  return why === undefined
    ? null
    : { op: "deno", revision, failedChecks, rejected: { why, position } };
}
