/** The forms of the operations on keys that are written by hand, because most entries and results have them. */

import { index } from "../../raft/entry.ts";
import * as codec from "./codecs.ts";
import type { NewDeadline } from "./dates.ts";
import { bytesPerUnit, type Reader, type Writer } from "./msgpack.ts";
import type { Form } from "./operation-codec.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax, type Row } from "./row.ts";
import type { PutOperation, TouchOperation, TransactionOperationResult } from "./transaction.ts";

type Content = Pick<Row, "key" | "value" | "contentType">;

/** Maximum bytes of an operation or a row besides its texts and its value. */
const overheadBytes = 64;

const keyBytes = ({ key }: Pick<Row, "key">): number => overheadBytes + key.length * bytesPerUnit;

const contentBytes = ({ key, value, contentType }: Content): number =>
  overheadBytes + value.byteLength + (key.length + (contentType?.length ?? 0)) * bytesPerUnit;

const writeContent = (writer: Writer, { key, value, contentType }: Content): Writer =>
  writer.text(key).bytes(value).textOrNil(contentType);

const readKey = codec.key.read;

/** An operation whose only field is its key. */
export const keyForm = <Op extends string>(op: Op, code: number) => ({
  code,
  bytes: keyBytes,
  write: (writer: Writer, { key }: Pick<Row, "key">) => writer.text(key),
  read: (reader: Reader) => ({ op, key: readKey(reader) }),
});

function writePut(writer: Writer, put: PutOperation): void {
  writeContent(writer, put);
  if (put.lease === undefined) writeDeadline(writer, put);
  else writer.count(put.lease);
}

function writeDeadline(writer: Writer, { ttlMs, expiresAtMs, hasPassed }: NewDeadline): void {
  if (ttlMs !== undefined) writer.count(ttlMs);
  else if (expiresAtMs !== undefined) writer.count(expiresAtMs).boolean(hasPassed === true);
}

const readPut = (reader: Reader): PutOperation => ({
  op: "put",
  key: readKey(reader),
  value: reader.bytes(valueBytesMax),
  contentType: reader.textOrNil(contentTypeBytesMax),
});

function readDated(reader: Reader): NewDeadline {
  const expiresAtMs = codec.dateMs.read(reader);
  return reader.boolean() ? { expiresAtMs, hasPassed: true } : { expiresAtMs };
}

const ofPut = { bytes: contentBytes, write: writePut };

export const putForms: readonly Form<PutOperation>[] = [
  {
    ...ofPut,
    code: 1,
    when: ({ lease, ttlMs, expiresAtMs, keepsDeadline }) =>
      (lease ?? ttlMs ?? expiresAtMs) === undefined && keepsDeadline !== true,
    read: readPut,
  },
  {
    ...ofPut,
    code: 15,
    when: ({ lease }) => lease !== undefined,
    read(reader) {
      const { op, key, value, contentType } = readPut(reader);
      return { op, key, value, contentType, lease: reader.count() };
    },
  },
  {
    ...ofPut,
    code: 12,
    when: ({ ttlMs }) => ttlMs !== undefined,
    read(reader) {
      const { op, key, value, contentType } = readPut(reader);
      return { op, key, value, contentType, ttlMs: codec.ttlMs.read(reader) };
    },
  },
  {
    ...ofPut,
    code: 26,
    when: ({ expiresAtMs }) => expiresAtMs !== undefined,
    read: (reader) => ({ ...readPut(reader), ...readDated(reader) }),
  },
  { ...ofPut, code: 27, read: (reader) => ({ ...readPut(reader), keepsDeadline: true }) },
];

export const putResultForm: Form<Extract<TransactionOperationResult, { readonly op: "put" }>> = {
  code: 1,
  bytes: () => overheadBytes,
  write: (writer, { created, revision }) => writer.boolean(created).count(revision),
  read: (reader) => ({ op: "put", created: reader.boolean(), revision: index(reader.count()) }),
};

export const touchForms: readonly Form<TouchOperation>[] = [
  {
    code: 14,
    when: ({ ttlMs }) => ttlMs !== undefined,
    fields: { key: codec.key, ttlMs: codec.ttlMs },
  },
  {
    code: 28,
    when: ({ expiresAtMs }) => expiresAtMs !== undefined,
    bytes: keyBytes,
    write: (writer, touch) => writeDeadline(writer.text(touch.key), touch),
    read: (reader) => ({ op: "touch", key: readKey(reader), ...readDated(reader) }),
  },
  keyForm("touch", 29),
];

/** A row in a result. */
export const rowCodec: codec.Codec<Row> = {
  bytes: contentBytes,
  write(writer, row) {
    writeContent(writer, row);
    writer.count(row.revision).count(row.createRevision);
    for (const number of [row.expiresMs, row.ttlMs, row.lease]) writer.countOrNil(number ?? null);
  },
  read(reader) {
    const row = {
      key: reader.text(keyBytesMax) ?? "",
      value: reader.bytes(valueBytesMax),
      contentType: reader.textOrNil(contentTypeBytesMax),
      revision: index(reader.count()),
      createRevision: index(reader.count()),
    };
    const expiresMs = reader.countOrNil();
    const ttlMs = reader.countOrNil();
    const lease = reader.countOrNil();
    if (lease !== null) return { ...row, lease };
    return expiresMs === null || ttlMs === null ? row : { ...row, expiresMs, ttlMs };
  },
};
