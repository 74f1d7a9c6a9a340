/** The engine in `object-calls.ts` runs methods. These types describe its process, and the calls that it takes. */

import type { ShardLayout } from "../wire/shard-key.ts";
import type { CallContext } from "../values/call-context.ts";
import type { PendingCall } from "./call-rows.ts";
import type { AnyKind } from "./kind.ts";
import type { ObjectData } from "./object-data.ts";
import type { ObjectLockOptions } from "./object-lock.ts";
import type { purgeSlice } from "./purge.ts";

/** The node or the client that runs the methods. */
export interface ObjectHost extends Pick<ObjectLockOptions, "clock"> {
  readonly kv: ObjectLockOptions["kv"] & {
    get(key: string): Promise<{ readonly revision: number } | undefined>;
  } & Parameters<typeof purgeSlice>[0];
  /** The data for the next methods of the object with this key. Rejects with a `KvError` if there is none. */
  readonly data: (key: string) => ObjectData | Promise<ObjectData>;
  /** Known when data has been read. Null, or left out, for a keyspace without shards. */
  readonly layout?: () => ShardLayout | null;
  /** The source of the names of messages. Default: `crypto.getRandomValues`. */
  readonly randomBytes?: (count: number) => Uint8Array;
  /** A kind that this process serves. */
  readonly kindNamed?: (name: string) => AnyKind | undefined;
  /** Without a guard, a method may take any time. */
  readonly guard?: ObjectGuard;
  /** Called after each method, with the time that it took. */
  readonly ran?: (kind: string, method: string, ms: number) => void;
  readonly warn: (text: string) => void;
}

/** Keeps methods that do not return from blocking the cluster. */
export interface ObjectGuard {
  /** Runs a method in its context. Throws in its place if the call has failed, and throws a `DeferredRun` if it has to wait. */
  run<T>(begun: BegunMethod, work: () => T): T;
  /** The monotonic time at which a program has last blocked any node. */
  readonly lastBlockMs: number;
}

export interface BegunMethod {
  /** Identifies the call across its runs in this process. */
  readonly call: object;
  readonly kind: Pick<AnyKind, "migrate" | "name" | "timeoutMs">;
  /** The key of the object. */
  readonly key: string;
  readonly method: string;
  /** Left out for a pending call. */
  readonly context?: CallContext;
  /** The monotonic time at which a caller has made the call. */
  readonly queuedMs?: number;
  readonly hasLeft?: MethodCall["hasLeft"];
  readonly due?: PendingCall;
  readonly once?: OnceCall | undefined;
}

export interface MethodCall {
  readonly method: string;
  /** Must not change during the call. Each run of the method gets a copy. */
  readonly args: readonly unknown[];
  readonly once?: OnceCall | undefined;
  /** Whether the client has closed its connection. */
  readonly hasLeft?: () => boolean;
  /** Aborts when the caller loses its access. */
  readonly ended?: AbortSignal | undefined;
}

/** A call that is executed once, however often it arrives. */
export interface OnceCall {
  readonly key: string;
  /** Tells this call from others with its key. */
  readonly fingerprint: string;
  /** Time for which the key and the result are kept. */
  readonly lifeMs: number;
}

export interface CallAnswer {
  /** JSON. Undefined if the method returned nothing. */
  readonly result: string | undefined;
  /** That of the object after the call. 0 if the object does not exist. */
  readonly revision: number;
}
