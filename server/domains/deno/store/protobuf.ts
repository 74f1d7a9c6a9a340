/**
 * The encoding of the messages of `messages.ts` with Protocol Buffers. Fields that this version does not use are left out,
 * because readers ignore unknown fields. Enums are declared as integers, which have the same encoding.
 */

import {
  create,
  createFileRegistry,
  fromBinary,
  toBinary,
  type DescMessage,
  type FileRegistry,
} from "@bufbuild/protobuf";
import {
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
  FileDescriptorProtoSchema,
} from "@bufbuild/protobuf/wkt";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

/** A field: its type, or the name of its message, and its number. `list`: there may be many. */
type Field = readonly [type: Type | string, number: number, list?: "list"];

const { BYTES, INT32, INT64, BOOL, STRING, UINT32 } = Type;

const schema: Readonly<Record<string, Readonly<Record<string, Field>>>> = {
  SnapshotRead: { ranges: ["ReadRange", 1, "list"] },
  ReadRange: { start: [BYTES, 1], end: [BYTES, 2], limit: [INT32, 3], reverse: [BOOL, 4] },
  SnapshotReadOutput: {
    ranges: ["ReadRangeOutput", 1, "list"],
    read_disabled: [BOOL, 2],
    read_is_strongly_consistent: [BOOL, 4],
    status: [INT32, 8],
  },
  ReadRangeOutput: { values: ["KvEntry", 1, "list"] },
  KvEntry: { key: [BYTES, 1], value: [BYTES, 2], encoding: [INT32, 3], versionstamp: [BYTES, 4] },
  AtomicWrite: {
    checks: ["Check", 1, "list"],
    mutations: ["Mutation", 2, "list"],
    // A listener gets the message as it came.
    enqueues: [BYTES, 3, "list"],
  },
  Check: { key: [BYTES, 1], versionstamp: [BYTES, 2] },
  Mutation: {
    key: [BYTES, 1],
    value: ["KvValue", 2],
    mutation_type: [INT32, 3],
    expire_at_ms: [INT64, 4],
    sum_min: [BYTES, 5],
    sum_max: [BYTES, 6],
    sum_clamp: [BOOL, 7],
  },
  KvValue: { data: [BYTES, 1], encoding: [INT32, 2] },
  Enqueue: { payload: [BYTES, 1], deadline_ms: [INT64, 2] },
  AtomicWriteOutput: {
    status: [INT32, 1],
    versionstamp: [BYTES, 2],
    failed_checks: [UINT32, 4, "list"],
    // Not a field of KV Connect. Its number is far above the numbers that the protocol uses.
    detail: [STRING, 1000],
  },
  // The next two messages are not part of KV Connect.
  AtomicWrites: { writes: ["AtomicWrite", 1, "list"] },
  AtomicWritesOutput: { outputs: ["AtomicWriteOutput", 1, "list"] },
  Watch: { keys: ["WatchKey", 1, "list"] },
  WatchKey: { key: [BYTES, 1] },
  WatchOutput: { status: [INT32, 1], keys: ["WatchKeyOutput", 2, "list"] },
  WatchKeyOutput: { changed: [BOOL, 1], entry_if_changed: ["KvEntry", 2] },
};

const packageName = "kv";

function makeRegistry(): FileRegistry {
  const messageType = Object.entries(schema).map(([name, fields]) => ({
    name,
    field: Object.entries(fields).map(([fieldName, [type, number, list]]) => ({
      name: fieldName,
      number,
      label: list === undefined ? Label.OPTIONAL : Label.REPEATED,
      ...(typeof type === "string"
        ? { type: Type.MESSAGE, typeName: `.${packageName}.${type}` }
        : { type }),
    })),
  }));
  const file = { name: "kv.proto", package: packageName, syntax: "proto3", messageType };
  return createFileRegistry(create(FileDescriptorProtoSchema, file), () => undefined);
}

const registry = makeRegistry();

function describe(name: string): DescMessage {
  const found = registry.getMessage(`${packageName}.${name}`);
  if (found === undefined) throw new Error(`the schema has no message ${name}`);
  return found;
}

/** Null if the bytes are not such a message. */
export function decodeProtobuf(name: string, bytes: Uint8Array): unknown {
  try {
    return fromBinary(describe(name), bytes);
  } catch {
    return null;
  }
}

export function encodeProtobuf(name: string, message: object): Uint8Array {
  const description = describe(name);
  return toBinary(description, create(description, message as Record<string, unknown>));
}

/** The bytes before a field that is a message or bytes of this length. */
export function encodeFieldHead(name: string, field: string, length: number): Uint8Array {
  const number = schema[name]?.[field]?.[1];
  if (number === undefined) throw new Error(`the message ${name} has no field ${field}`);
  return new BinaryWriter().tag(number, WireType.LengthDelimited).uint32(length).finish();
}
