/**
 * One connection of the HTTP port. It reads requests from the socket and answers one after the other:
 *
 *              head complete             body complete            answer written
 *     head ------------------> body ------------------> answering --+--> head       next request
 *                                                                   +--> resting    after an overload
 *                                                                   +--> lingering  after the last answer
 *
 * Everything that belongs to one request is in an `HttpRequest`. Requests that arrive ahead (pipelining)
 * wait in `#input`, and beyond a limit in the kernel. They are not executed in parallel: RFC 9112 §9.3.2
 * allows that for safe methods only, and one connection must not keep the store busy with many requests.
 */

import { Buffer } from "node:buffer";
import type { Lane } from "./admission.ts";
import type { HttpAnswer, Requester } from "./answer.ts";
import { BodyWriter } from "./body-writer.ts";
import { HttpRequest, type RequestServices } from "./request.ts";
import { type Failure, badRequest } from "../store/failure.ts";
import { isOfKeys, keyTooLong } from "../format/key-path.ts";
import { problemAnswer } from "./problem.ts";
import { assert } from "../raft/assert.ts";
import type { SocketEvents, StreamSocket } from "../socket/socket.ts";
import {
  encodeAnswer,
  encodeStreamHead,
  goOn,
  type AnswerForm,
  type StreamFraming,
} from "./encode-answer.ts";
import { ChunkedReader, LengthReader } from "./body.ts";
import { hasBareLineFeed, parseHead, type Head } from "./head.ts";

/** The part of the server that a connection uses. */
export interface ConnectionServices extends RequestServices {
  bodyBytesMax(head: Head): number;
  /** The text of the `Date` header. */
  readonly date: string;
  /** The server stops: each connection ends after its next answer. */
  readonly isDraining: boolean;
  /** Executes a request. Never throws and never rejects. `body` is the bytes, or why they were not read. */
  answer(
    head: Head,
    body: Uint8Array | Failure,
    requester: Requester,
  ): HttpAnswer | Response | Promise<HttpAnswer | Response>;
  /** Adds the headers without which a web page could not read the rejection. */
  readable(head: Head, rejection: HttpAnswer): HttpAnswer;
  /** Calls `run` after the input that has already arrived is handled (see `Clock`). */
  soon(run: () => void): void;
  /** An answer begins. `head` is null if the request was malformed or incomplete. */
  answered(head: Head | null, status: number, receivedMs: number): void;
  /** The client rests. The server calls `wake` after `untilMs`, or earlier if `lane` has capacity. */
  rests(client: RestingClient, rest: Rest): void;
  /** The client speaks HTTP/2. Another object takes over the socket, and `input`, the first bytes. */
  speaksHttp2(connection: Http1Connection, input: Buffer): void;
  /** Called once for each connection. */
  closed(connection: HttpConnection): void;
}

/** A connection as the server sees it, whichever version of HTTP the client speaks. */
export interface HttpConnection {
  /** No request is in progress, not even a part of one. */
  readonly isIdle: boolean;
  /** For how many sweeps the connection has been idle. Null if it is not idle. */
  readonly idleSweeps: number | null;
  /** For how many sweeps a client without access has not finished its request. Null if there is no such request. */
  readonly strangerSweeps: number | null;
  /** The server calls this every `sweepMs`. */
  sweep(): void;
  /** The server stops: no more requests after those that have begun. */
  drain(): void;
  destroy(): void;
}

export interface RestingClient {
  /** Ends the rest. */
  wake(): void;
}

export interface Rest {
  readonly lane: Lane;
  readonly untilMs: number;
}

/**
 * - `head`: waits for a request, or for the rest of its head.
 * - `body`: waits for the rest of a body.
 * - `answering`: the store executes the request, or its answer is being sent.
 * - `resting`: the last request was rejected for overload. The server reads nothing for a while.
 * - `lingering`: the last answer is sent. Input is discarded until the client closes the connection.
 */
type Phase = "head" | "body" | "answering" | "resting" | "lingering" | "closed";

