/**
 * A connection whose client speaks HTTP/2 from its first byte, without TLS ("prior knowledge"), or after ALPN. Deno's
 * client for Deno KV speaks nothing else.
 *
 *     socket --> SocketStream --> node:http2 --> one Http2Stream for each request --> request.ts
 *
 * `node:http2` does the framing and the compression of headers, and limits what a client can make it keep. It works on
 * every runtime. It is loaded with the first such connection, because that takes 3 MB of memory.
 */

import type { Buffer } from "node:buffer";
import type { ServerHttp2Session, ServerHttp2Stream } from "node:http2";
import { assert } from "../../base/assert.ts";
import type { SocketEvents, StreamSocket } from "../../socket/socket.ts";
import { SocketStream } from "../../socket/socket-stream.ts";
import type { ConnectionServices, HttpConnection } from "./connection.ts";
import { parseHttp2Head } from "./http2-head.ts";
import { Http2Progress } from "./http2-progress.ts";
import { Http2Stream } from "./http2-stream.ts";
import { malformedRequest, noPlace } from "./rejections.ts";

const endStreamFlag = 1;

/**
 * Bytes that a client may send before this node confirms them, on one stream and on the whole connection (RFC 9113 §6.9).
 * With the default of 64 KiB for both, all uploads of a client together advance by that much in each turn of the node.
 * Large windows cost no memory, because every byte is taken or discarded when it arrives.
 * The two must be equal: Bun confirms the bytes of a stream only after half of the connection's window.
 */
const windowBytes = 16 << 20;
/** The module's own limit is 10 MB. While more waits for the client, Bun drops answers, and Node.js resets new streams. */
const sessionMegabytesMax = 4_000;

const tooMany = noPlace("this node has too many open requests; retry later");

export interface Http2Services extends ConnectionServices {
  /** Whether the server takes one more request. Each request of such a connection counts like a connection. */
  takesRequest(isStranger: boolean): boolean;
  requestEnded(isStranger: boolean): void;
}

export class Http2Connection implements SocketEvents, HttpConnection {
  readonly #socket: StreamSocket;
  readonly #services: Http2Services;
  readonly #stream: SocketStream;
  readonly #session: ServerHttp2Session;
  readonly #requests = new Set<Http2Stream>();
  readonly #progress = new Http2Progress();
  /** Sweeps since the last request began. */
  #sweeps = 0;
  /** Sweeps since the client last took something from the socket. */
  #stuckSweeps = 0;
  #lastWaitingBytes = 0;
  #isClosed = false;

  constructor(socket: StreamSocket, services: Http2Services) {
    this.#socket = socket;
    this.#services = services;
    this.#stream = new SocketStream(socket, (chunk) => this.#progress.sent(chunk));
    this.#session = this.#open();
  }

  #open(): ServerHttp2Session {
    const { limits } = this.#services;
    const server = process.getBuiltinModule("node:http2").createServer({
      maxSessionMemory: sessionMegabytesMax,
      settings: {
        maxConcurrentStreams: limits.streamsMax,
        maxHeaderListSize: limits.headBytesMax,
        initialWindowSize: windowBytes,
      },
    });
    let opened: ServerHttp2Session | null = null;
    server.on("session", (session) => {
      opened = session;
    });
    server.on("sessionError", () => {});
    server.on("stream", (stream, _headers, flags, fields) => {
      // Deno reports streams after the end of their connection, and may never report their own end.
      if (this.#isClosed) return void stream.on("error", () => {});
      try {
        this.#begin(stream as ServerHttp2Stream, {
          hasBody: (flags & endStreamFlag) === 0,
          fields,
        });
      } catch (error) {
        this.#services.failed(error);
        stream.on("error", () => {});
        stream.destroy(new Error("the request has failed"));
      }
    });
    this.#stream.on("error", () => {});
    this.#stream.on("close", () => this.destroy());
    server.emit("connection", this.#stream);
    const session = opened as ServerHttp2Session | null;
    assert(session !== null, "the module makes the session at once");
    session.on("error", () => {});
    session.setLocalWindowSize(windowBytes);
    deferDestroy(session, (run) => this.#services.soon(this, run));
    return session;
  }

  #begin(
    stream: ServerHttp2Stream,
    { hasBody, fields }: { readonly hasBody: boolean; readonly fields: readonly string[] },
  ): void {
    const [socket, services] = [this.#socket, this.#services];
    const parsed = parseHttp2Head(fields, hasBody);
    const head = parsed.ok ? parsed.head : null;
    const isStranger = head === null || services.isStranger(head);
    // The module limits the open streams. Requests whose stream the client has reset count until they are answered.
    const isFull = this.#requests.size >= 2 * services.limits.streamsMax;
    const hasPlace = !isFull && services.takesRequest(isStranger);
    const ended = (over: Http2Stream): void => {
      this.#requests.delete(over);
      if (hasPlace) services.requestEnded(isStranger);
    };
    const channel = new Http2Stream(head, { stream, services, socket, ended });
    const { request } = channel;
    this.#requests.add(channel);
    this.#sweeps = 0;
    if (!hasPlace) request.reject(tooMany);
    else if (parsed.ok) request.begin(null);
    else request.reject(malformedRequest(parsed.detail, parsed.status));
    if (services.isDraining) this.drain();
  }

  get isIdle(): boolean {
    return this.#requests.size === 0 && this.#socket.waitingBytes === 0;
  }

  get idleSweeps(): number | null {
    return this.isIdle ? this.#sweeps : null;
  }

  /** The number of requests without access is limited for all connections together. */
  get strangerSweeps(): null {
    return null;
  }

  sweep(): void {
    this.#sweeps++;
    const { idleSweeps, lingerSweeps, stuckSweeps } = this.#services.limits;
    const { waitingBytes } = this.#socket;
    const advanced = this.#progress.take();
    // While the socket is full, no stream can advance, and the time limit of the connection applies.
    for (const stream of this.#requests) stream.sweep(waitingBytes > 0 || advanced.has(stream.id));
    const isRead = waitingBytes === 0 || waitingBytes < this.#lastWaitingBytes;
    this.#stuckSweeps = isRead ? 0 : this.#stuckSweeps + 1;
    this.#lastWaitingBytes = waitingBytes;
    if (this.#stuckSweeps > stuckSweeps) this.destroy();
    if (!this.isIdle) return;
    if (this.#sweeps > (this.#session.closed ? lingerSweeps : idleSweeps)) this.destroy();
  }

  /** Sends a GOAWAY: the client finishes its requests here, and sends the next ones over another connection. */
  drain(): void {
    if (!this.#session.closed && !this.#session.destroyed) this.#session.close();
  }

  destroy(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#services.closed(this);
    for (const { request } of this.#requests) request.closed();
    this.#stream.destroy();
  }

  // ------------------------------------------------------------------ socket events

  data(chunk: Buffer): void {
    if (!this.#isClosed) this.#stream.received(chunk);
  }

  drained(): void {
    this.#stuckSweeps = 0;
    this.#stream.drained();
  }

  ended(): void {
    this.destroy();
  }

  closed(): void {
    this.destroy();
  }
}

/**
 * The module may destroy the session while it still parses input, for example after a GOAWAY of the client. Deno 2.9
 * then reads memory that it has freed, and the process crashes. So the session is destroyed after the input is handled.
 */
function deferDestroy(session: ServerHttp2Session, soon: (run: () => void) => void): void {
  const destroy = session.destroy.bind(session);
  let isDue = false;
  session.destroy = (...given) => {
    if (isDue) return;
    isDue = true;
    soon(() => destroy(...given));
  };
}
