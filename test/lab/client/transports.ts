/** The `node:net` and the `fetch` of a client, over simulated connections. Each `fetch` has a connection of its own. */

import { Buffer } from "node:buffer";
import { EventEmitter } from "node:events";
import type { Fetch } from "../../../client/requests/request-parts.ts";
import type { Net } from "../../../client/sockets/runtime.ts";
import type { Coverage } from "../../../lab/world/trace.ts";
import type { SimConnections } from "./connections.ts";

export const netOver = (connections: SimConnections, coverage: Coverage): Net => ({
  connect: ({ host }) => {
    coverage.add("a socket is opened");
    const socket = new EventEmitter();
    const connection = connections.dial(host, {
      connected: () => socket.emit("connect"),
      data: (bytes) => socket.emit("data", bytes),
      ended: () => socket.emit("end"),
      failed: (error) => socket.emit("error", error),
    });
    const write = (bytes: Uint8Array): boolean => {
      connection.write(bytes);
      return true;
    };
    return Object.assign(socket, {
      write,
      destroy: () => connection.close(),
      ref() {},
      unref() {},
    });
  },
});

export const fetchOver =
  (connections: SimConnections): Fetch =>
  async (url, init) => {
    const { signal } = init;
    signal?.throwIfAborted();
    const [, host = "", path = ""] = /^http:\/\/([^:/]+):\d+(.*)$/.exec(url) ?? [];
    const request = requestBytes(host, path, init);
    const answer = new AnswerStream(() => {
      connection.close();
      signal?.removeEventListener("abort", abort);
    });
    const abort = (): void => answer.fail(signal?.reason);
    const connection = connections.dial(host, {
      connected: () => connection.write(request),
      data: (bytes) => answer.read(bytes),
      ended: () => answer.fail(new TypeError("terminated")),
      failed: (cause) => answer.fail(new TypeError("fetch failed", { cause })),
    });
    signal?.addEventListener("abort", abort);
    return answer.response.promise;
  };

function requestBytes(host: string, path: string, init: RequestInit): Buffer {
  const body = Buffer.from((init.body ?? "") as string);
  const headers = { host, ...(init.headers as object), "content-length": body.length };
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  const head = `${init.method} ${path} HTTP/1.1\r\n${lines.join("")}\r\n`;
  return Buffer.concat([Buffer.from(head), body]);
}

/** Makes a `Response` of the bytes of an answer. Its body yields them as they arrive. */
class AnswerStream {
  readonly response = Promise.withResolvers<Response>();
  readonly #close: () => void;
  #input = Buffer.alloc(0);
  /** Null until the head has arrived. `length` is null if the body comes in chunks. */
  #body: {
    readonly stream: ReadableStreamDefaultController<Uint8Array>;
    readonly length: number | null;
  } | null = null;

  constructor(close: () => void) {
    this.#close = close;
  }

  fail(error: unknown): void {
    this.#close();
    this.response.reject(error);
    this.#body?.stream.error(error);
  }

  read(bytes: Buffer): void {
    this.#input = Buffer.concat([this.#input, bytes]);
    if (this.#body === null) this.#readHead();
    if (this.#body === null) return;
    const { stream, length } = this.#body;
    if (length === null ? !this.#readChunks(stream) : this.#input.length < length) return;
    if (length !== null) stream.enqueue(new Uint8Array(this.#input));
    stream.close();
    this.#close();
  }

  #readHead(): void {
    const end = this.#input.indexOf("\r\n\r\n");
    if (end < 0) return;
    const [first = "", ...lines] = this.#input.toString("latin1", 0, end).split("\r\n");
    this.#input = this.#input.subarray(end + 4);
    const status = Number(first.split(" ")[1]);
    const headers = new Headers(lines.map((line) => line.split(/: (.*)/, 2) as [string, string]));
    const length = headers.has("transfer-encoding") ? null : Number(headers.get("content-length"));
    const body = new ReadableStream<Uint8Array>({
      start: (stream) => void (this.#body = { stream, length }),
      cancel: this.#close,
    });
    this.response.resolve(new Response(length === 0 ? null : body, { status, headers }));
  }

  /** Returns true after the last chunk. */
  #readChunks(stream: ReadableStreamDefaultController<Uint8Array>): boolean {
    for (;;) {
      const start = this.#input.indexOf("\r\n") + 2;
      const size = Number.parseInt(this.#input.toString("latin1", 0, start), 16);
      if (start < 2 || this.#input.length < start + size + 2) return false;
      if (size === 0) return true;
      stream.enqueue(new Uint8Array(this.#input.subarray(start, start + size)));
      this.#input = this.#input.subarray(start + size + 2);
    }
  }
}
