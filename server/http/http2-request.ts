/**
 * One request of an HTTP/2 connection, on a stream of its own:
 *
 *              body complete            answer written           stream closed
 *     body ------------------> answering --------------> sent -----------------> closed
 *                              resting, after an overload
 *
 * The limits and the admission are those of HTTP/1.1 (`connection.ts`). Two things differ, because the other requests
 * of the connection continue: every body counts against the memory for large bodies, and a client that was rejected
 * for overload rests by getting its answer later.
 */

import { Buffer } from "node:buffer";
import type { ServerHttp2Stream } from "node:http2";
import { assert } from "../raft/assert.ts";
import { badRequest, type Failure } from "../store/failure.ts";
import type { StreamSocket } from "../socket/socket.ts";
import type { HttpAnswer } from "./answer.ts";
import { BodyWriter } from "./body-writer.ts";
import { overloadedByBodies, bodyTooLarge, type ConnectionServices } from "./connection.ts";
import type { RestingClient } from "./connection.ts";
import type { Head, HeadResult } from "./head.ts";
import { problemAnswer } from "./problem.ts";
import { HttpRequest } from "./request.ts";

type Phase = "body" | "answering" | "resting" | "sent";

export interface Http2RequestOptions {
  readonly stream: ServerHttp2Stream;
  readonly services: ConnectionServices;
  readonly socket: Pick<StreamSocket, "remote">;
  /** Called when the stream is closed and the store has answered. */
  readonly ended: (request: Http2Request) => void;
}

const lineEnd = /[\r\n]/;

export class Http2Request implements RestingClient {
  readonly #options: Http2RequestOptions;
  readonly #stream: ServerHttp2Stream;
  readonly #request: HttpRequest;
  #phase: Phase = "body";
  #parts: Buffer[] = [];
  #bodyBytes = 0;
  #bodyBytesMax = 0;
  /** Sweeps since the phase began, or since the client last read something. */
  #sweeps = 0;
  #lastWaitingBytes = 0;
  #isClosed = false;
  /** The store executes the request. */
  #isExecuting = false;