const nothing = Buffer.alloc(0);
const emptyBody = new Uint8Array(0);
const headEnd = "\r\n\r\n";
/** The first bytes of every HTTP/2 client (RFC 9113 §3.4) look like the head of a request. */
const http2Head = "PRI * HTTP/2.0";

export const overloadedByBodies: Failure = {
  ok: false,
  code: "overloaded",
  detail: "this node receives too many large bodies at the same time; send the request again later",
  outcome: "not_applied",
};

const bareLineFeed = "a line of its head ends in a line feed alone; end lines with CR LF";

export function bodyTooLarge(bytesMax: number, { target }: Head): Failure {
  const [detail, field] = isOfKeys(target)
    ? [
        `the value is larger than ${bytesMax} bytes; store it in parts, each under its own key`,
        "value",
      ]
    : [`the body is larger than ${bytesMax} bytes; divide it among several requests`, "body"];
  return { ok: false, code: "too_large", detail, field };
}

export class Http1Connection implements SocketEvents, HttpConnection, RestingClient {
  readonly #socket: StreamSocket;
  readonly #services: ConnectionServices;
  #phase: Phase = "head";
  /** No request has arrived yet. */
  #isNew = true;
  /** Set in the phases `body` and `answering`. */
  #request: HttpRequest | null = null;
  /** Received, but not part of a request yet. */
  #input: Buffer = nothing;
  #isPaused = false;
  /** `#advance` runs. */
  #isAdvancing = false;
  /** The client has closed its direction of the connection. It may still read. */
  #hasEnded = false;
  /** Sweeps since the phase began, or since the client last read something. */
  #sweeps = 0;
  /** Bytes that waited for the client at the last sweep. */
  #lastWaitingBytes = 0;
  #lingeredBytes = 0;

  constructor(socket: StreamSocket, services: ConnectionServices) {
    this.#socket = socket;
    this.#services = services;
  }

  get isIdle(): boolean {
    const isWaiting = this.#phase === "head" || this.#phase === "resting";
    return isWaiting && this.#input.byteLength === 0 && this.#socket.waitingBytes === 0;
  }

  get idleSweeps(): number | null {
    return this.isIdle ? this.#sweeps : null;
  }

  get strangerSweeps(): number | null {
    const isOfHead = this.#phase === "head" && this.#input.byteLength > 0;
    const isOfBody = this.#phase === "body" && this.#request?.isStranger === true;
    return isOfHead || isOfBody ? this.#sweeps : null;
  }

  // ------------------------------------------------------------------ socket events

