/**
 * The bytes of the two most frequent responses, for `server/app/key-shortcut.ts`. They equal what `writeAnswer` makes of the
 * answers of `key.ts`, but need no object and no string.
 */

import { Buffer } from "node:buffer";
import { valueHeaders } from "../../api/stored-content.ts";
import type { Row } from "../../state/commands/row.ts";
import { contentTypeOf } from "./key.ts";

const valueBytesMax = 4 << 10;

/** Has the last response, which the caller must send at once. */
export const shortBytes: Buffer = Buffer.alloc(valueBytesMax + (2 << 10));

const latin1 = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));

/** Remembers the bytes for the last text. */
function remembering<Text>(make: (text: Text) => string): (text: Text) => Uint8Array {
  let last: { readonly text: Text; readonly bytes: Uint8Array } | null = null;
  return (text) => {
    if (last === null || last.text !== text) last = { text, bytes: latin1(make(text)) };
    return last.bytes;
  };
}

const valueLines = Object.entries(valueHeaders)
  .map(([name, value]) => `${name}: ${value}\r\n`)
  .join("");
const replacedStart = latin1('HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nETag: "');
const createdStart = latin1('HTTP/1.1 201 Created\r\nContent-Type: application/json\r\nETag: "');
const rowStart = latin1('HTTP/1.1 200 OK\r\nETag: "');
const revisionName = latin1('"\r\nX-KV-Revision: ');
const createRevisionName = latin1("\r\nX-KV-Create-Revision: ");
const keyName = latin1('\r\n\r\n{"key":"');
const revisionField = latin1('","revision":');
const emptyPutBody = '{"key":"","revision":}';
const putDate = remembering((date: string) => `\r\nDate: ${date}\r\nContent-Length: `);
const rowDate = remembering((date: string) => `\r\nDate: ${date}\r\n\r\n`);
const rowType = remembering(
  (contentType: Row["contentType"]) =>
    `\r\nX-KV-Level: linearizable\r\n${valueLines}Content-Type: ${contentTypeOf({ contentType })}\r\nContent-Length: `,
);

/** Returns the length. `key` must need no escape in JSON. */
export function encodePut(
  key: string,
  { revision, created }: { readonly revision: number; readonly created: boolean },
  date: string,
): number {
  const start = add(created ? createdStart : replacedStart, 0);
  let at = addNumber(revision, start);
  const bodyBytes = emptyPutBody.length + key.length + at - start;
  at = addNumber(revision, add(revisionName, at));
  at = addNumber(bodyBytes, add(putDate(date), at));
  at = addText(key, add(keyName, at));
  return addText("}", addNumber(revision, add(revisionField, at)));
}

/** Whether `encodeRow` takes the row. */
export const isShortRow = ({ value, ttlMs, lease }: Row): boolean =>
  value.length <= valueBytesMax && ttlMs === undefined && lease === undefined;

/** Returns the length. */
export function encodeRow(
  { revision, createRevision, contentType, value }: Row,
  date: string,
): number {
  let at = addNumber(revision, add(rowStart, 0));
  at = addNumber(revision, add(revisionName, at));
  at = addNumber(value.length, add(rowType(contentType), at));
  if (createRevision !== revision) at = addNumber(createRevision, add(createRevisionName, at));
  return add(value, add(rowDate(date), at));
}

function add(bytes: Uint8Array, at: number): number {
  shortBytes.set(bytes, at);
  return at + bytes.length;
}

function addText(text: string, at: number): number {
  for (let i = 0; i < text.length; i++) shortBytes[at + i] = text.charCodeAt(i);
  return at + text.length;
}

function addNumber(value: number, at: number): number {
  if (value > 0x7fffffff) return addText(String(value), at);
  let end = at + 1;
  for (let limit = 10; value >= limit; limit *= 10) end++;
  for (let i = end - 1, left = value | 0; i >= at; i--) {
    const rest = (left / 10) | 0;
    shortBytes[i] = 48 + left - 10 * rest;
    left = rest;
  }
  return end;
}
