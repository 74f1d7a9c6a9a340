/** The operations on streams in the JSON of a transaction, and the bytes that an append stores. */

import { Buffer, isUtf8 } from "node:buffer";
import * as v from "valibot";
import { valueBytesMax } from "../../../state/commands/row.ts";
import {
  chosenOffsetMax,
  offsetOfText,
  offsetText,
  streamLabelBytesMax,
  streamOwnerBytesMax,
  streamNameBytesMax,
  streamOperation,
  type Offset,
  type StreamOperation,
  type StreamResult,
} from "../state/stream.ts";
import { defaultStreamType, isJsonStream, isTextStream } from "../state/stream-rows.ts";
import { parseDate } from "../../../store/format/deadline.ts";
import type { Fields } from "../../../store/format/json-fields.ts";
import { excessIn, jsonDepthMax } from "../../../store/format/request-json.ts";
import {
  contentTypeField,
  durationField,
  valueProperties,
} from "../../../api/operations/common-fields.ts";
import { dateField } from "../../../api/operations/deadline-fields.ts";
import { documented, type FieldSet } from "../../../store/field.ts";
import type { OperationJson } from "../../../store/format/transaction-json.ts";

const actionsByOp = {
  createStream: "create",
  appendStream: "write",
  restartStream: "restart",
  deleteStream: "delete",
} as const;

type StreamOp = keyof typeof actionsByOp;

/** The protocol keeps these paths for subscriptions. */
export const isReservedName = (name: string): boolean => name.startsWith("__ds/");

/** Null if the name is valid. No URL could name the segments `.` and `..`. */
export function streamNameProblem(name: string): string | null {
  const bytes = Buffer.byteLength(name);
  if (bytes === 0 || bytes > streamNameBytesMax || name.includes("\0"))
    return `is not 1 to ${streamNameBytesMax} bytes of text without NUL`;
  if (isReservedName(name)) return "begins with __ds/, which is reserved; use another name";
  return /(?:^|\/)\.\.?(?:\/|$)/.test(name) ? "has the segment . or ..; use another name" : null;
}

/** A producer's id or a `Stream-Seq`. */
export const streamLabelForm: RegExp = new RegExp(`^[ -~]{1,${streamLabelBytesMax}}$`);

export const isOwner = (text: string, bytesMax = streamOwnerBytesMax): boolean =>
  text.length <= bytesMax && /^[ -~]+$/.test(text);

const [space, openBracket] = [0x20, 0x5b];

/**
 * The bytes that an append stores, or the problem of `body`. JSON is stored as the text of an array, so that its numbers keep their
 * digits, and `[]` stores nothing. Text must be whole characters, because an event cannot carry half of one.
 */
export function storedMessages(contentType: string | null, body: Uint8Array): Uint8Array | string {
  const type = contentType ?? defaultStreamType;
  if (isTextStream(type) && !isUtf8(body))
    return "is not UTF-8; append whole characters, or use another content type";
  if (body.length === 0 || !isJsonStream(type)) return body;
  // The array around the messages does not count, because an import appends the stored form of a single message.
  const isArray = body.find((byte) => byte > space) === openBracket;
  // Only the size of an append limits the number of its values.
  if (excessIn(body, jsonDepthMax + (isArray ? 1 : 0), Infinity) !== null)
    return `is nested too deeply; use at most ${jsonDepthMax} levels of objects and arrays in a message`;
  return arrayIn(body) ?? "is not valid JSON";
}

function arrayIn(body: Uint8Array): Uint8Array | null {
  const text = new TextDecoder().decode(body);
  try {
    const json: unknown = JSON.parse(text);
    if (!Array.isArray(json)) return Buffer.from(`[${text.trim()}]`);
    return Buffer.from(json.length === 0 ? "" : text.trim());
  } catch {
    return null;
  }
}

