/**
 * Streams: lists of messages that grow at their end, and that readers follow and resume.
 *
 *   const chat = kv.stream("chats/41", json<Message>());
 *   await chat.append(message);
 *   for await (const { messages, offset } of chat.read({ after: saved })) show(messages);
 *
 * An *offset* is the place after an append. Its text is `START_AT`, and START changes when a stream is restarted, or is deleted
 * and created again.
 *
 * Each write is an operation of a transaction. So it has an idempotency key, shares requests, and keeps the order of the program.
 * Reads use the Durable Streams protocol.
 *
 *   message-form.ts       messages as bytes
 *   stream-pages.ts       the requests that read
 *   stream-reading.ts     `read`: one page after the other, without a gap or a repeat
 *   stream-response.ts    `respond`: passes the protocol through a route of the application
 *   chat-response.ts      `respondToChat`: a reply for the AI SDK, in the chunks of `chat-chunks.ts`
 *   route-responses.ts    the headers, errors and bodies of both responses
 *   ../jobs/step-outputs.ts   the streams that a step writes, and restarts with each run
 */

import type { StreamOperation, Transaction } from "../keys/transaction.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { CallOptions, WriteCallOptions } from "../requests/options.ts";
import { recencyParameters, wellFormed } from "../requests/request-parts.ts";
import type { Codec } from "../values/codec.ts";
import { dateMsOf, type ExpiryDate } from "../values/date.ts";
import { badArgument, KvError } from "../values/error.ts";
import { millisecondsOf, type Duration } from "../values/time.ts";
import { stoppable } from "../watch/stoppable.ts";
import { chatResponseTo } from "./chat-response.ts";
import { MessageForm } from "./message-form.ts";
import { fetchPage, type StreamPort, type TypedSource } from "./stream-pages.ts";
import {
  batchesOf,
  guardingRestarts,
  type StreamBatch,
  type StreamReadOptions,
} from "./stream-reading.ts";
import { responseTo } from "./stream-response.ts";

/** Each write gives the stream these settings. An existing stream keeps a setting that is left out. */
export interface StreamOptions {
  /** Each message is deleted after this time. Default: never. If a stream has messages, a write with another time rejects with `conflict`. */
  readonly keep?: Duration | undefined;
  /** The stream is deleted after this time without reads and writes. */
  readonly ttl?: Duration | undefined;
  /** The stream is deleted at this date. */
  readonly expiresAt?: ExpiryDate | null | undefined;
}

export interface StreamInfo {
  /** The offset after the last message. */
  readonly offset: string;
  readonly isClosed: boolean;
  readonly contentType: string;
}

/** Names the method by which a job uses a stream as its output. */
export const partsOfStream: unique symbol = Symbol("partsOfStream");

export interface StreamParts<T> extends TypedSource<T> {
  /** The fields of each operation that may create the stream. */
  readonly fields: Omit<StreamOperation, "op">;
}

type Part<Op extends StreamOperation["op"]> = Transaction<[Op], [], false>;

export class Stream<T = unknown> {
  readonly name: string;
  readonly #parts: StreamParts<T>;

  constructor(
    port: StreamPort,
    given: { readonly name: string; readonly codec: Codec<T>; readonly options: StreamOptions },
  ) {
    const name = wellFormed(given.name, "name");
    // URL parsers remove these names from a path, even if they are escaped.
    if (/^\.{0,2}$/.test(name))
      throw badArgument("the name of a stream is empty, `.` or `..`; use another name", "name");
    const form = new MessageForm(given.codec);
    const fields = { stream: name, contentType: form.contentType, ...settingsOf(given.options) };
    this.name = name;
    this.#parts = { port, name, form, fields };
  }

  /** Appends one message exactly once, and creates the stream if it is missing. Rejects with `conflict` if the stream is closed. */
  async append(message: T, options: WriteCallOptions = {}): Promise<{ readonly offset: string }> {
    checkOptions("stream.append", options);
    const [{ offset }] = (await this.appending(message).commit(options)).results;
    return { offset: offset ?? "" };
  }

  /** Creates an empty stream. Rejects with `conflict` if the stream exists, and is closed or has other settings. */
  async create(options: WriteCallOptions = {}): Promise<{ readonly created: boolean }> {
    checkOptions("stream.create", options);
    const [{ created }] = (await this.creating().commit(options)).results;
    return { created };
  }

