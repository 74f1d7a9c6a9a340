/** The messages of KV Connect, the protocol of Deno KV's clients. `protobuf.ts` encodes them. */

import type { AtomicWrite, ReadRange } from "../../store/deno.ts";
import type * as protobuf from "./protobuf.ts";

/** The messages that a client sends. */
interface Asked {
  readonly SnapshotRead: { readonly ranges: readonly ReadRange[] };
  readonly AtomicWrite: AtomicWrite;
  readonly Enqueue: { readonly payload: Uint8Array; readonly deadlineMs: bigint };
  readonly Watch: { readonly keys: readonly { readonly key: Uint8Array }[] };
}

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
  };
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
