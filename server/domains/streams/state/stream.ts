/** The operation on a stream (`stream-operation.ts`), its result, and their forms in the log. */

import { ttlMsMax } from "../../../state/commands/command.ts";
import { dateMsMax } from "../../../state/commands/dates.ts";
import { bytesPerUnit, isKey, type Reader, type Writer } from "../../../state/commands/msgpack.ts";
import { contentTypeBytesMax, noBytes, valueBytesMax } from "../../../state/commands/row.ts";
import type { Codec } from "../../../state/commands/codecs.ts";

declare module "../../../state/commands/transaction.ts" {
  interface Operations {
    readonly streams: StreamOperation;
  }
  interface OperationResults {
    readonly streams: StreamResult;
  }
}

declare module "../../../state/commands/rejection.ts" {
  interface RejectionReasons {
    readonly streams:
      | "streamUnknown"
      | "streamDiffers"
      | "streamType"
      | "streamOwned"
      | "streamClosed"
      | "streamMoved"
      | "streamSeq"
      | "streamOfStep"
      | "streamKeep"
      | "producerFenced"
      | "producerGap"
      | "epochUnstarted";
  }
}

/** Maximum bytes of the name of a stream. */
export const streamNameBytesMax = 1_024;
/**
 * Maximum bytes of an append. More than `valueBytesMax` needs the feature `release-3`. The protocol's producer sends a batch after it
 * has reached 1 MiB, so its commas and its last message come on top of that.
 */
export const streamAppendBytesMax: number = 3 * valueBytesMax;
/** Maximum bytes of a producer's id, a `Stream-Seq` and the owner in a restart. */
export const streamLabelBytesMax = 255;
/** Maximum bytes of a stored owner, which may also name a queue and a job (`stream-owner.ts`). */
export const streamOwnerBytesMax = 8_192;

/** A place in a stream. `start` tells the stream from earlier ones of its name. `at` is 0 before the first append, and then grows. */
export interface Offset {
  readonly start: number;
  readonly at: number;
}

/** An offset that a request chooses is at most this, so that later offsets stay safe integers. */
export const chosenOffsetMax: number = 2 ** 53 - 2 ** 44;

export const hexOf = (count: number): string => count.toString(16).padStart(14, "0");

/** The texts of later offsets sort after those of earlier ones. */
export const offsetText = ({ start, at }: Offset): string => `${hexOf(start)}_${hexOf(at)}`;

/** Null if no stream can have this offset. */
export function offsetOfText(text: string): Offset | null {
  if (!/^[0-9a-f]{14}_[0-9a-f]{14}$/.test(text)) return null;
  const [start = NaN, at = NaN] = text.split("_").map((hex) => Number.parseInt(hex, 16));
  return Number.isSafeInteger(start) && Number.isSafeInteger(at) ? { start, at } : null;
}

/**
 * The position of an action is its code. Position 0 is not used.
 *
 * - `create` keeps an equal stream, and fails if another one has the name.
 * - `append` needs the stream, and `write` creates it if it is missing.
 * - `restart` gives `owner` an empty stream. It fails if the stream has messages of another writer.
 * - `renew` extends a sliding time to live.
 */
const actions = ["", "create", "append", "write", "restart", "renew", "delete"] as const;

export interface Producer {
  readonly id: string;
  readonly epoch: number;
  readonly seq: number;
}

export interface StreamOperation {
  readonly op: "stream";
  /** The name of the stream. It decides the rights and the shard, as a key does. */
  readonly key: string;
  readonly action: Exclude<(typeof actions)[number], "">;
  /** The bytes to append. JSON is the text of an array. Empty if there is no message. */
  readonly value: Uint8Array;
  readonly contentType: string | null;
  readonly closes: boolean;
  /** The sliding time to live of the stream, or its date. If both are null, an existing stream keeps its deadline. */
  readonly idleMs: number | null;
  readonly dateMs: number | null;
  /** The time for which the stream keeps a message. It cannot change after the first message. */
  readonly keepMs: number | null;
  /** The operation fails unless this is the last offset. */
  readonly after: Offset | null;
  /** For an import: the offset after the operation. */
  readonly offset: Offset | null;
  /** The operation fails unless this text sorts after the last `seq`. */
  readonly seq: string | null;
  readonly owner: string | null;
  readonly producer: Producer | null;
}

