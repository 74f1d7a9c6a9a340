/** The engine in `object-calls.ts` runs methods. These types describe its process, and the calls that it takes. */

import type { ShardLayout } from "../values/shard-key.ts";
import type { PendingCall } from "./call-rows.ts";
import type { AnyKind } from "./kind.ts";
import type { ObjectData } from "./object-data.ts";
import type { TurnOptions } from "./object-turn.ts";
import type { purgeStep } from "./purge.ts";

/** The node or the client that runs the methods. */
export interface ObjectHost extends Pick<TurnOptions, "clock"> {
  readonly kv: TurnOptions["kv"] & {
    get(key: string): Promise<{ readonly revision: number } | undefined>;
  } & Parameters<typeof purgeStep>[0];
  /** The data for the next methods of the object with this key. Rejects with a `KvError` if there is none. */
  readonly data: (key: string) => ObjectData | Promise<ObjectData>;
  /** Known when data has been read. Null, or left out, for a keyspace without shards. */
  readonly layout?: () => ShardLayout | null;
  /** The source of the names of messages. Default: `crypto.getRandomValues`. */
  readonly randomBytes?: (count: number) => Uint8Array;
  /** A kind that this process serves. */
  readonly kindNamed?: (name: string) => AnyKind | undefined;
  /** Makes the guard of an object. Without one, a method may take any time. */
  readonly guard?: (kind: AnyKind, id: string) => ObjectGuard;
  /** Called after each method, with the time that it took. */
  readonly ran?: (kind: string, method: string, ms: number) => void;
  readonly warn: (text: string) => void;
}

/** Ends the methods of one object that do not return. */
export interface ObjectGuard {
  /** Calls `fill`, which makes a batch and must not throw. Resolves to false if the batch has to be made again. Rejects in an outage. */
  batch(fill: () => void): Promise<boolean>;
  /** Runs each method of the batch. Throws in its place if an earlier run of the call was ended. */
  method<T>(begun: BegunMethod, run: () => T): T;
  /** Whether a method of the object has been too slow, so that its calls may take long. */
  readonly isSuspected: boolean;
}

export interface BegunMethod {
  /** Identifies the call across its runs. */
  readonly call: object;
  readonly method: string;
  readonly due?: PendingCall;
  readonly trial?: MethodCall["trial"];
}

export interface MethodCall {
  readonly method: string;
  /** Must not change during the call. Each run of the method gets a copy. */
  readonly args: readonly unknown[];
  readonly once?: OnceCall | undefined;
  /** Names the call for the guard, if an earlier run may have ended a process. */
  readonly trial?: string | undefined;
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
