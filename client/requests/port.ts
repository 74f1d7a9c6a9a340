/** The parts of the client with which its features send their requests. */

import type { RawRequest, Reply } from "./call.ts";
import type { RecencyOptions, RequestOptions } from "./options.ts";

/** A `GET`. With `isWaiting`, the node is told how long it may hold the request. */
export interface ReadRequest extends Pick<
  RawRequest,
  "path" | "also" | "waitMs" | "holdMs" | "pin"
> {
  readonly isWaiting?: boolean;
}

export interface RequestPort {
  /** Sends a request with the retries of the client. */
  readonly request: (request: RawRequest, options: RequestOptions) => Promise<Reply>;
  /** Sends a read, and tells each node how long it may wait until its state is recent enough. */
  readonly read: (request: ReadRequest, options: RecencyOptions) => Promise<Reply>;
  readonly warn: (message: string) => void;
  /** Aborts when the client is closed. */
  readonly closing: AbortSignal;
}
