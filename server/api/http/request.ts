/**
 * The life cycle of one request, for HTTP/1.1 and HTTP/2. A `Channel` reads and writes the bytes of its protocol. Every
 * decision about the request is made here:
 *
 *            head          body complete,             the routes           the answer is sent,
 *            complete      or not wanted              have answered        or the client has left
 *     new -----------> body -------------> executing -------------> sending -----------------> over
 *                        |                 resting, after an overload  ^
 *                        +---------------------------------------------+
 *                          malformed, late, or rejected for overload
 *
 * A request holds memory for its body, a place in its request class (`admission.ts`), the source of a streamed answer, and a part
 * of the budget of responses. It returns each of them once, however it ends. A request that the routes execute holds them
 * until the routes have answered, even if its client has left.
 *
 * No call from a channel throws. An exception is a bug, and ends only this request: the client gets status 500 with a true outcome, or
 * the answer is truncated if it has begun.
 */

import { Buffer } from "node:buffer";
import { isBytes } from "../../../client/wire/realms.ts";
import type { Admission, RequestClass } from "./admission.ts";
import type { AdmissionLimit } from "./admission-limit.ts";
import {
  isEncoded,
  isWrite,
  responseOf,
  type HttpAnswer,
  type Requester,
  type WholeAnswer,
} from "./answer.ts";
import type { BodyReader, BodyStep } from "./body.ts";
import type { BodyWriter } from "./body-writer.ts";
import type { Head } from "./head.ts";
import type { Http1Limits, SharedRoom } from "./http-limits.ts";
import { problemAnswer } from "./problem.ts";
import { bodyTooLarge, lateRequest, malformedRequest, overloadedByBodies } from "./rejections.ts";
import { must } from "../../base/assert.ts";
import { bugFailure, isCutOff, type Failure } from "../../store/failure.ts";
import {
  smallResponseBytesMax,
  tinyResponseBytesMax,
  type ResponseBudget,
  type ResponseCharge,
} from "../../budget/response-budget.ts";
import { unmapped, type TrustedProxies } from "./trusted-proxies.ts";

/** Executes the most frequent requests in place of the routes (`server/app/key-shortcut.ts`). */
export interface Shortcut {
  /** If it returns true, it later calls `respond`, `sendEncoded` or `fail` of the request, once. */
  take(head: Head, body: Uint8Array, request: HttpRequest): boolean;
}

/** The part of the server that a request uses. */
export interface RequestServices {
  readonly limits: Http1Limits;
  /** Null if the server admits every request. */
  readonly admission: Admission | null;
  readonly shortcut?: Shortcut | undefined;
  readonly proxies?: TrustedProxies | null;
  /** For large bodies. */
  readonly bodyMemory: Pick<SharedRoom, "reserve" | "release">;
  readonly responses: ResponseBudget;
  /** Number of requests that are not over. */
  openRequests: number;
  bodyBytesMax(head: Head): number;
  /** Whether the client has no access, as far as this node knows. */
  isStranger(head: Head): boolean;
  /** Milliseconds on a clock that never goes back. */
  nowMs(): number;
  /** Executes a request. `body` is the bytes, or why they were not read. */
  answer(
    head: Head,
    body: Uint8Array | Failure,
    requester: Requester,
  ): HttpAnswer | Response | Promise<HttpAnswer | Response>;
  /** Adds the headers without which a web page could not read the rejection. */
  readable(head: Head, rejection: HttpAnswer): HttpAnswer;
  /** An answer begins. `head` is null if the request was malformed or incomplete. `ms` is the time since it was complete. */
  answered(head: Head | null, status: number, ms: number): void;
  /** The client rests. The server calls `wake` after `untilMs`, or earlier if `limit` has capacity. */
  rests(client: RestingClient, rest: Rest): void;
  /** Reports an exception, which is a bug. */
  failed(error: unknown): void;
}

/** An answer as a channel sends it. */
export type AnyAnswer = WholeAnswer | Response;

export interface RestingClient {
  /** Ends the rest. */
  wake(): void;
}

export interface Rest {
  readonly limit: AdmissionLimit;
  readonly untilMs: number;
}

