/** Encodes answers as HTTP/1.1 (RFC 9112 §4, §7.1). */

import { Buffer } from "node:buffer";
import type { StreamSocket } from "../../socket/socket.ts";
import { AnswerBuffer } from "./answer-buffer.ts";
import type { WholeAnswer } from "./answer.ts";
import { reasonPhrase } from "./reason-phrase.ts";

export interface AnswerForm {
  /** The text of the `Date` header. */
  readonly date: string;
  readonly isHead: boolean;
  /** Adds `Connection: close`: the connection ends after this answer. */
  readonly closes: boolean;
  /** Adds `Connection: keep-alive`, which HTTP/1.0 clients need. */
  readonly keepsAlive?: boolean;
}

const hasNoBody = (status: number): boolean => status === 204 || status === 304;

const statusLines = new Map<number, string>();

function statusLine(status: number): string {
  let line = statusLines.get(status);
  if (line === undefined) {
    line = `HTTP/1.1 ${status} ${reasonPhrase(status)}\r\n`;
    statusLines.set(status, line);
  }
  return line;
}

/** Values and JSON have different headers, and each buffer keeps the lines of its last response. */
const [ofBytes, ofText] = [new AnswerBuffer(), new AnswerBuffer()];

function addCommonLines(buffer: AnswerBuffer, { date, closes, keepsAlive }: AnswerForm): void {
  buffer.addLine("Date", date);
  if (closes) buffer.addLine("Connection", "close");
  else if (keepsAlive === true) buffer.addLine("Connection", "keep-alive");
}

/** A copy of the buffer, with room for `moreBytes`. */
function copyOf({ bytes, length }: Pick<AnswerBuffer, "bytes" | "length">, moreBytes = 0): Buffer {
  const copy = Buffer.allocUnsafe(length + moreBytes);
  bytes.copy(copy, 0, 0, length);
  return copy;
}

type Sending = Pick<StreamSocket, "write" | "writeCopy">;

/** Sends the first `length` bytes. The caller may change them afterwards. */
export function writeCopy(socket: Sending, bytes: Buffer, length: number): void {
  if (socket.writeCopy === undefined) socket.write(copyOf({ bytes, length }));
  else socket.writeCopy(bytes, length);
}

/** Sends an answer with its body in one write. */
export function writeAnswer(
  socket: Sending,
  { status, headers, body }: WholeAnswer,
  form: AnswerForm,
): void {
  const isText = typeof body === "string";
  const buffer = isText ? ofText : ofBytes;
  buffer.begin(statusLine(status));
  for (const name in headers) buffer.addLine(name, headers[name] ?? "");
  addCommonLines(buffer, form);
  const length = body === null ? 0 : isText ? Buffer.byteLength(body) : body.length;
  // The answer to a HEAD has the length of the body that a GET would get, if the route knows it.
  const needsNoLength =
    hasNoBody(status) || headers["Content-Length"] !== undefined || (form.isHead && body === null);
  if (!needsNoLength) buffer.addLine("Content-Length", `${length}`);
  buffer.endLine();
  if (body === null || form.isHead || buffer.addBody(body, length))
    return writeCopy(socket, buffer.bytes, buffer.length);
  const bytes = copyOf(buffer, length);
  if (isText) bytes.write(body, buffer.length, "utf8");
  else bytes.set(body, buffer.length);
  socket.write(bytes);
}

/** The end of a streamed body is marked by `Content-Length`, the last chunk, or the end of the connection. */
export type StreamFraming = "length" | "chunks" | "close";

/** Encodes the head of an answer whose body is streamed. */
export function encodeStreamHead(
  response: Response,
  framing: StreamFraming,
  form: AnswerForm,
): Uint8Array {
  ofText.begin(statusLine(response.status));
  for (const [name, value] of response.headers) ofText.addLine(name, value);
  addCommonLines(ofText, form);
  if (framing === "chunks") ofText.addLine("Transfer-Encoding", "chunked");
  ofText.endLine();
  return copyOf(ofText);
}

/** A chunk up to this size is copied, so that one write sends it. */
const copiedBytesMax = 256 << 10;
const chunkEnd = Buffer.from("\r\n", "latin1");

export function encodeBodyChunk(bytes: Uint8Array): Uint8Array[] {
  const size = `${bytes.byteLength.toString(16)}\r\n`;
  if (bytes.byteLength > copiedBytesMax) return [Buffer.from(size, "latin1"), bytes, chunkEnd];
  const chunk = Buffer.allocUnsafe(size.length + bytes.byteLength + 2);
  chunk.write(size, 0, "latin1");
  chunk.set(bytes, size.length);
  chunk.write("\r\n", size.length + bytes.byteLength, "latin1");
  return [chunk];
}

export const lastChunk: Uint8Array = Buffer.from("0\r\n\r\n", "latin1");
export const goOn: Uint8Array = Buffer.from("HTTP/1.1 100 Continue\r\n\r\n", "latin1");