  data(chunk: Buffer): void {
    if (this.#phase === "closed") return;
    if (this.#phase === "lingering") {
      this.#lingeredBytes += chunk.byteLength;
      if (this.#lingeredBytes > this.#services.limits.lingerBytesMax) this.destroy();
      return;
    }
    const isFirst = this.#input.byteLength === 0;
    // The time limit of a head starts with its first byte, not with the idle time before it.
    if (isFirst && this.#phase === "head") this.#sweeps = 0;
    this.#input = isFirst ? chunk : Buffer.concat([this.#input, chunk]);
    this.#advance();
  }

  drained(): void {
    this.#sweeps = 0;
    const request = this.#request;
    request?.writer?.drained();
    if (request?.isWritten === true) this.#finish(request);
  }

  ended(): void {
    this.#hasEnded = true;
    this.#request?.disconnected();
    // A complete request is still answered, because the client may read the answer.
    if (this.#phase !== "answering") this.destroy();
  }

  closed(): void {
    this.destroy();
  }

  // ------------------------------------------------------------------ time limits

  sweep(): void {
    this.#sweeps++;
    const { limits } = this.#services;
    switch (this.#phase) {
      case "head": {
        const isIdle = this.#input.byteLength === 0;
        if (isIdle && this.#sweeps > limits.idleSweeps) this.#services.soon(this.#closeIfIdle);
        if (!isIdle && this.#sweeps > limits.headSweeps) this.#rejectLate(limits.headSweeps);
        return;
      }
      case "body":
        if (this.#sweeps > limits.bodySweeps) this.#rejectLate(limits.bodySweeps);
        return;
      case "answering":
        this.#sweepAnswer();
        return;
      case "lingering":
        if (this.#sweeps > limits.lingerSweeps) this.destroy();
        return;
      case "resting":
      case "closed":
    }
  }

  /** Runs after the input that has already arrived, so that a request in time is answered. */
  readonly #closeIfIdle = (): void => {
    if (this.isIdle && this.#sweeps > this.#services.limits.idleSweeps) this.destroy();
  };

  /** Closes the connection if the client reads nothing of an answer for too long. */
  #sweepAnswer(): void {
    const { waitingBytes } = this.#socket;
    if (waitingBytes === 0 || waitingBytes < this.#lastWaitingBytes) this.#sweeps = 0;
    this.#lastWaitingBytes = waitingBytes;
    if (this.#sweeps > this.#services.limits.stuckSweeps) this.destroy();
  }

  destroy(): void {
    if (this.#phase === "closed") return;
    const request = this.#request;
    // A request that the store executes counts, and keeps its memory, until the store has answered.
    if (this.#phase === "body") request?.dropped();
    this.#phase = "closed";
    this.#input = nothing;
    request?.disconnected();
    request?.writer?.cancel();
    this.#socket.destroy();
    this.#services.closed(this);
  }

  // ------------------------------------------------------------------ reading requests

  /** Handles the input as far as possible. A loop, because recursion could exhaust the stack. */
  #advance(): void {
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    while (this.#input.byteLength > 0) {
      if (this.#phase === "head") {
        if (!this.#readHead()) break;
      } else if (this.#phase === "body") {
        this.#readBody();
      } else {
        break;
      }
    }
    this.#isAdvancing = false;
    // The rest of the request will never arrive.
    if (this.#hasEnded && (this.#phase === "head" || this.#phase === "body")) this.destroy();
    this.#throttle();
  }

  #throttle(): void {
    const isFull =
      this.#phase === "resting" ||
      (this.#phase === "answering" &&
        this.#input.byteLength >= this.#services.limits.readAheadBytesMax);
    if (isFull === this.#isPaused) return;
    this.#isPaused = isFull;
    if (isFull) this.#socket.pause();
    else this.#socket.resume();
  }

  /** Returns false if the head is incomplete. */
  #readHead(): boolean {
    const { headBytesMax } = this.#services.limits;
    const input = this.#input;
    const text = input.toString("latin1", 0, headBytesMax);
    // RFC 9112 §2.2: some clients send an empty line after a body.
    const start = text.startsWith("\r\n") ? 2 : 0;
    const end = text.indexOf(headEnd, start);
    if (end < 0) {
      if (text.length === headBytesMax) this.#rejectLong(text.slice(start));
      else if (hasBareLineFeed(text)) this.#rejectMalformed(bareLineFeed);
      else return false;
      return true;
    }
    if (this.#isNew && end === http2Head.length && text.startsWith(http2Head)) {
      this.#phase = "closed";
      this.#input = nothing;
      this.#services.speaksHttp2(this, input);
      return false;
    }
    const parsed = parseHead(text.slice(start, end));
    if (!parsed.ok) {
      if (parsed.status === 400) this.#rejectMalformed(parsed.detail);
      else this.#reject(parsed.detail, parsed.status);
      return true;
    }
    this.#input = input.subarray(end + headEnd.length);
    this.#beginRequest(parsed.head);
    return true;
  }

  #beginRequest(head: Head): void {
    const request = new HttpRequest(head, this.#services, this.#socket);
    this.#request = request;
    this.#isNew = false;
    this.#sweeps = 0;
    if (this.#hasEnded) request.disconnected();
    if (head.body === 0) {
      this.#dispatch(request, emptyBody);
      return;
    }
    const bodyBytesMax = this.#services.bodyBytesMax(head);
    const length = head.body === "chunked" ? bodyBytesMax : head.body;
    if (length > bodyBytesMax) {
      this.#dispatchUnread(request, bodyTooLarge(bodyBytesMax, head));
      return;
    }
    if (head.body !== "chunked" && length <= this.#input.byteLength) {
      const body = this.#input.subarray(0, length);
      this.#input = this.#input.subarray(length);
      this.#dispatch(request, body);
      return;
    }
    const isLarge = length > this.#services.limits.smallBodyBytesMax;
    const isUnwanted = request.isShed && (isLarge || head.awaitsContinue);
    if (isUnwanted || (isLarge && !request.reserve(length))) {
      this.#dispatchUnread(request, overloadedByBodies);
      return;
    }
    this.#phase = "body";
    request.reader = head.body === "chunked" ? new ChunkedReader(length) : new LengthReader(length);
    if (head.awaitsContinue && this.#input.byteLength === 0) this.#socket.write(goOn);
  }

  #readBody(): void {
    const request = this.#request;
    assert(request !== null && request.head !== null, "a body belongs to a request");
    assert(request.reader !== null, "the body is incomplete");
    const step = request.reader.push(this.#input);
    this.#input = nothing;
    switch (step.state) {
      case "more":
        return;
      case "complete":
        this.#input = step.rest;
        this.#dispatch(request, step.body);
        return;
      case "tooLarge": {
        const bodyBytesMax = this.#services.bodyBytesMax(request.head);
        this.#dispatchUnread(request, bodyTooLarge(bodyBytesMax, request.head));
        return;
      }
      case "malformed":
        this.#rejectMalformed(step.detail);
    }
  }

  /** Answers without reading the body. No other request can follow, because its start is unknown. */
  #dispatchUnread(request: HttpRequest, why: Failure): void {
    this.#input = nothing;
    request.isLast = true;
    this.#dispatch(request, why);
  }

  #dispatch(request: HttpRequest, body: Uint8Array | Failure): void {
    const { head } = request;
    assert(head !== null, "only a request with a head is executed");
    request.received(body instanceof Uint8Array ? body.byteLength : 0);
    this.#phase = "answering";
    this.#sweeps = 0;
    if (request.isShed) {
      this.#shed(request, head);
      return;
    }
    request.began();
    const answer = this.#services.answer(head, body, request);
    if (answer instanceof Promise) void answer.then(this.#sendLater);
    else this.#send(answer);
  }

  /** Rejects a request because the node is overloaded. */
  #shed(request: HttpRequest, head: Head): void {
    const { admission } = this.#services;
    assert(admission !== null && request.lane !== null, "admission has rejected the request");
    const { answer, untilMs } = admission.rejection(request.lane, head, request.receivedMs);
    request.restsUntilMs = untilMs;
    this.#send(this.#services.readable(head, answer));
  }

  /** Rejects a request with an unknown end. No other request can follow on this connection. */
  #reject(detail: string, status = 400): void {
    this.#rejectWith(problemAnswer(badRequest(detail), { write: true, status }));
  }

  #rejectMalformed(detail: string): void {
    this.#reject(`the request is malformed: ${detail}`);
  }

  #rejectLate(sweeps: number): void {
    const seconds = (sweeps * this.#services.limits.sweepMs) / 1_000;
    this.#reject(`the request did not arrive completely within ${seconds} s; send it again`, 408);
  }

  /** Rejects a head that is longer than the limit. `text` is its beginning. */
  #rejectLong(text: string): void {
    const { headBytesMax } = this.#services.limits;
    if (text.includes("\r\n")) {
      this.#reject(`the headers are longer than ${headBytesMax} bytes; send fewer of them`, 431);
      return;
    }
    const [method = "", target = ""] = text.split(" ", 2);
    const detail = `the path and query are longer than ${headBytesMax} bytes; shorten them`;
    const failure = isOfKeys(target) ? keyTooLong : badRequest(detail);
    const write = method !== "GET" && method !== "HEAD";
    this.#rejectWith(problemAnswer(failure, { write, status: 414 }));
  }

  #rejectWith(answer: HttpAnswer): void {
    this.#request?.dropped();
    const request = new HttpRequest(null, this.#services, this.#socket);
    this.#request = request;
    this.#phase = "answering";
    this.#input = nothing;
    request.received(0);
    this.#send(answer);
  }

  // ------------------------------------------------------------------ sending answers

  /** One function for all requests of the connection, so that none is made for each. */
  readonly #sendLater = (answer: HttpAnswer | Response): void => this.#send(answer);

  #send(answer: HttpAnswer | Response): void {
    const request = this.#request;
    assert(request !== null, "an answer belongs to a request");
    request.answered(answer.status);
    if (this.#phase !== "answering") {
      if (answer instanceof Response) answer.body?.cancel().catch(() => {});
      return;
    }
    const { head } = request;
    if (this.#hasEnded || this.#services.isDraining) request.isLast = true;
    this.#services.answered(head, answer.status, request.receivedMs);
    const form: AnswerForm = {
      date: this.#services.date,
      isHead: head?.method === "HEAD",
      closes: request.isLast,
      keepsAlive: head?.takesChunks === false,
    };
    if (answer instanceof Response) {
      this.#sendResponse(request, answer, form);
      return;
    }
    this.#socket.write(encodeAnswer(answer, form));
    this.#finish(request);
  }

  #sendResponse(request: HttpRequest, response: Response, form: AnswerForm): void {
    const { body } = response;
    const isEmpty = body === null || form.isHead;
    const knowsLength = response.headers.has("content-length");
    if (isEmpty && !knowsLength) {
      const headers = Object.fromEntries(response.headers);
      this.#socket.write(encodeAnswer({ status: response.status, headers, body: null }, form));
      this.#finish(request);
      return;
    }
    const framing = framingOf(request, knowsLength);
    this.#socket.write(encodeStreamHead(response, framing, { ...form, closes: request.isLast }));
    if (isEmpty) {
      body?.cancel().catch(() => {});
      this.#finish(request);
      return;
    }
    request.writer = new BodyWriter(this.#socket, body, framing);
    void this.#stream(request, request.writer);
  }

  /** Never rejects. If the source fails, the connection is closed, so that the client notices. */
  async #stream(request: HttpRequest, writer: BodyWriter): Promise<void> {
    const isWhole = await writer.write(this.#services.limits.streamWaitingBytesMax);
    request.writer = null;
    if (isWhole) this.#finish(request);
    else this.destroy();
  }

  /** The whole answer was written. The request ends when the socket has sent it. */
  #finish(request: HttpRequest): void {
    if (this.#phase !== "answering") return;
    request.isWritten = true;
    if (this.#socket.waitingBytes > 0) return;
    this.#request = null;
    this.#sweeps = 0;
    const { lane, restsUntilMs } = request;
    if (request.isLast) {
      this.#close();
    } else if (lane !== null && restsUntilMs > this.#services.nowMs()) {
      this.#phase = "resting";
      this.#throttle();
      this.#services.rests(this, { lane, untilMs: restsUntilMs });
    } else {
      this.#readNext();
    }
  }

  /**
   * Closes this direction only. If the socket were closed while bytes of the client are unread, TCP would
   * reset the connection, and the client could lose the answer.
   */
  #close(): void {
    if (this.#hasEnded) {
      this.destroy();
      return;
    }
    this.#phase = "lingering";
    this.#input = nothing;
    this.#throttle();
    this.#socket.end();
  }

  /** `isDraining` is enough: each answer ends its connection then. */
  drain(): void {}

  wake(): void {
    if (this.#phase === "resting") this.#readNext();
  }

  #readNext(): void {
    this.#phase = "head";
    this.#sweeps = 0;
    // An empty view would keep the memory of the last request while the connection is idle.
    if (this.#input.byteLength === 0) this.#input = nothing;
    this.#advance();
  }
}

/** Chooses how the end of a streamed body is marked. HTTP/1.0 knows only the end of the connection. */
function framingOf(request: HttpRequest, knowsLength: boolean): StreamFraming {
  if (knowsLength) return "length";
  if (request.head?.takesChunks === true) return "chunks";
  request.isLast = true;
  return "close";
}