/** The way of a request to its client: a connection of HTTP/1.1, or a stream of HTTP/2. */
export interface Channel {
  /** Address and port of the client. */
  readonly remote: string;
  /** Other requests use the connection at the same time. */
  readonly isShared: boolean;
  /** Bytes of the answer that the client has not taken. */
  readonly waitingBytes: number;
  /** Prepares for the body of `head`, and sends `100 Continue` if the client waits for it. */
  expectBody(head: Head, bytesMax: number): BodyReader;
  /** Begins the answer. Returns the writer of its body if that is streamed, or null if the answer is complete. */
  send(request: HttpRequest, answer: AnyAnswer): BodyWriter | null;
  /** The `Date` of a response of HTTP/1.1 that needs no header `Connection`. Otherwise null. */
  usualDate?(request: HttpRequest): string | null;
  /** Like `send`, for the first `length` bytes of a buffer that is used again. */
  sendEncoded?(bytes: Buffer, length: number): void;
  /** The whole answer is written. The channel calls `finished` or `closed` when the client has it. */
  written(request: HttpRequest): void;
  /** Ends the channel so that the client notices that its answer is incomplete. */
  cutOff(): void;
  /** The request holds nothing any more. Called once. */
  over?(): void;
}

type Phase = "new" | "body" | "resting" | "executing" | "sending" | "over";

const nothing = Buffer.alloc(0);
const emptyBody = new Uint8Array(0);

/** About the bytes of a body. 0 for a stream. */
const lengthOf = (answer: AnyAnswer): number =>
  answer instanceof Response ? 0 : (answer.body?.length ?? 0);

export class HttpRequest implements Requester, RestingClient {
  readonly #services: RequestServices;
  readonly #channel: Channel;
  /** Null if the head is malformed or did not arrive in time. */
  readonly head: Head | null;
  /** No request can follow on a connection of HTTP/1.1, for example because a part of this one is unread. */
  isLast: boolean;
  /** Time at which the request was complete. */
  receivedMs = 0;
  /** Set if the request was rejected for overload, and its channel has to rest after the answer. */
  rest: Rest | null = null;
  #phase: Phase = "new";
  /** The class of the request, and the limit that it counts against. Both are null if it is always admitted. */
  #requestClass: RequestClass | null = null;
  #limit: AdmissionLimit | null = null;
  /** The node is overloaded and rejects the request. Its body is read only to find the next request. */
  #isShed = false;
  /** The request counts as in flight in its class. */
  #isInFlight = false;
  #reader: BodyReader | null = null;
  #writer: BodyWriter | null = null;
  #reservedBytes = 0;
  /** Made when the response has to wait for the client. Most responses leave at once. */
  #charge: ResponseCharge | null = null;
  #isStranger: boolean | null = null;
  /** Sweeps since the phase began, or since the client last read something. */
  #sweeps = 0;
  #lastWaitingBytes = 0;
  #isDisconnected = false;
  #isClosed = false;
  /** Made when it is needed: most requests are answered before. */
  #disconnection: AbortController | null = null;

  /** `begin` or `reject` must follow. */
  constructor(head: Head | null, services: RequestServices, channel: Channel) {
    this.#services = services;
    this.#channel = channel;
    this.head = head;
    this.isLast = head === null || !head.isKeepAlive;
    services.openRequests++;
  }

  /** Whether the request waits for the rest of its body. */
  get isReceiving(): boolean {
    return this.#phase === "body";
  }

  /** For how many sweeps a client without access has not finished its body. Null for other requests. */
  get strangerSweeps(): number | null {
    return this.#phase === "body" && this.#lacksAccess ? this.#sweeps : null;
  }

