/** Encodes answers as HTTP/1.1 (RFC 9112 §4, §7.1). */

import { Buffer } from "node:buffer";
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

const lineEnd = /[\r\n]/;

function fieldLines(headers: Iterable<readonly [string, string]>): string {
  let text = "";
  for (const [name, value] of headers) {
    // A line end in a value would start another header, so a stored value could forge headers.
    if (!lineEnd.test(name) && !lineEnd.test(value)) text += `${name}: ${value}\r\n`;
  }
  return text;
}

function closing({ date, closes, keepsAlive }: AnswerForm): string {
  if (closes) return `Date: ${date}\r\nConnection: close\r\n`;
  if (keepsAlive === true) return `Date: ${date}\r\nConnection: keep-alive\r\n`;
  return `Date: ${date}\r\n`;
}

/** Encodes an answer with its body in one piece, so that one write sends it. */
export function encodeAnswer({ status, headers, body }: WholeAnswer, form: AnswerForm): Uint8Array {
  let head = statusLine(status);
  for (const name in headers) {
    const value = headers[name] ?? "";
    if (!lineEnd.test(value)) head += `${name}: ${value}\r\n`;
  }
  head += closing(form);
  const isText = typeof body === "string";
  const length = body === null ? 0 : isText ? Buffer.byteLength(body) : body.byteLength;
  // The answer to a HEAD has the length of the body that a GET would get, if the route knows it.
  const needsNoLength =
    hasNoBody(status) || headers["Content-Length"] !== undefined || (form.isHead && body === null);
  head += needsNoLength ? "\r\n" : `Content-Length: ${length}\r\n\r\n`;
  if (body === null || form.isHead || length === 0) return Buffer.from(head, "latin1");
  // A text with one byte for each character is ASCII.
  if (isText && length === body.length) return Buffer.from(head + body, "latin1");
  const bytes = Buffer.allocUnsafe(head.length + length);
  bytes.write(head, 0, "latin1");
  if (isText) bytes.write(body, head.length, "utf8");
  else bytes.set(body, head.length);
  return bytes;
}

/** The mark at which a streamed body ends: `Content-Length`, the last chunk, or the end of the connection. */
export type StreamFraming = "length" | "chunks" | "close";

/** Encodes the head of an answer whose body is streamed. */
export function encodeStreamHead(
  response: Response,
  framing: StreamFraming,
  form: AnswerForm,
): Uint8Array {
  const coding = framing === "chunks" ? "Transfer-Encoding: chunked\r\n" : "";
  const head = statusLine(response.status) + fieldLines(response.headers) + closing(form) + coding;
  return Buffer.from(`${head}\r\n`, "latin1");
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
