/**
 * The records in a file of the history. Numbers are little-endian.
 *
 *   checksum (4)   length of the record (4)   kind (1)   body
 *
 * The checksum is a CRC-32 of the rest. Its first value depends on the file and on the offset, so a record that the disk
 * has written to a wrong place is invalid. The body of a change or of a row has these parts:
 *
 *   parts (1)                  says which of the following are there
 *   revision (8)
 *   lengths of the key (2) and of the content type (2)
 *   revisions of the old row (16), offset of its record (8)
 *   create revision (8), deadline and time to live (16), lease (8)
 *   key, content type, value
 *
 * The other records are rare or are written in bulk. Their body is JSON.
 */

import type { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import type { Index } from "../../server/raft/entry.ts";
import type { Row, RowRevisions } from "../../server/state/commands/row.ts";
import type { ChangeType, KeyVersion } from "../../server/state/port/changes.ts";

/** `touch` is a new deadline, and `row` is a row that a later record replaces. `segment.ts` and `key-index.ts` describe the kinds after it. */
export const recordKinds = [
  "put",
  "delete",
  "expire",
  "touch",
  "row",
  "waypoint",
  "index",
  "end",
] as const;
export type RecordKind = (typeof recordKinds)[number];
export type RowKind = ChangeType | "touch" | "row";

export const historyHeadBytes = 9;

/** The record of a change or of a row. */
export interface RowRecord extends Omit<KeyVersion, "type"> {
  readonly type: RowKind;
  readonly key: string;
  readonly revisionsBefore: RowRevisions | null;
  /** Offset of the record with the old row. Null if the change that wrote the old row has it, or if there was none. */
  readonly offsetBefore: number | null;
}

export interface HistoryRecord {
  readonly kind: RecordKind;
  readonly body: Buffer;
}

const [hasBefore, hasOffset, hasRow, hasDeadline, hasLease, hasContentType] = [1, 2, 4, 8, 16, 32];
/** All parts of the body except the key, the content type and the value. */
const numbersBytesMax = 69;
/** A UTF-16 unit takes at most this many bytes in UTF-8. */
const unitBytesMax = 3;

/** The body of `record` takes at most this many bytes. */
export function rowBodyBytesMax({ key, row }: RowRecord): number {
  const texts = key.length + (row?.contentType?.length ?? 0);
  return numbersBytesMax + unitBytesMax * texts + (row?.value.byteLength ?? 0);
}

/** Writes the body at `start`, and returns its end. */
export function writeRowBody(target: Buffer, start: number, record: RowRecord): number {
  const { key, revision, row, revisionsBefore, offsetBefore } = record;
  let parts = 0;
  let at = target.writeDoubleLE(revision, start + 1) + 4;
  if (revisionsBefore !== null) {
    parts |= hasBefore;
    at = target.writeDoubleLE(revisionsBefore.revision, at);
    at = target.writeDoubleLE(revisionsBefore.createRevision, at);
  }
  if (offsetBefore !== null) {
    parts |= hasOffset;
    at = target.writeDoubleLE(offsetBefore, at);
  }
  if (row !== null) {
    parts |= row.contentType === null ? hasRow : hasRow | hasContentType;
    at = target.writeDoubleLE(row.createRevision, at);
    if (row.expiresMs !== undefined) {
      parts |= hasDeadline;
      at = target.writeDoubleLE(row.expiresMs, at);
      at = target.writeDoubleLE(row.ttlMs ?? 0, at);
    }
    if (row.lease !== undefined) {
      parts |= hasLease;
      at = target.writeDoubleLE(row.lease, at);
    }
  }
  target[start] = parts;
  const keyBytes = writeText(target, key, at);
  const typeBytes = row?.contentType ? writeText(target, row.contentType, at + keyBytes) : 0;
  target.writeUInt16LE(keyBytes, start + 9);
  target.writeUInt16LE(typeBytes, start + 11);
  at += keyBytes + typeBytes;
  if (row === null) return at;
  target.set(row.value, at);
  return at + row.value.byteLength;
}

/** A loop writes ASCII up to this length faster than `write`. */
const shortTextMax = 32;

/** Returns the number of bytes. */
function writeText(target: Buffer, text: string, start: number): number {
  if (text.length > shortTextMax) return target.write(text, start);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0x80) return target.write(text, start);
    target[start + at] = code;
  }
  return text.length;
}

/** The value of the result is a part of `body`. */
export function readRowBody(type: RowKind, body: Buffer): RowRecord {
  const parts = body.readUInt8(0);
  const revision = body.readDoubleLE(1) as Index;
  let at = 13;
  const number = (): number => body.readDoubleLE((at += 8) - 8);
  const text = (bytes: number): string => body.toString("utf8", at, (at += bytes));
  const revisionsBefore =
    parts & hasBefore ? { revision: number(), createRevision: number() } : null;
  const offsetBefore = parts & hasOffset ? number() : null;
  const createRevision = (parts & hasRow ? number() : 0) as Index;
  const deadline = parts & hasDeadline ? { expiresMs: number(), ttlMs: number() } : null;
  const lease = parts & hasLease ? { lease: number() } : null;
  const key = text(body.readUInt16LE(9));
  const contentType = parts & hasContentType ? text(body.readUInt16LE(11)) : null;
  const value = new Uint8Array(body.buffer, body.byteOffset + at, body.byteLength - at);
  const row: Row | null =
    parts & hasRow
      ? { key, value, contentType, revision, createRevision, ...deadline, ...lease }
      : null;
  return { type, key, revision, row, revisionsBefore, offsetBefore };
}

export const isRowKind = (kind: RecordKind): kind is RowKind =>
  kind !== "waypoint" && kind !== "index" && kind !== "end";

interface RecordHead {
  readonly kind: RecordKind;
  readonly start: number;
  readonly end: number;
  /** The first value of the checksum. */
  readonly seed: number;
}

/** Writes the head of a record in `target`, whose body is complete. */
export function writeRecordHead(target: Buffer, { kind, start, end, seed }: RecordHead): void {
  target.writeUInt32LE(end - start, start + 4);
  target[start + 8] = recordKinds.indexOf(kind);
  target.writeUInt32LE(crc32(target.subarray(start + 4, end), seed), start);
}

/** The length that the record at the start of `bytes` claims to have. 0 if its head is incomplete. */
export const claimedLength = (bytes: Buffer): number =>
  bytes.byteLength < historyHeadBytes ? 0 : bytes.readUInt32LE(4);

/** The record at the start of `bytes`. Null if it is incomplete or does not match its checksum. */
export function readHistoryRecord(bytes: Buffer, seed: number): HistoryRecord | null {
  const length = claimedLength(bytes);
  if (length < historyHeadBytes || length > bytes.byteLength) return null;
  const kind = recordKinds[bytes.readUInt8(8)];
  const isValid = bytes.readUInt32LE(0) === crc32(bytes.subarray(4, length), seed);
  return isValid && kind !== undefined
    ? { kind, body: bytes.subarray(historyHeadBytes, length) }
    : null;
}