  constructor(parsed: HeadResult, options: Http2RequestOptions) {
    const { stream, services, socket } = options;
    this.#options = options;
    this.#stream = stream;
    this.#request = new HttpRequest(parsed.ok ? parsed.head : null, services, socket);
    stream.on("error", () => {});
    stream.on("close", () => this.#closed());
    stream.on("drain", () => this.#request.writer?.drained());
    stream.on("data", (chunk: Buffer) => this.#received(chunk));
    if (parsed.ok) this.#begin(parsed.head);
    else this.#reject(parsed.detail, parsed.status);
  }

  // ------------------------------------------------------------------ reading

  #begin(head: Head): void {
    const request = this.#request;
    if (request.isShed) {
      this.#rest(head);
      return;
    }
    if (head.body === 0) {
      this.#dispatch(head, new Uint8Array(0));
      return;
    }
    const bodyBytesMax = this.#options.services.bodyBytesMax(head);
    const length = head.body === "chunked" ? bodyBytesMax : head.body;
    if (length > bodyBytesMax) {
      this.#dispatch(head, bodyTooLarge(bodyBytesMax, head));
      return;
    }
    if (!request.reserve(length)) {
      this.#dispatch(head, overloadedByBodies);
      return;
    }
    this.#bodyBytesMax = length;
    this.#stream.on("end", () => this.#complete(head));
  }

  #received(chunk: Buffer): void {
    this.#bodyBytes += chunk.byteLength;
    if (this.#phase !== "body") {
      // The client still sends, though the answer does not depend on it.
      if (this.#bodyBytes > this.#options.services.limits.lingerBytesMax) this.#stream.close();
      return;
    }
    const { head } = this.#request;
    assert(head !== null, "only a request with a head has a body");
    if (this.#bodyBytes <= this.#bodyBytesMax) this.#parts.push(chunk);
    else if (head.body === "chunked") this.#dispatch(head, bodyTooLarge(this.#bodyBytesMax, head));
    else this.#reject("its body is longer than its Content-Length");
  }

  #complete(head: Head): void {
    if (this.#phase !== "body" || this.#isClosed || this.#stream.aborted) return;
    if (head.body !== "chunked" && this.#bodyBytes < head.body) {
      this.#reject("its body is shorter than its Content-Length");
      return;
    }
    const [first] = this.#parts;
    const isOne = first !== undefined && this.#parts.length === 1;
    this.#dispatch(head, isOne ? first : Buffer.concat(this.#parts));
  }

  #dispatch(head: Head, body: Uint8Array | Failure): void {
    const request = this.#request;
    this.#parts = [];
    this.#become("answering");
    request.received(body instanceof Uint8Array ? body.byteLength : 0);
    request.began();
    this.#isExecuting = true;
    const answer = this.#options.services.answer(head, body, request);
    if (answer instanceof Promise) void answer.then((late) => this.#answer(late));
    else this.#answer(answer);
  }

  #reject(detail: string, status = 400): void {
    this.#parts = [];
    this.#request.received(0);
    this.#become("answering");
    const failure = badRequest(`the request is malformed: ${detail}`);
    this.#answer(problemAnswer(failure, { write: true, status }));
  }

  // ------------------------------------------------------------------ after an overload

  #rest(head: Head): void {
    const request = this.#request;
    const { admission } = this.#options.services;
    assert(admission !== null && request.lane !== null, "admission has rejected the request");
    request.received(0);
    this.#become("resting");
    const untilMs = admission.rejection(request.lane, head, request.receivedMs).untilMs;
    this.#options.services.rests(this, { lane: request.lane, untilMs });
  }

  wake(): void {
    const { services } = this.#options;
    const { head, lane } = this.#request;
    if (this.#phase !== "resting" || this.#isClosed) return;
    assert(services.admission !== null && lane !== null && head !== null, "the client has rested");
    this.#become("answering");
    const { answer } = services.admission.rejection(lane, head, services.nowMs());
    this.#answer(services.readable(head, answer));
  }

  // ------------------------------------------------------------------ answering

  #answer(answer: HttpAnswer | Response): void {
    const { services } = this.#options;
    const { head, receivedMs } = this.#request;
    this.#isExecuting = false;
    this.#request.answered(answer.status);
    if (this.#isClosed || this.#stream.destroyed) {
      if (answer instanceof Response) answer.body?.cancel().catch(() => {});
      this.#options.ended(this);
      return;
    }
    services.answered(head, answer.status, receivedMs);
    this.#become("sent");
    const isHead = head?.method === "HEAD";
    const { status, body } = answer;
    const fields = answer instanceof Response ? answer.headers : Object.entries(answer.headers);
    const headers: Record<string, string | number> = { ":status": status, date: services.date };
    for (const [name, value] of fields) if (!lineEnd.test(value)) headers[name] = value;
    if (body === null || isHead) {
      if (body instanceof ReadableStream) body.cancel().catch(() => {});
      this.#stream.respond(headers, { endStream: true });
      return;
    }
    this.#stream.respond(headers);
    if (body instanceof ReadableStream) void this.#write(body);
    else this.#stream.end(body);
  }

  /** Never rejects. If the source fails, the stream is reset, so that the client notices. */
  async #write(body: ReadableStream<Uint8Array>): Promise<void> {
    const stream = this.#stream;
    const target = {
      write: (bytes: Uint8Array) => void stream.write(bytes),
      get waitingBytes() {
        return stream.writableLength;
      },
    };
    const writer = new BodyWriter(target, body, "length");
    this.#request.writer = writer;
    const isWhole = await writer.write(this.#options.services.limits.streamWaitingBytesMax);
    this.#request.writer = null;
    if (isWhole) stream.end();
    else if (!this.#isClosed) stream.close(internalError);
  }

  // ------------------------------------------------------------------ time limits and the end

  sweep(): void {
    const { limits } = this.#options.services;
    this.#sweeps++;
    if (this.#phase === "body" && this.#sweeps > limits.bodySweeps) {
      const seconds = (limits.bodySweeps * limits.sweepMs) / 1_000;
      this.#reject(`it did not arrive completely within ${seconds} s; send it again`, 408);
    }
    if (this.#phase === "sent") this.#sweepAnswer();
  }

  /** Resets the stream if the client does not read its answer, or does not stop to send its request. */
  #sweepAnswer(): void {
    const { limits } = this.#options.services;
    const { writableLength, writableFinished } = this.#stream;
    const isRead = writableLength < this.#lastWaitingBytes || writableLength === 0;
    if (isRead && !writableFinished) this.#sweeps = 0;
    this.#lastWaitingBytes = writableLength;
    const sweepsMax = writableFinished ? limits.lingerSweeps : limits.stuckSweeps;
    if (this.#sweeps > sweepsMax) this.#stream.close();
  }

  #become(phase: Phase): void {
    this.#phase = phase;
    this.#sweeps = 0;
  }

  #closed(): void {
    this.#isClosed = true;
    if (this.#phase === "body") this.#request.dropped();
    this.#parts = [];
    this.#request.disconnected();
    this.#request.writer?.cancel();
    // A request that the store executes counts until the store has answered.
    if (!this.#isExecuting) this.#options.ended(this);
  }
}

/** RFC 9113 §7. */
const internalError = 2;
