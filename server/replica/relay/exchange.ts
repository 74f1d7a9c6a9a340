/**
 * One side of an exchange. It sends one body and receives the other, and knows whether the other side goes on.
 *
 * A body begins in its head. Parts follow only as far as the other side has given credit. It gives none before it has the
 * head, so no part overtakes its head. Parts that overtake each other wait here for the earlier parts.
 */

import type { ExchangeProgress, RelayContent, RelayPart } from "../../protocol/relay-message.ts";
import type { ResponseCharge } from "../../budget/response-budget.ts";
import type { RelaySession } from "./session.ts";

export const noBodyBytes: Uint8Array = new Uint8Array(0);

export abstract class RelayExchange {
  readonly id: number;
  /** The bytes of the response that are on this side. */
  protected readonly charge: ResponseCharge;
  protected readonly session: RelaySession<RelayExchange>;
  #isOver = false;
  /** Ticks since the last sign that the other side goes on, and that no message of it is missing. */
  #quietTicks = 0;
  /** Ticks since the outbox has refused a message, which is still not sent. */
  #blockedTicks: number | null = null;

  #unsentHead: RelayContent | null = null;
  /** The bytes that are sent next. No bytes stand for the end of a stream. */
  #unsent: Uint8Array | null = null;
  /** Position of `#unsent` in the body. */
  #offset = 0;
  /** The other side accepts the body up to this position. */
  #credit = 0;
  #sentMessages = 0;

  /** The other body has arrived up to this position. */
  #position = 0;
  /** The credit that this side has given. */
  #granted = 0;
  #receivedMessages = 0;
  /** Parts that have overtaken others, by their offset. */
  #early: Map<number, Uint8Array> | null = null;
  #earlyBytes = 0;

  constructor(session: RelaySession<RelayExchange>, id: number) {
    this.session = session;
    this.id = id;
    this.charge = session.line.responses.charge(() => this.cutOff());
  }

  /** Gets the next bytes of the other body after its head. No bytes end a stream. */
  protected abstract take(data: Uint8Array): void;
  /** Everything that was written is sent. */
  protected abstract drained(): void;
  /** Ends the exchange before it is complete, and tells the other side. Does nothing if it is over. */
  abstract abort(): void;

  /** Drops the bytes of `hold`, because memory is short. */
  protected cutOff(): void {
    this.abort();
  }

  protected get isOver(): boolean {
    return this.#isOver;
  }

