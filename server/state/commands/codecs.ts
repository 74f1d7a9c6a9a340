/** Codecs for the fields of operations and results. They write the MessagePack forms of `msgpack.ts`. */

import { index, type Index } from "../../raft/entry.ts";
import { ttlMsMax } from "./command.ts";
import { dateMsMax, dateMsMin } from "./dates.ts";
import { bytesPerUnit, int64Bytes, isKey, type Reader, type Writer } from "./msgpack.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax } from "./row.ts";

export interface Codec<T> {
  /** Maximum bytes that `write` writes. */
  readonly bytes: (value: T) => number;
  readonly write: (writer: Writer, value: T) => unknown;
  /** Fails the reader if the bytes are not valid. The result then means nothing. */
  readonly read: (reader: Reader) => T;
}

/** A codec for each property besides `op`, in the order of their bytes. */
export type FieldCodecs<T> = {
  readonly [Name in keyof T as Exclude<Name, "op">]: Codec<Exclude<T[Name], undefined>>;
};

/** Maximum bytes of the code and the length before a text, a value or a list. */
const headBytes = 5;

export const count = (max?: number): Codec<number> => ({
  bytes: () => int64Bytes,
  write: (writer, number) => writer.count(number),
  read: (reader) => reader.count(max),
});

export const integer: Codec<bigint> = {
  bytes: () => int64Bytes,
  write: (writer, number) => writer.integer(number),
  read: (reader) => reader.integer(),
};

export const flag: Codec<boolean> = {
  bytes: () => 1,
  write: (writer, isSet) => writer.boolean(isSet),
  read: (reader) => reader.boolean(),
};

export const text = (bytesMax: number): Codec<string> => ({
  bytes: (given) => headBytes + given.length * bytesPerUnit,
  write: (writer, given) => writer.text(given),
  read: (reader) => reader.text(bytesMax) ?? "",
});

export const value: Codec<Uint8Array> = {
  bytes: (given) => headBytes + given.byteLength,
  write: (writer, given) => writer.bytes(given),
  read: (reader) => reader.bytes(valueBytesMax),
};

export const orNull = <T>(codec: Codec<T>): Codec<T | null> => ({
  bytes: (given) => (given === null ? 1 : codec.bytes(given)),
  write: (writer, given) => (given === null ? writer.byte(0xc0) : codec.write(writer, given)),
  read: (reader) => (reader.skipNil() ? null : codec.read(reader)),
});

export const checked = <T>(codec: Codec<T>, isValid: (found: T) => boolean): Codec<T> => ({
  ...codec,
  read(reader) {
    const found = codec.read(reader);
    if (!isValid(found)) reader.fail();
    return found;
  },
});

export const list = <T>(lengthMax: number, codec: Codec<T>): Codec<readonly T[]> => ({
  bytes(items) {
    let bytes = headBytes;
    for (const item of items) bytes += codec.bytes(item);
    return bytes;
  },
  write(writer, items) {
    writer.array(items.length);
    for (const item of items) codec.write(writer, item);
  },
  read: (reader) => reader.list(lengthMax, codec.read),
});

/** The fields one after the other. `op` is not written, and `read` adds it. */
export function record<T>(codecs: FieldCodecs<T>, op?: string): Codec<T> {
  const fields = Object.entries(codecs).map(([name, codec]) => ({
    name: name as keyof T,
    codec: codec as Codec<T[keyof T]>,
  }));
  return {
    bytes(given) {
      let bytes = 0;
      for (const { name, codec } of fields) bytes += codec.bytes(given[name]);
      return bytes;
    },
    write(writer, given) {
      for (const { name, codec } of fields) codec.write(writer, given[name]);
    },
    read(reader) {
      const found = (op === undefined ? {} : { op }) as T;
      for (const { name, codec } of fields) found[name] = codec.read(reader);
      return found;
    },
  };
}

export const revision: Codec<Index> = { ...count(), read: (reader) => index(reader.count()) };
export const key: Codec<string> = checked(text(keyBytesMax), isKey);
export const contentType: Codec<string | null> = orNull(text(contentTypeBytesMax));
export const ttlMs: Codec<number> = checked(count(ttlMsMax), (ms) => ms > 0);
export const dateMs: Codec<number> = checked(count(dateMsMax), (ms) => ms >= dateMsMin);
