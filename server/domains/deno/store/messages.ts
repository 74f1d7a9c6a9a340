/** The messages of KV Connect, the protocol of Deno KV's clients. `protobuf.ts` encodes them. */

import type { Row } from "../../../state/commands/row.ts";
import { encodings, type AtomicWrite, type ReadRange } from "./deno-port.ts";
import type * as protobuf from "./protobuf.ts";

/** The messages that a client sends. */
interface Asked {
  readonly SnapshotRead: { readonly ranges: readonly ReadRange[] };
  readonly AtomicWrite: AtomicWrite;
  readonly AtomicWrites: { readonly writes: readonly AtomicWrite[] };
  readonly Enqueue: { readonly payload: Uint8Array; readonly deadlineMs: bigint };
  readonly Watch: { readonly keys: readonly { readonly key: Uint8Array }[] };
}

export const encodingNumber = (row: Pick<Row, "contentType">): number =>
  encodings.indexOf(row.contentType as (typeof encodings)[number]);

export interface KvEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly encoding: number;
  readonly versionstamp: Uint8Array;
}

/** The messages that a server sends. Fields with a default value may be missing. */
interface Answered {
  readonly SnapshotReadOutput: {
    readonly ranges: readonly { readonly values: readonly KvEntry[] }[];
    readonly readIsStronglyConsistent: boolean;
    readonly status: number;
  };
  readonly AtomicWriteOutput: {
    readonly status: number;
    readonly versionstamp?: Uint8Array;
    readonly failedChecks?: readonly number[];
    /** Why writing is disabled, or why a write of a batch was rejected. Only the client library reads it. */
    readonly detail?: string;
  };
  readonly AtomicWritesOutput: { readonly outputs: readonly Answered["AtomicWriteOutput"][] };
  readonly WatchOutput: {
    readonly status: number;
    readonly keys: readonly { readonly changed: boolean; readonly entryIfChanged?: KvEntry }[];
  };
}

/** Node.js and Deno have no `require` when they run the source, and load the encoding at once. */
let loaded = typeof require === "function" ? undefined : await import("./protobuf.ts");

/**
 * The first message loads the encoding, because that is slow and most nodes never get one. `import()` would take real time
 * in a simulation.
 */
function encoding(): typeof protobuf {
  loaded ??= require("./protobuf.ts") as typeof protobuf;
  return loaded;
}

/** Null if the bytes are not such a message. */
export function readMessage<Name extends keyof Asked>(
  name: Name,
  bytes: Uint8Array,
): Asked[Name] | null {
  return encoding().decodeProtobuf(name, bytes) as Asked[Name] | null;
}

export function writeMessage<Name extends keyof Answered>(
  name: Name,
  message: Answered[Name],
): Uint8Array {
  return encoding().encodeProtobuf(name, message);
}

/**
 * Encodes a `SnapshotReadOutput` without a copy of its values. The fields of a message may come in any order, so each value
 * follows the other fields of its entry.
 */
export function readOutputPieces({
  ranges,
  ...rest
}: Answered["SnapshotReadOutput"]): Uint8Array[] {
  const { encodeFieldHead, encodeProtobuf } = encoding();
  const field = (name: string, fieldName: string, pieces: Uint8Array[]): Uint8Array[] => {
    const length = pieces.reduce((sum, { byteLength }) => sum + byteLength, 0);
    return [encodeFieldHead(name, fieldName, length), ...pieces];
  };
  const entryPieces = ({ value, ...other }: KvEntry): Uint8Array[] =>
    field("ReadRangeOutput", "values", [
      encodeProtobuf("KvEntry", other),
      ...field("KvEntry", "value", [value]),
    ]);
  return [
    ...ranges.flatMap(({ values }) =>
      field("SnapshotReadOutput", "ranges", values.flatMap(entryPieces)),
    ),
    encodeProtobuf("SnapshotReadOutput", rest),
  ];
}
