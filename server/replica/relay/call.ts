/** The caller's side of one exchange: it sends the request, and makes a result of what comes back. */

import type { RelayAnswerHead } from "../../protocol/relay-message.ts";
import type { AnswerPermit, AnswerPermits } from "./answer-permits.ts";
import { CollectedBody, RelayExchange } from "./exchange.ts";
import {
  RelayBroken,
  type RelayedAnswer,
  type RelayedRequest,
  type RelayResult,
} from "./relayed.ts";
import type { RelaySession } from "./session.ts";

/** A request that was given to the relay. */
export interface RelayOrder {
  readonly request: RelayedRequest;
  readonly signal: AbortSignal;
  /** Calls after the first do nothing. */
  readonly resolve: (result: RelayResult) => void;
}

export interface RelayCallOptions {
  readonly order: RelayOrder;
  readonly answers: AnswerPermits;
  /** Called once, when the exchange is over. */
  readonly ended: () => void;
}

interface Collecting {
  readonly head: RelayAnswerHead;
  readonly body: CollectedBody;
  readonly permit: AnswerPermit;
}

export class RelayCall extends RelayExchange {
  readonly #options: RelayCallOptions;
  /** The whole request has left this node. Until then, it cannot have been executed. */
  #isSent = false;
  #collecting: Collecting | null = null;
  #stream: ReadableStreamDefaultController<Uint8Array> | null = null;
  /** The last part of the stream has arrived. */
  #isStreamComplete = false;
  readonly #onAbort = (): void => this.abort();

  constructor(session: RelaySession<RelayCall>, id: number, options: RelayCallOptions) {
    super(session, id);
    this.#options = options;
  }

  start(): void {
    const { request, signal } = this.#options.order;
    const { group, method, target, headers, address, isTrusted, body } = request;
    signal.addEventListener("abort", this.#onAbort);
    this.writeHead(body, (data) => ({
      kind: "request",
      session: this.session.id,
      id: this.id,
      group,
      method,
      target,
      headers,
      address,
      isTrusted,
      bodyBytes: body.byteLength,
      data,
    }));
    // The outbox is full. Another replica may answer sooner.
    if (!this.isHeadSent) this.fail("rejected");
  }

  protected drained(): void {
    this.#isSent = true;
  }

  receiveAnswer(head: RelayAnswerHead): void {
    if (this.hasHead) return;
    this.receivedHead(head.data);
    if (head.body === "stream") this.#answer(head, this.#openStream());
    else if (head.data.byteLength < head.bodyBytes) this.#collect(head);
    else {
      this.#answer(head, head.body === "none" ? null : head.data);
      this.#finish();
    }
  }

  #answer({ status, headers }: RelayAnswerHead, body: RelayedAnswer["body"]): void {
    const answer = { status, headers: Object.fromEntries(headers), body };
    this.#options.order.resolve({ kind: "answered", answer });
  }

  #collect(head: RelayAnswerHead): void {
    const body = new CollectedBody(head.bodyBytes);
    if (body.add(head.data) === "invalid") return this.abort();
    const begin = (): void => {
      this.charge.set(head.bodyBytes);
      this.grant(this.session.line.limits.windowBytes);
    };
    const permit = { bytes: head.bodyBytes, begin };
    this.#collecting = { head, body, permit };
    this.#options.answers.add(permit);
  }

  /** The queue of the stream is the window: credit is given for what the reader has taken from it. */
  #openStream(): ReadableStream<Uint8Array> {
    const { windowBytes } = this.session.line.limits;
    this.grant(windowBytes);
    return new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#stream = controller;
        },
        pull: (controller) => {
          this.charge.advanced();
          this.grant(controller.desiredSize ?? 0);
          this.#holdQueue();
        },
        cancel: () => {
          this.#dropStream();
          this.abort();
        },
      },
      { highWaterMark: windowBytes, size: (chunk) => chunk?.byteLength ?? 0 },
    );
  }

  protected take(data: Uint8Array): void {
    if (this.#collecting !== null) return this.#takeCollected(this.#collecting, data);
    if (data.byteLength > 0) this.#stream?.enqueue(data);
    else this.#isStreamComplete = this.#finish();
    this.#holdQueue();
  }

  /** The stream is closed only when its queue is empty, because a closed stream does not report further reads. */
  #holdQueue(): void {
    if (this.#stream === null) return;
    const queuedBytes = this.session.line.limits.windowBytes - (this.#stream.desiredSize ?? 0);
    this.charge.set(queuedBytes);
    if (this.#isStreamComplete && queuedBytes === 0) this.#dropStream()?.close();
  }

  #dropStream(): ReadableStreamDefaultController<Uint8Array> | null {
    const stream = this.#stream;
    this.#stream = null;
    this.charge.set(0);
    return stream;
  }

  protected override cutOff(): void {
    this.abort();
    this.#dropStream()?.error(new RelayBroken());
  }

  #takeCollected({ head, body }: Collecting, data: Uint8Array): void {
    const whole = body.add(data);
    if (whole === "invalid") return this.abort();
    this.charge.advanced();
    if (whole === "more") return this.grant(this.session.line.limits.windowBytes);
    this.#answer(head, whole);
    this.#finish();
  }

  abort(): void {
    if (this.isOver) return;
    this.session.sendAbort(this.id);
    this.fail(this.#isSent ? "broken" : "rejected");
  }

  /** Ends the exchange without a word to the executor. */
  fail(kind: "rejected" | "broken"): void {
    if (!this.#finish()) return;
    this.#options.order.resolve({ kind });
    this.#dropStream()?.error(new RelayBroken());
  }

  #finish(): boolean {
    if (!this.end()) return false;
    const { order, answers, ended } = this.#options;
    order.signal.removeEventListener("abort", this.#onAbort);
    if (this.#collecting !== null) {
      this.charge.set(0);
      answers.remove(this.#collecting.permit);
    }
    this.#collecting = null;
    ended();
    return true;
  }
}