/** A restart may also make the stream the output of a job. */
export const isRestart = (operation: {
  readonly op: string;
}): operation is StreamOperation & { readonly action: "restart" } =>
  operation.op === "stream" && (operation as StreamOperation).action === "restart";

export const streamOperation = (
  key: string,
  action: StreamOperation["action"],
): StreamOperation => ({
  ...{ op: "stream", key, action, value: noBytes, contentType: null, closes: false },
  ...{ idleMs: null, dateMs: null, keepMs: null, after: null, offset: null },
  ...{ seq: null, owner: null, producer: null },
});

export interface StreamResult {
  readonly op: "stream";
  /** The last offset. Null if there was no stream to delete. */
  readonly tail: Offset | null;
  readonly isCreated: boolean;
  readonly isClosed: boolean;
  /** Set if the append of a producer was stored before: the last sequence number of that producer. */
  readonly repeatedThrough: number | null;
}

/** Maximum bytes of an operation or a result besides its texts and its value. */
const overheadBytes = 176;

export const streamOperationCodec: Codec<StreamOperation> = {
  bytes: ({ key, value, contentType, seq, owner, producer }) =>
    overheadBytes +
    value.byteLength +
    [key, contentType, seq, owner, producer?.id].join("").length * bytesPerUnit,
  write: writeStreamOperation,
  read: readStreamOperation,
};

function writeOffset(writer: Writer, offset: Offset | null): void {
  writer.countOrNil(offset?.start ?? null);
  if (offset !== null) writer.count(offset.at);
}

function readOffset(reader: Reader, max?: number): Offset | null {
  const start = reader.countOrNil(max);
  return start === null ? null : { start, at: reader.count(max) };
}

function writeStreamOperation(writer: Writer, operation: StreamOperation): void {
  const { key, action, value, contentType, closes, idleMs, dateMs, keepMs, producer } = operation;
  writer.text(key).byte(actions.indexOf(action)).bytes(value).textOrNil(contentType);
  writer.boolean(closes).countOrNil(idleMs).countOrNil(dateMs).countOrNil(keepMs);
  writeOffset(writer, operation.after);
  writeOffset(writer, operation.offset);
  writer.textOrNil(operation.seq).textOrNil(operation.owner);
  writer.textOrNil(producer?.id ?? null);
  if (producer !== null) writer.count(producer.epoch).count(producer.seq);
}

function readStreamOperation(reader: Reader): StreamOperation {
  const key = reader.text(streamNameBytesMax);
  if (!isKey(key)) reader.fail();
  // At an unknown action, the reader has failed.
  const action = reader.oneOf(actions) ?? "create";
  const label = (): string | null => reader.textOrNil(streamLabelBytesMax);
  const fields = {
    value: reader.bytes(streamAppendBytesMax),
    contentType: reader.textOrNil(contentTypeBytesMax),
    closes: reader.boolean(),
    idleMs: reader.countOrNil(ttlMsMax),
    dateMs: reader.countOrNil(dateMsMax),
    keepMs: reader.countOrNil(ttlMsMax),
    after: readOffset(reader),
    offset: readOffset(reader, chosenOffsetMax),
    seq: label(),
    owner: reader.textOrNil(streamOwnerBytesMax),
  };
  const id = label();
  const producer = id === null ? null : { id, epoch: reader.count(), seq: reader.count() };
  return { op: "stream", key: key ?? "", action, ...fields, producer };
}

export const streamResultCodec: Codec<StreamResult> = {
  bytes: () => overheadBytes,
  write(writer, result) {
    writeOffset(writer, result.tail);
    writer.boolean(result.isCreated).boolean(result.isClosed).countOrNil(result.repeatedThrough);
  },
  read: (reader) => ({
    op: "stream",
    tail: readOffset(reader),
    isCreated: reader.boolean(),
    isClosed: reader.boolean(),
    repeatedThrough: reader.countOrNil(),
  }),
};
