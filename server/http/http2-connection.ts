/**
 * A connection whose client speaks HTTP/2 from its first byte, without TLS ("prior knowledge"), or after ALPN. Deno's
 * client for Deno KV speaks nothing else.
 *
 *     socket --> SocketStream --> node:http2 --> one Http2Request for each stream --> the routes
 *
 * `node:http2` does the framing and the compression of headers, and limits what a client can make it keep. It works on
 * every runtime. It is loaded with the first such connection, because that takes 3 MB of memory.
 */

import type { Buffer } from "node:buffer";
import type { ServerHttp2Session, ServerHttp2Stream } from "node:http2";
import { assert } from "../raft/assert.ts";
import type { SocketEvents, StreamSocket } from "../socket/socket.ts";
import { SocketStream } from "../socket/socket-stream.ts";
import type { ConnectionServices, HttpConnection } from "./connection.ts";
import { parseHttp2Head } from "./http2-head.ts";
import { Http2Request } from "./http2-request.ts";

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
  readonly #requests = new Set<Http2Request>();
  #sweeps = 0;
  #isClosed = false;

  constructor(socket: StreamSocket, services: Http2Services) {
    this.#socket = socket;
    this.#services = services;
    this.#stream = new SocketStream(socket);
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
    server.on("stream", (stream, _headers, flags, fields) =>
      this.#begin(stream, { hasBody: (flags & endStreamFlag) === 0, fields }),
    );
    this.#stream.on("error", () => {});
    this.#stream.on("close", () => this.destroy());
    server.emit("connection", this.#stream);
    const session = opened as ServerHttp2Session | null;
    assert(session !== null, "the module makes the session at once");
    session.on("error", () => {});
    session.setLocalWindowSize(windowBytes);
    deferDestroy(session, (run) => this.#services.soon(run));
    return session;
  }

  #begin(
    stream: ServerHttp2Stream,
    { hasBody, fields }: { readonly hasBody: boolean; readonly fields: readonly string[] },
  ): void {
    const parsed = parseHttp2Head(fields, hasBody);
    const isStranger = !parsed.ok || this.#services.isStranger(parsed.head);
    // Requests whose stream the client has reset count until the store has answered.
    const isFull = this.#requests.size >= this.#services.limits.streamsMax;
    if (isFull || !this.#services.takesRequest(isStranger)) {
      stream.on("error", () => {});
      stream.resume();
      stream.respond({ ":status": 503, "retry-after": "1" }, { endStream: true });
      return;
    }
    this.#sweeps = 0;
    const ended = (request: Http2Request): void => {
      if (this.#requests.delete(request)) this.#services.requestEnded(isStranger);
    };
    const [socket, services] = [this.#socket, this.#services];
    this.#requests.add(new Http2Request(parsed, { stream, services, socket, ended }));
    if (this.#services.isDraining) this.drain();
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
    for (const request of this.#requests) request.sweep();
    if (!this.isIdle) return;
    const { idleSweeps, lingerSweeps } = this.#services.limits;
    if (this.#sweeps > (this.#session.closed ? lingerSweeps : idleSweeps)) this.destroy();
  }

  /** Sends a GOAWAY: the client finishes its requests here, and sends the next ones over another connection. */
  drain(): void {
    if (!this.#session.closed && !this.#session.destroyed) this.#session.close();
  }

  destroy(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stream.destroy();
    this.#services.closed(this);
  }

  // ------------------------------------------------------------------ socket events

  data(chunk: Buffer): void {
    if (!this.#isClosed) this.#stream.received(chunk);
  }

  drained(): void {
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
