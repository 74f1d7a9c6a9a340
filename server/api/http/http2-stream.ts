/** One stream of an HTTP/2 connection: the `Channel` of one request (`request.ts`). */

import { Buffer } from "node:buffer";
import type { ServerHttp2Stream } from "node:http2";
import type { StreamSocket } from "../../socket/socket.ts";
import { FramedReader, type BodyReader } from "./body.ts";
import { BodyWriter } from "./body-writer.ts";
import type { ConnectionServices } from "./connection.ts";
import type { Head } from "./head.ts";
import { HttpRequest, type AnyAnswer, type Channel } from "./request.ts";

export interface Http2StreamOptions {
  readonly stream: ServerHttp2Stream;
  readonly services: ConnectionServices;
  readonly socket: Pick<StreamSocket, "remote">;
  /** Called once, when the stream is closed and the routes have answered. */
  readonly ended: (stream: Http2Stream) => void;
}

const lineEnd = /[\r\n]/;

export class Http2Stream implements Channel {
  readonly isShared = true;
  readonly request: HttpRequest;
  readonly #options: Http2StreamOptions;
  readonly #stream: ServerHttp2Stream;
  /** The stream itself cannot tell: that of a HEAD counts as finished from its start. */
  #isWritten = false;
  /** Input on which the answer does not depend. */
  #lingeredBytes = 0;
  /** Sweeps since the client has the whole answer. */
  #lingeredSweeps = 0;

  constructor(head: Head | null, options: Http2StreamOptions) {
    const { stream, services } = options;
    const request = new HttpRequest(head, services, this);
    this.#options = options;
    this.#stream = stream;
    this.request = request;
    stream.on("error", () => {});
    stream.on("close", () => request.closed());
    stream.on("drain", () => request.drained());
    stream.on("data", (chunk: Buffer) => this.#received(chunk));
    // A stream that the client has reset ends too, though its body is incomplete.
    stream.on("end", () => this.#isOpen && request.receive(null));
  }

  get #isOpen(): boolean {
    return !this.#stream.aborted && !this.#stream.destroyed;
  }

  get id(): number {
    return this.#stream.id ?? 0;
  }

  get remote(): string {
    return this.#options.socket.remote;
  }

  get waitingBytes(): number {
    return this.#stream.writableLength;
  }

  #received(chunk: Buffer): void {
    if (this.request.isReceiving) {
      this.request.receive(chunk);
      return;
    }
    this.#lingeredBytes += chunk.byteLength;
    if (this.#lingeredBytes > this.#options.services.limits.lingerBytesMax) this.cutOff();
  }

  expectBody(head: Head, bytesMax: number): BodyReader {
    const stream = this.#stream;
    // The stream of a HEAD is not `aborted` after a reset.
    if (head.awaitsContinue && this.#isOpen && !stream.closed)
      stream.additionalHeaders({ ":status": 100 });
    return new FramedReader(bytesMax, head.body !== "chunked");
  }

  send(request: HttpRequest, answer: AnyAnswer): BodyWriter | null {
    const stream = this.#stream;
    // The event `close` follows later.
    if (!this.#isOpen || stream.closed) {
      request.closed();
      return null;
    }
    const { status, body } = answer;
    const { date } = this.#options.services;
    const fields = answer instanceof Response ? answer.headers : Object.entries(answer.headers);
    const headers: Record<string, string | number> = { ":status": status, date };
    for (const [name, value] of fields) if (!lineEnd.test(value)) headers[name] = value;
    const bytes = body === null || body instanceof ReadableStream ? 0 : Buffer.byteLength(body);
    // Without the length, curl 7.88 waits for ever if it is answered during an upload from a pipe.
    if (bytes > 0) headers["Content-Length"] ??= bytes;
    const isEmpty = body === null || request.head?.method === "HEAD";
    stream.respond(headers, { endStream: isEmpty });
    if (isEmpty) return null;
    if (body instanceof ReadableStream) return new BodyWriter(this, body, "length");
    stream.end(body);
    return null;
  }

  write(bytes: Uint8Array): void {
    if (this.#isOpen) this.#stream.write(bytes);
  }

  written(): void {
    this.#isWritten = true;
    if (this.#isOpen && !this.#stream.writableEnded) this.#stream.end();
  }

  /** `close` would end the body properly first, and would wait until the client has read it. */
  cutOff(): void {
    this.#stream.destroy(new Error("the answer is incomplete"));
  }

  over(): void {
    this.#options.ended(this);
  }

  /** Closes the stream if the client has its answer, and does not end its request (RFC 9113 §8.1). */
  sweep(isRead: boolean): void {
    // If the client resets a stream without an error while a write waits, Deno never reports its end.
    if (this.#stream.closed) this.#stream.destroy();
    this.request.sweep(isRead);
    if (!this.#isWritten || !this.#stream.writableFinished) return;
    if (++this.#lingeredSweeps > this.#options.services.limits.lingerSweeps) this.#stream.close();
  }
}
