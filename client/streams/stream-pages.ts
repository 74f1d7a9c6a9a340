/** The requests that read a stream. They take no slot, because a node may hold them. */

import type { Transaction } from "../keys/transaction.ts";
import type { Call, Reply } from "../requests/call.ts";
import type { CallOptions } from "../requests/options.ts";
import type { Requests } from "../requests/port.ts";
import { headerOf, notOfNode } from "../requests/reply.ts";
import { escaped, queryText } from "../requests/request-parts.ts";
import { errorOf } from "../values/error.ts";
import { textOf } from "../values/bytes.ts";
import type { MessageForm } from "./message-form.ts";

export interface StreamPort {
  readonly requests: Requests;
  /** Starts an empty transaction. */
  readonly txn: () => Transaction<[], [], false>;
  /** Resolves when the earlier writes of this client to the stream have ended. */
  readonly afterWrites: (name: string, options: CallOptions) => Promise<void>;
  readonly closing: AbortSignal;
}

export interface StreamSource {
  readonly port: StreamPort;
  readonly name: string;
}

export interface TypedSource<T = unknown> extends StreamSource {
  readonly form: MessageForm<T>;
}

export type StreamQuery = {
  readonly [Name in "offset" | "live" | "cursor" | "level" | "max_stale"]?: string | undefined;
};

export interface StreamPage {
  readonly bytes: Uint8Array;
  readonly contentType: string;
  /** The offset before the page. */
  readonly from: string;
  /** The offset after the page. */
  readonly offset: string;
  /** Whether the stream had no later message. */
  readonly isAtEnd: boolean;
  /** Whether the page is the last one of a closed stream. */
  readonly isClosed: boolean;
}

/** A node holds a long poll for this time. */
const longPollMs = 15_000;

export const callOf = ({ name }: StreamSource, query: StreamQuery, signal?: AbortSignal): Call => ({
  method: "GET",
  path: `/v1/stream/${escaped(name, "name")}${queryText(query)}`,
  write: false,
  repeatable: true,
  shardHint: name,
  signal,
  ...(query.live === "long-poll" && { waitMs: longPollMs }),
});

/** Rejects with `compacted` if the stream does not have the offset. */
export async function fetchPage(
  source: StreamSource,
  query: StreamQuery,
  signal?: AbortSignal,
): Promise<StreamPage> {
  // All nodes have the same messages, so no other node is asked after a 410.
  const reply = await source.port.requests.ask({ ...callOf(source, query, signal), also: [410] });
  const { status, bytes } = reply;
  if (status === 410) throw errorOf({ status, headers: reply.headers, body: textOf(bytes) }, false);
  const offset = headerOf(reply, "stream-next-offset");
  if (offset === null) throw notOfNode();
  const isClosed = headerOf(reply, "stream-closed") === "true";
  const isAtEnd = isClosed || headerOf(reply, "stream-up-to-date") === "true";
  const contentType = headerOf(reply, "content-type") ?? "";
  const from = query.offset === "-1" ? oldestOffset(reply, offset) : (query.offset ?? offset);
  return { bytes, contentType, from, offset, isAtEnd, isClosed };
}

/** The part of an offset that changes with a restart. */
export const startOf = (offset: string): string | undefined => offset.split("_")[0];

/** The position before the first append. */
export const firstPosition: string = "0".repeat(14);

/** The ETag of a page begins with the position of its first append, which is later if `keep` has deleted messages. */
function oldestOffset(reply: Reply, next: string): string {
  const [, at = firstPosition] = /"([0-9a-f]{14}):/.exec(headerOf(reply, "etag") ?? "") ?? [];
  return `${startOf(next)}_${at}`;
}