  /** As far as this node knew when it was asked first. */
  get #lacksAccess(): boolean {
    this.#isStranger ??= this.head !== null && this.#services.isStranger(this.head);
    return this.#isStranger;
  }

  get #knownHead(): Head {
    return must(this.head, "only a request with a head has a body, or is executed");
  }

  // ------------------------------------------------------------------ receiving

  /** `body` is the whole body if it has arrived with the head. */
  begin(body: Uint8Array | null): void {
    try {
      const head = this.#knownHead;
      const { admission } = this.#services;
      if (admission !== null) {
        this.#requestClass = admission.requestClassOf(head);
        this.#limit =
          this.#requestClass && admission.limitOf(this.#requestClass, head, this.#services);
        this.#isShed = this.#limit !== null && this.#limit.rejects();
      }
      if (head.body === 0) return this.#execute(emptyBody);
      const bytesMax = this.#services.bodyBytesMax(head);
      const isTooLarge = head.body !== "chunked" && head.body > bytesMax;
      if (isTooLarge) this.#execute(bodyTooLarge(bytesMax, head.target));
      else if (body !== null) this.#execute(body);
      else this.#awaitBody(head, bytesMax);
    } catch (error) {
      this.fail(error);
    }
  }

  #awaitBody(head: Head, bytesMax: number): void {
    const declared = head.body === "chunked" ? null : head.body;
    const mayBeLarge = (declared ?? bytesMax) > this.#services.limits.smallBodyBytesMax;
    const isUnwanted = this.#isShed && (mayBeLarge || head.awaitsContinue);
    if (isUnwanted || !this.#reserve(declared ?? 0)) return this.#execute(overloadedByBodies);
    this.#phase = "body";
    this.#reader = this.#channel.expectBody(head, declared ?? bytesMax);
  }

  /** Takes input of the body, or null for its end. Returns the input that follows the body. */
  receive(chunk: Buffer | null): Buffer {
    const reader = this.#reader;
    if (reader === null) return nothing;
    try {
      const step = chunk === null ? reader.end() : reader.push(chunk);
      this.#advance(step, reader);
      return step.state === "complete" ? step.rest : nothing;
    } catch (error) {
      this.fail(error);
      return nothing;
    }
  }

  #advance(step: BodyStep, { length }: BodyReader): void {
    if (step.state === "malformed") return this.reject(malformedRequest(step.detail));
    if (step.state === "tooLarge") {
      const head = this.#knownHead;
      return this.#execute(bodyTooLarge(this.#services.bodyBytesMax(head), head.target));
    }
    // A body without a declared length takes its memory as it arrives.
    if (!this.#reserve(length)) this.#execute(overloadedByBodies);
    else if (step.state === "complete") this.#execute(step.body);
  }

  /** Raises the memory of the body to `bytes`, unless it is small. Returns false if there is not enough left. */
  #reserve(bytes: number): boolean {
    const { limits, bodyMemory } = this.#services;
    const { smallBodyBytesMax, smallStreamBytesMax } = limits;
    const smallBytesMax = this.#channel.isShared ? smallStreamBytesMax : smallBodyBytesMax;
    if (bytes <= smallBytesMax || bytes <= this.#reservedBytes) return true;
    if (!bodyMemory.reserve(bytes - this.#reservedBytes, this.#lacksAccess)) return false;
    this.#reservedBytes = bytes;
    return true;
  }

  #release(keptBytes: number): void {
    this.#reader = null;
    if (this.#reservedBytes <= keptBytes) return;
    this.#services.bodyMemory.release(this.#reservedBytes - keptBytes, this.#lacksAccess);
    this.#reservedBytes = keptBytes;
  }

  // ------------------------------------------------------------------ executing

  /** Answers without executing the request. Its end is unknown, so it is the last one. */
  reject(answer: HttpAnswer): void {
    try {
      this.isLast = true;
      this.receivedMs = this.#services.nowMs();
      this.#answer(this.head === null ? answer : this.#services.readable(this.head, answer));
    } catch (error) {
      this.fail(error);
    }
  }

  #execute(body: Uint8Array | Failure): void {
    const services = this.#services;
    const isRead = isBytes(body);
    if (!isRead) this.isLast = true;
    // A body that is larger than any value stays reserved: the store may keep it in memory until the answer.
    const isKept = isRead && body.byteLength > services.limits.valueBodyBytesMax;
    this.#release(isKept ? body.byteLength : 0);
    this.receivedMs = services.nowMs();
    if (this.#isShed) return this.#shed();
    if (this.#limit !== null) {
      this.#limit.began();
      this.#isInFlight = true;
    }
    this.#phase = "executing";
    const head = this.#knownHead;
    if (isRead && services.shortcut?.take(head, body, this) === true) return;
    this.respond(services.answer(head, body, this));
  }

  /** The caller passes an exception to `fail`. */
  respond(answer: ReturnType<RequestServices["answer"]>): void {
    if (!(answer instanceof Promise)) return this.#answer(answer);
    answer.then(
      (late) => this.#answerLate(late),
      (error: unknown) => this.fail(error),
    );
  }

  /** The other requests of a shared connection continue. So their client rests by getting its rejection later. */
  #shed(): void {
    const { answer, untilMs } = this.#rejection();
    const rest = { limit: must(this.#limit, "a limit has rejected the request"), untilMs };
    if (this.#channel.isShared) {
      this.#phase = "resting";
      this.#services.rests(this, rest);
      return;
    }
    this.rest = rest;
    this.#answer(answer);
  }

  wake(): void {
    try {
      if (this.#phase === "resting") this.#answer(this.#rejection().answer);
    } catch (error) {
      this.fail(error);
    }
  }

  #rejection(): { readonly answer: HttpAnswer; readonly untilMs: number } {
    const services = this.#services;
    const admission = must(services.admission, "admission has rejected the request");
    const requestClass = must(this.#requestClass, "a rejected request has a class");
    const { answer, untilMs } = admission.rejection(
      requestClass,
      this.#knownHead,
      services.nowMs(),
    );
    return { answer: services.readable(this.#knownHead, answer), untilMs };
  }

  // ------------------------------------------------------------------ answering

  #answerLate(answer: HttpAnswer | Response): void {
    try {
      this.#answer(answer);
    } catch (error) {
      this.fail(error);
    }
  }

  #answer(given: HttpAnswer | Response): void {
    const isReady = given instanceof Response || isEncoded(given);
    const answer = isReady ? given : responseOf(given, this.#services.responses);
    let writer: BodyWriter | null = null;
    try {
      const nowMs = this.#services.nowMs();
      this.#settle(
        answer.status,
        answer instanceof Response || lengthOf(answer) > smallResponseBytesMax,
        nowMs,
      );
      if (!this.#isClosed) {
        this.#services.answered(this.head, answer.status, nowMs - this.receivedMs);
        writer = this.#channel.send(this, answer);
      }
    } finally {
      // The source of an answer that is not streamed may hold a watcher or a file.
      if (writer === null && answer instanceof Response) this.#cancel(answer.body);
    }
    if (this.#isClosed) {
      this.#cancel(writer);
      return this.finished();
    }
    this.#phase = "sending";
    this.#sweeps = 0;
    if (writer === null) this.#written(lengthOf(answer));
    else void this.#stream(writer);
  }

  /** Null if `sendEncoded` must not be used. */
  get dateOfUsualResponse(): string | null {
    return this.#isClosed ? null : (this.#channel.usualDate?.(this) ?? null);
  }

  /** Like `respond`, for a small response that is encoded already. */
  sendEncoded(status: number, bytes: Buffer, length: number): void {
    const nowMs = this.#services.nowMs();
    this.#settle(status, false, nowMs);
    this.#services.answered(this.head, status, nowMs - this.receivedMs);
    this.#channel.sendEncoded?.(bytes, length);
    if (this.#isClosed) return this.finished();
    this.#phase = "sending";
    this.#sweeps = 0;
    this.#written(0);
  }

  #written(bodyBytes: number): void {
    const { waitingBytes } = this.#channel;
    // The last unsent byte keeps the whole response in memory.
    if (waitingBytes > 0) this.#holdBytes(Math.max(waitingBytes, bodyBytes));
    this.#channel.written(this);
  }

  #holdBytes(bytes: number): void {
    if (this.#phase !== "sending" || (this.#charge === null && bytes <= tinyResponseBytesMax))
      return;
    this.#charge ??= this.#services.responses.charge(() => this.#cutOff());
    this.#charge.set(bytes);
  }

  /** Returns the memory of the body, and the place in the class. */
  #settle(status: number, isLarge = false, endedMs?: number): void {
    this.#release(0);
    const requestClass = this.#requestClass;
    if (!this.#isInFlight || requestClass === null || this.#limit === null) return;
    this.#isInFlight = false;
    const nowMs = endedMs ?? this.#services.nowMs();
    const ms = nowMs - this.receivedMs;
    const ended = { requestClass, status, isLarge, nowMs, ms };
    this.#services.admission?.ended(this.#limit, this.#knownHead, ended);
  }

  async #stream(writer: BodyWriter): Promise<void> {
    this.#writer = writer;
    try {
      await writer.write(this.#services.limits.streamWaitingBytesMax, () =>
        this.#holdBytes(this.#channel.waitingBytes),
      );
      this.#writer = null;
      if (!this.#isClosed) this.#channel.written(this);
    } catch (error) {
      this.#writer = null;
      this.#report(error);
      this.#cutOff();
    }
  }

  #cancel(source: { cancel(): Promise<void> } | null): void {
    source?.cancel().catch((error: unknown) => this.#report(error));
  }

  /** The client has taken everything that was written. */
  drained(): void {
    if (this.#phase === "sending") this.#advanced();
    this.#holdBytes(this.#channel.waitingBytes);
    this.#writer?.drained();
  }

  #advanced(): void {
    this.#sweeps = 0;
    this.#charge?.advanced();
  }

  // ------------------------------------------------------------------ time limits and the end

  /** Called every `sweepMs`. `isRead`: the client takes its answer, even if `waitingBytes` does not show it. */
  sweep(isRead = false): void {
    const { limits } = this.#services;
    this.#sweeps++;
    if (this.#phase === "body" && this.#sweeps > limits.bodySweeps) {
      this.reject(lateRequest(limits.bodySweeps * limits.sweepMs));
    } else if (this.#phase === "sending") {
      const { waitingBytes } = this.#channel;
      if (isRead || waitingBytes === 0 || waitingBytes < this.#lastWaitingBytes) this.#advanced();
      // HTTP/2 reports no drain after a small write.
      if (waitingBytes === 0) this.#charge?.set(0);
      this.#lastWaitingBytes = waitingBytes;
      if (this.#sweeps > limits.stuckSweeps) this.#cutOff();
    }
  }

  #report(error: unknown): void {
    if (!isCutOff(error)) this.#services.failed(error);
  }

  fail(error: unknown): void {
    this.#services.failed(error);
    if (this.#phase === "sending" || this.#phase === "over") return this.#cutOff();
    const { head } = this;
    const write = head === null || isWrite(head.method, head.target);
    const wasExecuted = this.#phase === "executing";
    const outcome = write && !wasExecuted ? ({ outcome: "not_applied" } as const) : {};
    const answer = problemAnswer({ ...bugFailure, ...outcome }, { write });
    if (!wasExecuted) this.isLast = true;
    try {
      this.#answer(head === null ? answer : this.#services.readable(head, answer));
    } catch {
      // The bug prevents this answer too.
      this.#cutOff();
    }
  }

  #cutOff(): void {
    this.closed();
    this.finished();
    try {
      this.#channel.cutOff();
    } catch (error) {
      this.#services.failed(error);
    }
  }

  /** The client sends nothing more. It may still read the answer. */
  disconnected(): void {
    this.#isDisconnected = true;
    this.#disconnection?.abort();
  }

  /** The channel is closed. */
  closed(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.disconnected();
    this.#cancel(this.#writer);
    if (this.#phase !== "executing") this.finished();
  }

  /** The client has the whole answer, or will get none. */
  finished(): void {
    if (this.#phase === "over") return;
    this.#phase = "over";
    this.#services.openRequests--;
    this.#charge?.set(0);
    try {
      this.#channel.over?.();
      this.#settle(500);
    } catch (error) {
      this.#services.failed(error);
    }
  }

  // ------------------------------------------------------------------ for the routes: `Requester`

  get address(): string {
    const { remote } = this.#channel;
    const peer = unmapped(remote.slice(0, remote.lastIndexOf(":")));
    const { proxies } = this.#services;
    return proxies?.clientOf(peer, this.head?.headers.get("x-forwarded-for") ?? null) ?? peer;
  }

  disconnectSignal(): AbortSignal {
    this.#disconnection ??= new AbortController();
    if (this.#isDisconnected) this.#disconnection.abort();
    return this.#disconnection.signal;
  }
}
