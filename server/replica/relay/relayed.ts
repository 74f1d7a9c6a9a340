/** HTTP requests and answers as the relay carries them. */

import type { RelayRequestHead } from "../../protocol/relay-message.ts";
import { CutOff } from "../../store/failure.ts";

export interface RelayedRequest extends Pick<
  RelayRequestHead,
  "address" | "group" | "headers" | "isTrusted" | "method" | "target"
> {
  readonly body: Uint8Array;
}

export interface RelayedAnswer {
  /** From 200 to 599. */
  readonly status: number;
  readonly headers: Record<string, string>;
  /** Bytes must not be changed afterwards, also those from a stream. */
  readonly body: Uint8Array | ReadableStream<Uint8Array> | null;
}

export type RelayResult =
  | { readonly kind: "answered"; readonly answer: RelayedAnswer }
  /** The request was not executed, and never will be. */
  | { readonly kind: "rejected" }
  /** The request may have been executed, or may still be. */
  | { readonly kind: "broken" };

/** Returns null, and does nothing, if no replica of the group serves on this node. `signal` says that the caller is gone. */
export type ExecuteRelayed = (
  request: RelayedRequest,
  signal: AbortSignal,
) => Promise<RelayedAnswer> | null;

/** The error of a relayed stream that has ended early. It is no bug: a node, the network or the source has failed. */
export class RelayBroken extends CutOff {
  override name = "RelayBroken";

  constructor() {
    super("the stream from the node with the replica has ended early");
  }
}

/** About the memory that a request takes, without its body. */
export function headBytesOf({
  target,
  headers,
}: Pick<RelayedRequest, "target" | "headers">): number {
  let bytes = target.length;
  for (const [name, value] of headers) bytes += name.length + value.length;
  return bytes;
}
