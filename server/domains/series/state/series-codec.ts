/**
 * Encodes the commands of the series as MessagePack arrays that begin with a code:
 *
 * | array | command |
 * |---|---|
 * | `[1, nowMs, [name, flags, …]]` | add |
 * | `[2, name, isPrefix]` | delete |
 * | `[3, [stepMs, keptMs, …]]` | lengthen |
 * | `[4, request key, fingerprint, command]` | one of the commands above, executed at most once |
 * | `[8, request key, fingerprint, command]` | like 4, and the key has a short life |
 *
 * `flags` says which fields follow a name: the time, and one value or the five numbers of a bucket.
 */

import { Buffer } from "node:buffer";
import {
  decodeOnce,
  encodeOnce,
  isOnce,
  readOnce,
  refused,
} from "../../../state/commands/command-codec.ts";
import type { NewerCommand, OnceCommand, RefusedResult } from "../../../state/commands/command.ts";
import { fieldBytes, int64Bytes, Reader, Writer } from "../../../state/commands/msgpack.ts";
import {
  bucketOf,
  seriesCountMax,
  seriesNameBytesMax,
  seriesNumberMax,
  seriesValuesMax,
  type Bucket,
  type DeleteSeriesCommand,
  type LengthenSeriesCommand,
  type SeriesCommand,
  type SeriesValue,
  type SeriesResult,
} from "./series-command.ts";
import type { ResultCodec } from "../../../state/commands/result-codec.ts";
import { index } from "../../../raft/entry.ts";

const addCode = 1;
const deleteCode = 2;
const lengthenCode = 3;
const lastCode = 4;

const countFlag = 1;
const timeFlag = 2;
const bucketFlag = 4;

/** More than there are levels. */
const seriesLevelsMax = 16;

/** Codes, the command's time and the length of the list. */
const headBytes = 2 + int64Bytes + 3;
/** Flags, a time and the five numbers of a bucket. */
const valueBytesMax = 1 + 6 * int64Bytes;

export const seriesMachineNumber = 2;

const encoder = new TextEncoder();

export function encodeSeriesCommand(
  command: SeriesCommand | OnceCommand<SeriesCommand>,
): Uint8Array {
  switch (command.op) {
    case "once":
      return encodeOnce(command, encodeSeriesCommand(command.command));
    case "delete":
      return encodeDelete(command);
    case "lengthen":
      return encodeLengthen(command);
    case "add": {
      let bytes = headBytes;
      for (const { name } of command.values)
        bytes += fieldBytes(Buffer.byteLength(name)) + valueBytesMax;
      const writer = new Writer(bytes).byte(0x93).byte(addCode).count(command.nowMs);
      writer.array(command.values.length);
      for (const value of command.values) writeValue(writer.text(value.name), value);
      return writer.done();
    }
  }
}

function encodeDelete({ name, isPrefix }: DeleteSeriesCommand): Uint8Array {
  const text = encoder.encode(name);
  const writer = new Writer(3 + fieldBytes(text.byteLength)).byte(0x93).byte(deleteCode);
  return writer.field(0xd9, text).boolean(isPrefix).done();
}

function encodeLengthen({ levels }: LengthenSeriesCommand): Uint8Array {
  const writer = new Writer(2 + 3 + levels.length * 2 * int64Bytes).byte(0x92).byte(lengthenCode);
  writer.array(levels.length);
  for (const { stepMs, keptMs } of levels) writer.count(stepMs).count(keptMs);
  return writer.done();
}

function writeValue(writer: Writer, { timeMs, isCount, bucket }: SeriesValue): void {
  const { count, min, max, sum, squares } = bucket;
  const isSingle = count === 1 && min === sum && max === sum && squares === sum * sum;
  const flags = (isCount ? countFlag : 0) + (timeMs === null ? 0 : timeFlag);
  writer.byte(flags + (isSingle ? 0 : bucketFlag));
  if (timeMs !== null) writer.count(timeMs);
  writer.float(sum);
  if (!isSingle) writer.count(count).float(min).float(max).float(squares);
}

/** Decodes the command that begins at `start`. Never throws. */
export function decodeSeriesCommand(
  data: Uint8Array,
  start = 0,
): SeriesCommand | OnceCommand<SeriesCommand> | RefusedResult | NewerCommand {
  return decodeOnce(data, start, decodePlain);
}

/** Which command begins at `start`, also if it is executed at most once. Its fields are not read. */
export function seriesOperationIn(
  data: Uint8Array,
  start = 0,
): SeriesCommand["op"] | "newer" | null {
  const at = isOnce(data, start) ? readOnce(data, start).commandStart : start;
  const code = data[at + 1] ?? 0;
  if ((data[at] ?? 0) >> 4 !== 9) return null;
  if (code === addCode) return "add";
  if (code === deleteCode) return "delete";
  if (code === lengthenCode) return "lengthen";
  return code > lastCode ? "newer" : null;
}

function decodePlain(
  data: Uint8Array,
  start: number,
): SeriesCommand | RefusedResult | NewerCommand {
  const reader = new Reader(data, start);
  const [head, code] = [reader.byte(), reader.byte()];
  if (seriesOperationIn(data, start) === "newer") return { op: "newer" };
  if (head === 0x93 && code === deleteCode) {
    const name = reader.text(seriesNameBytesMax);
    const isPrefix = reader.boolean();
    const isValid = reader.isAtEnd && name !== null && (isPrefix || isName(name));
    return isValid ? { op: "delete", name, isPrefix } : refused("deletion of series");
  }
  if (head === 0x92 && code === lengthenCode) {
    const levels = reader.list(seriesLevelsMax, () => ({
      stepMs: reader.count(),
      keptMs: reader.count(),
    }));
    return reader.isAtEnd ? { op: "lengthen", levels } : refused("change of the levels");
  }
  if (head !== 0x93 || code !== addCode) return refused("command for series");
  const nowMs = reader.count();
  const values = reader.list(seriesValuesMax, readValue);
  return reader.isAtEnd ? { op: "add", nowMs, values } : refused("addition to series");
}

const isName = (name: string): boolean => name !== "" && !name.includes("\0");

function readValue(reader: Reader): SeriesValue {
  const name = reader.text(seriesNameBytesMax) ?? "";
  const flags = reader.byte();
  const timeMs = (flags & timeFlag) === 0 ? null : reader.count();
  const sum = reader.float();
  const bucket = (flags & bucketFlag) === 0 ? bucketOf(sum) : readBucket(reader, sum);
  const isValid = isName(name) && flags < 2 * bucketFlag && areBounded(bucket);
  if (!isValid) reader.fail();
  return { name, timeMs, isCount: (flags & countFlag) !== 0, bucket };
}

function readBucket(reader: Reader, sum: number): Bucket {
  const count = reader.count(seriesCountMax);
  const [min, max, squares] = [reader.float(), reader.float(), reader.float()];
  return { count, min, max, sum, squares };
}

const areBounded = ({ count, min, max, sum }: Bucket): boolean =>
  count > 0 && [min, max, sum].every((number) => Math.abs(number) <= seriesNumberMax);

export const seriesResultCodec: ResultCodec<SeriesResult> = {
  op: "series",
  code: 6,
  write(writer, { deleted, more, revision }) {
    writer.count(deleted).boolean(more).count(revision);
  },
  read: (reader) => ({
    op: "series",
    deleted: reader.count(),
    more: reader.boolean(),
    revision: index(reader.count()),
  }),
};
