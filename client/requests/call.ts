/** A request as the rest of the client describes it, and the answer that comes back. */

import type { ClusterPin } from "./cluster-pin.ts";

export interface Call {
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "PATCH" | "DELETE";
  /** The path with its query. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string;
  /** Whether the call may change something. The errors of such calls have an `outcome`. */
  readonly write: boolean;
  /** Whether the call may be sent again after a try that may have been executed. */
  readonly repeatable: boolean;
  /**
   * The call must not run on two nodes at the same time. It is sent first to a node that has just answered
   * another request.
   */
  readonly isExclusive?: boolean;
  /** The request has several calls, whose own errors are in its answer. So `not_found` concerns its path. */
  readonly isBatch?: boolean;
  /** The request calls a method of an object. So `not_found` says only that one node lacks the code. */
  readonly needsMethod?: boolean;
  /** The path concerns the node, so it is the same for all keyspaces. */
  readonly isOfNode?: boolean;
  /** The request is for this shard of the keyspace alone. */
  readonly shard?: number | undefined;
  /** If the path has no key: a key of the request, or the shard whose keys it has. The leader of that shard is asked first. */
  readonly shardHint?: string | number | undefined;
  /** The part of its time limit that the call has used already. */
  readonly spentMs?: number;
  /** The time for which the request may be sent again. Default: what its `Idempotency-Key` allows. */
  readonly sendingMs?: number;
  /** Called for each try that may have been executed without giving the result. */
  readonly onDoubt?: () => void;
  /** Statuses other than 2xx that are answers and not errors. */
  readonly also?: readonly number[];
  readonly signal?: AbortSignal | undefined;
  /** The node is asked to wait this long before it answers. The call may take that much longer. */
  readonly waitMs?: number;
  /** The part of `waitMs` for which one node holds the request. Default: all of it. */
  readonly holdMs?: number;
  /**
   * For a stream that the caller opens again if it fails: the stream fails if its node goes silent. The client probes the
   * node until `signal` aborts.
   */
  readonly isResumable?: boolean;
  /**
   * The answer must not be lost, because the node gives the client something with it. `close()` does not end the call.
   * `signal` prevents further tries, but a try that is under way gets its answer, or its share of the time.
   */
  readonly isUncut?: boolean;
  /** The cluster whose revision or lease the call names. */
  readonly pin?: ClusterPin | undefined;
  /** Returns the end of the path if the node has to be told how long it may take. */
  readonly timing?: ((times: Timing) => string) | undefined;
}

/** A request of the HTTP interface. The client adds the rest of a `Call`. */
export type RawRequest = Omit<
  Call,
  | "method"
  | "write"
  | "repeatable"
  | "signal"
  | "isBatch"
  | "isOfNode"
  | "shard"
  | "spentMs"
  | "sendingMs"
  | "onDoubt"
> & {
  readonly method: Exclude<Call["method"], "HEAD">;
  /** Set it for a request that only reads but is no `GET`. It needs no idempotency key to be sent again. */
  readonly readsOnly?: boolean;
};

/** The time that one try has. */
export interface Timing {
  /** The time for the answer itself, without the wait. */
  readonly shareMs: number;
  /** The time for which the node may hold the request: at most the rest of the call's `waitMs`. */
  readonly waitMs: number;
}

export interface Reply {
  readonly status: number;
  /** May be a getter of a class, which a spread leaves out. */
  readonly headers: Headers;
  readonly bytes: Uint8Array;
}