  /** Tells the readers that no message follows. A missing stream is created, so that later readers end too. */
  async close(options: WriteCallOptions = {}): Promise<void> {
    checkOptions("stream.close", options);
    await this.closing().commit(options);
  }

  /** Deletes the stream with its messages. Its readers get `not_found`. */
  async delete(options: WriteCallOptions = {}): Promise<{ readonly deleted: boolean }> {
    checkOptions("stream.delete", options);
    const deleting = this.#parts.port.txn().do({ op: "deleteStream", stream: this.name });
    const [{ offset }] = (await deleting.commit(options)).results;
    return { deleted: offset !== null };
  }

  /** A transaction that does what `append` does, for `and` or `job.commit`. It sends nothing before its `commit`. */
  appending(message: T): Part<"appendStream"> {
    const { port, form, fields } = this.#parts;
    const value = form.valueOf([form.encode(message)]);
    return port.txn().do({ op: "appendStream", ...fields, value });
  }

  /** A transaction that does what `create` does. */
  creating(): Part<"createStream"> {
    return this.#parts.port.txn().do({ op: "createStream", ...this.#parts.fields });
  }

  /** A transaction that does what `close` does. */
  closing(): Part<"appendStream"> {
    return this.#parts.port.txn().do({ op: "appendStream", ...this.#parts.fields, close: true });
  }

  /** Resolves to undefined if the stream does not exist. */
  async info(options: CallOptions = {}): Promise<StreamInfo | undefined> {
    const { signal } = checkOptions("stream.info", options);
    await this.#parts.port.afterWrites(this.name, { signal });
    try {
      const page = await fetchPage(this.#parts, { offset: "now" }, signal);
      return { offset: page.offset, isClosed: page.isClosed, contentType: page.contentType };
    } catch (error) {
      if (KvError.is(error, "not_found")) return undefined;
      throw error;
    }
  }

  /**
   * Yields each message once and in order, in batches, until the stream is closed. After its first response, a live read outlasts
   * outages. Throws `not_found` if the stream is missing or gets deleted, and `compacted` if `keep` has deleted unread messages.
   * It also throws `compacted` at a restart, if the caller has earlier messages and has never looked at `isRestart`.
   */
  read(options: StreamReadOptions = {}): AsyncGenerator<StreamBatch<T>, void> {
    const { after, live, signal, ...recency } = checkOptions("stream.read", options);
    if (typeof (live ?? true) !== "boolean") throw badArgument("`live` is true or false", "live");
    const offset = wellFormed(after ?? "-1", "after");
    const { name, form } = this.#parts;
    return stoppable((stop) => {
      const batches = batchesOf(this.#parts, (stored) => form.decode(stored), {
        offset,
        isLive: live ?? true,
        recency: recencyParameters(recency),
        signal: signal ? AbortSignal.any([signal, stop]) : stop,
      });
      return guardingRestarts(batches, { name, after: offset });
    });
  }

  /**
   * Responds to a `GET` or `HEAD` of the Durable Streams protocol, or of an `EventSource`. The route must check first that its
   * user may read the stream. The response has only what the schema shows. Rejects with `undecodable` if a message breaks the
   * schema, and if the nodes refuse this client, as with `forbidden`.
   */
  respond(request: Request): Promise<Response> {
    return responseTo(this.#parts, request);
  }

  /**
   * Responds to a `POST` or a resuming `GET` of the AI SDK's `useChat` with the whole reply, and follows it. The messages are UI
   * message chunks of that SDK, or strings. The route must check first that its user may read the stream.
   */
  respondToChat(request: Request): Promise<Response> {
    return chatResponseTo(this.#parts, request);
  }

  [partsOfStream](): StreamParts<T> {
    return this.#parts;
  }
}

function settingsOf(options: StreamOptions): Pick<StreamOperation, "keep" | "ttl" | "expiresAt"> {
  const { keep, ttl, expiresAt = null } = checkOptions("stream", options);
  if (ttl !== undefined && expiresAt !== null)
    throw badArgument("`expiresAt` and `ttl` are both given; give one of them", "expiresAt");
  return {
    ...(keep !== undefined && { keep: millisecondsOf(keep, "keep") }),
    ...(ttl !== undefined && { ttl: millisecondsOf(ttl, "ttl") }),
    ...(expiresAt !== null && { expiresAt: dateMsOf(expiresAt) }),
  };
}