function readStreamJson(fields: Fields, op: StreamOp): StreamOperation {
  const name = fields.text("stream");
  const problem = streamNameProblem(name);
  if (problem !== null) fields.fail("stream", problem);
  const bare = streamOperation(name, actionsByOp[op]);
  if (op === "deleteStream") return bare;
  const contentType = fields.contentType();
  const settings = { ...bare, contentType, ...readSettings(fields) };
  const owner = op !== "appendStream" && fields.has("owner") ? readOwner(fields, op) : null;
  if (op === "restartStream") return { ...settings, owner };
  const closes = fields.boolean("close", false);
  const offset = readOffset(fields, "offset");
  if (offset !== null && Math.max(offset.start, offset.at) > chosenOffsetMax)
    fields.wrong("offset", "an offset of an export");
  if (op === "createStream") return { ...settings, closes, offset, owner };
  const hasValue = fields.hasInAnyForm("value");
  const given = hasValue ? fields.value() : bare.value;
  const value = storedMessages(contentType, given);
  if (typeof value === "string") return fields.fail("value", value);
  if (value.length > valueBytesMax)
    fields.fail("value", `is longer than ${valueBytesMax} bytes`, "too_large");
  // Text and bytes have no borders between their messages, so an empty one is no mistake.
  const isEmptyMessage = hasValue && !isJsonStream(contentType ?? defaultStreamType);
  if (value.length === 0 && !closes && !isEmptyMessage)
    fields.fail("value", "has no message; give one, or `close`");
  return { ...settings, value, closes, offset, after: readOffset(fields, "after") };
}

function readSettings(fields: Fields): Pick<StreamOperation, "idleMs" | "dateMs" | "keepMs"> {
  const [idleMs = null, keepMs = null] = [fields.duration("ttl"), fields.duration("keep")];
  const expiresAt = fields.get("expiresAt");
  if (expiresAt === undefined) return { idleMs, keepMs, dateMs: null };
  if (idleMs !== null) fields.fail("expiresAt", "and `ttl` are both given; give one of them");
  const dateMs = parseDate(expiresAt);
  if (typeof dateMs !== "number") return fields.wrong("expiresAt", dateMs.advice);
  return { idleMs, keepMs, dateMs };
}

function readOwner(fields: Fields, op: StreamOp): string {
  const owner = fields.text("owner");
  const max = op === "restartStream" ? streamLabelBytesMax : streamOwnerBytesMax;
  const form = `1 to ${max} printable ASCII characters`;
  return isOwner(owner, max) ? owner : fields.wrong("owner", form);
}

function readOffset(fields: Fields, name: string): Offset | null {
  if (!fields.has(name)) return null;
  return offsetOfText(fields.text(name)) ?? fields.wrong(name, "an offset from a response");
}

const msText = (ms: number | null): string | undefined => (ms === null ? undefined : `${ms}ms`);

/** The JSON that `readStreamJson` reads. */
export function streamOperationJson(operation: StreamOperation): object {
  const { key, action, value, contentType, closes, dateMs, after, offset, owner } = operation;
  return {
    op: Object.entries(actionsByOp).find(([, each]) => each === action)?.[0],
    stream: key,
    valueBase64: value.length > 0 ? Buffer.from(value).toString("base64") : undefined,
    contentType: contentType ?? undefined,
    close: closes || undefined,
    ttl: msText(operation.idleMs),
    expiresAt: dateMs ?? undefined,
    keep: msText(operation.keepMs),
    after: after === null ? undefined : offsetText(after),
    offset: offset === null ? undefined : offsetText(offset),
    owner: owner ?? undefined,
  };
}

/** `offset` is null if there was no stream to delete. */
const streamResultJson = ({ tail, isCreated, isClosed }: StreamResult): object => ({
  offset: tail && offsetText(tail),
  created: isCreated,
  closed: isClosed,
});

const ofNewStream = {
  stream: documented(v.string(), "The name of the stream."),
  contentType: contentTypeField,
  ttl: documented(durationField, "A new stream ends after this time without reads and writes."),
  expiresAt: dateField,
  keep: documented(durationField, "A new stream keeps each message for this time."),
};
const ofStreamEnd = {
  close: v.boolean(),
  offset: documented(v.string(), "For an import: the last offset after this operation."),
};

const request = (op: StreamOp, place: number, fields: FieldSet) => ({
  [op]: { place, fields, read: (given: Fields) => readStreamJson(given, op) },
});

export const streamJson: OperationJson<StreamOperation, StreamResult> = {
  requests: {
    ...request("createStream", 13, {
      ...ofNewStream,
      ...ofStreamEnd,
      owner: documented(v.string(), "For an import: the writer that may restart the stream."),
    }),
    ...request("appendStream", 14, {
      ...ofNewStream,
      ...valueProperties,
      ...ofStreamEnd,
      after: documented(v.string(), "Fails unless the stream exists, and has this last offset."),
    }),
    ...request("restartStream", 15, {
      ...ofNewStream,
      owner: documented(
        v.string(),
        "Empties the stream, unless another owner has its messages. The stream ends with the job that a condition names. Without `owner`, it ends with the job of the `addJob` before it.",
      ),
    }),
    ...request("deleteStream", 16, { stream: ofNewStream.stream }),
  },
  write: streamOperationJson,
  result: streamResultJson,
};
