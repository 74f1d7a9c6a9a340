/** The parts of the client with which its features send their requests. */

import type { Call, RawRequest, Reply } from "./call.ts";
import type { RecencyOptions, RequestOptions } from "./options.ts";
import type { RequestLoop } from "./request-loop.ts";
import type { ShardLayout } from "../wire/shard-key.ts";

export type Requests = Pick<RequestLoop, "ask" | "open" | "clusterId">;

/** The way of requests to a keyspace or to one of its shards. */
export interface RequestChannel {
  readonly requests: Requests;
  /** Sends a request when few enough are under way (`slots.ts`). */
  readonly slots: { readonly ask: (call: Call) => Promise<Reply> };
}

/** A `GET`, or with a `body` a `POST` that changes nothing. With `isWaiting`, the node is told how long it may hold the request. */
export interface ReadRequest extends Pick<
  RawRequest,
  "path" | "headers" | "body" | "also" | "waitMs" | "holdMs" | "pin"
> {
  readonly isWaiting?: boolean;
}

export interface RequestPort {
  /** Sends a request with the retries of the client. */
  readonly request: (request: RawRequest, options: RequestOptions) => Promise<Reply>;
  /** Sends a read, and tells each node how long it may wait until its state is recent enough. */
  readonly read: (request: ReadRequest, options: RecencyOptions) => Promise<Reply>;
  /** The last known layout. Null unless the requests go to several shards. */
  readonly layout: () => ShardLayout | null;
  /** One port for each shard of that layout. */
  readonly shards: () => readonly RequestPort[];
  readonly warn: (message: string) => void;
  /** Aborts when the client is closed. */
  readonly closing: AbortSignal;
}