  /** Returns false if the exchange was over already. */
  protected end(): boolean {
    if (this.#isOver) return false;
    this.#isOver = true;
    this.#unsentHead = null;
    this.#unsent = null;
    this.#early = null;
    this.session.remove(this);
    return true;
  }

  // ------------------------------------------------------------------ sending

  /** Sends a head, and then the rest of `body`. `head` gets the first bytes. */
  protected writeHead(body: Uint8Array, head: (data: Uint8Array) => RelayContent): void {
    const { partBytesMax } = this.session.line.limits;
    const isWhole = body.byteLength <= partBytesMax;
    this.#unsentHead = head(isWhole ? body : body.subarray(0, partBytesMax));
    this.#unsent = isWhole ? null : body.subarray(partBytesMax);
    this.#offset = isWhole ? body.byteLength : partBytesMax;
    this.pump();
  }

  /** Sends the next bytes of a stream, after `drained`. No bytes end the stream. */
  protected write(data: Uint8Array): void {
    this.#unsent = data;
    this.pump();
  }

  protected get isHeadSent(): boolean {
    return this.#sentMessages > 0;
  }

  /** Sends what the credit allows. Returns false if the outbox is full: the session calls it again later. */
  pump(): boolean {
    if (this.#unsentHead === null && this.#unsent === null) return true;
    if (this.#unsentHead !== null && !this.#send(this.#unsentHead)) return false;
    this.#unsentHead = null;
    const { id: session, isCaller: isFromCaller, line } = this.session;
    while (this.#unsent !== null) {
      const [unsent, offset] = [this.#unsent, this.#offset];
      const room = Math.min(this.#credit - offset, line.limits.partBytesMax);
      if (room <= 0) return true;
      const data = unsent.subarray(0, room);
      if (!this.#send({ kind: "part", session, id: this.id, isFromCaller, offset, data }))
        return false;
      this.#offset += data.byteLength;
      this.#unsent = unsent.byteLength > room ? unsent.subarray(room) : null;
    }
    this.drained();
    return true;
  }

  #send(content: RelayContent): boolean {
    if (this.session.send(content)) {
      this.#sentMessages++;
      this.#blockedTicks = null;
      return true;
    }
    this.#blockedTicks ??= 0;
    this.session.pumpLater(this);
    return false;
  }

  // ------------------------------------------------------------------ receiving

  protected get hasHead(): boolean {
    return this.#receivedMessages > 0;
  }

  /** Notes that the other head has arrived with `data`. */
  protected receivedHead(data: Uint8Array): void {
    this.#advance(data);
  }

  /** Lets the other side send `bytes` more than have arrived. Small steps are left out, to save messages. */
  protected grant(bytes: number): void {
    const credit = this.#position + bytes;
    if (this.#isOver || credit - this.#granted < this.session.line.limits.windowBytes / 2) return;
    this.#granted = credit;
    this.session.sendProgress([this.progress]);
  }

  /** Ignores a repeated part, and a part without credit. */
  receivePart({ offset, data }: RelayPart): void {
    if (offset < this.#position || offset >= this.#granted) return;
    if (offset + data.byteLength > this.#granted) return;
    if (offset > this.#position) return this.#keepEarly(offset, data);
    let next: Uint8Array | undefined = data;
    while (next !== undefined) {
      this.#advance(next);
      this.take(next);
      next = this.#early?.get(this.#position);
      this.#early?.delete(this.#position);
      this.#earlyBytes -= next?.byteLength ?? 0;
    }
  }

  #keepEarly(offset: number, data: Uint8Array): void {
    this.#early ??= new Map();
    if (this.#early.has(offset)) return;
    this.#early.set(offset, data);
    this.#earlyBytes += data.byteLength;
    // Only parts that overlap can be more than the window.
    if (this.#earlyBytes > this.session.line.limits.windowBytes) this.abort();
  }

  #advance(data: Uint8Array): void {
    this.#position += data.byteLength;
    this.#receivedMessages++;
    this.#quietTicks = 0;
  }

  // ------------------------------------------------------------------ progress

  get progress(): ExchangeProgress {
    return { id: this.id, sent: this.#sentMessages, credit: this.#granted };
  }

  receiveProgress({ sent, credit }: ExchangeProgress): void {
    if (sent <= this.#receivedMessages) this.#quietTicks = 0;
    if (credit <= this.#credit) return;
    this.#credit = credit;
    this.charge.advanced();
    this.pump();
  }

  tick(): void {
    if (this.#blockedTicks !== null) this.#blockedTicks++;
    const ticks = Math.max(++this.#quietTicks, this.#blockedTicks ?? 0);
    if (ticks >= this.session.line.limits.brokenTicks) this.abort();
  }
}

/** Collects a body whose size is known. */
export class CollectedBody {
  readonly #parts: Uint8Array[] = [];
  readonly bytes: number;
  #missing: number;

  constructor(bytes: number) {
    this.bytes = bytes;
    this.#missing = bytes;
  }

  /** Returns the body when it is complete. "invalid": the parts do not make a body of this size. */
  add(data: Uint8Array): Uint8Array | "more" | "invalid" {
    if (data.byteLength === 0 || data.byteLength > this.#missing) return "invalid";
    this.#parts.push(data);
    this.#missing -= data.byteLength;
    if (this.#missing > 0) return "more";
    const body = new Uint8Array(this.bytes);
    let offset = 0;
    for (const part of this.#parts.splice(0)) {
      body.set(part, offset);
      offset += part.byteLength;
    }
    return body;
  }
}
