/**
 * The state of one request. The connection makes this object when a head is complete, and drops it when the answer is
 * written. So everything in it is valid for this request only, and nothing has to be reset for the next one.
 */

import type { Admission, Lane } from "./admission.ts";
import { laneOf } from "./admission.ts";
import type { Requester } from "./answer.ts";
import type { BodyReader } from "./body.ts";
import type { BodyWriter } from "./body-writer.ts";
import type { Head } from "./head.ts";
import type { Http1Limits, SharedRoom } from "./http-limits.ts";
import { assert } from "../raft/assert.ts";
import type { StreamSocket } from "../socket/socket.ts";

/** The part of the server that a request uses. */
export interface RequestServices {
  readonly limits: Http1Limits;
  /** Null if the server admits every request. */
  readonly admission: Admission | null;
  /** For large bodies. */
  readonly bodyMemory: Pick<SharedRoom, "reserve" | "release">;
  /** Whether the client has no access, as far as this node knows. */
  isStranger(head: Head): boolean;
  /** Milliseconds on a clock that never goes back. */
  nowMs(): number;
}

export class HttpRequest implements Requester {
  readonly #services: RequestServices;
  readonly #socket: Pick<StreamSocket, "remote">;
  /** Null if the request is malformed or did not arrive in time. */
  readonly head: Head | null;
  /** The limit that the request counts against. Null if it is always admitted. */
  readonly lane: Lane | null;
  /** The node is overloaded and rejects the request. Its body is read only to find the next request. */
  readonly isShed: boolean;
  /** The connection ends after the answer. */
  isLast: boolean;
  /** Set while the body arrives. */
  reader: BodyReader | null = null;
  /** Set while the body of the answer is streamed. */
  writer: BodyWriter | null = null;
  /** Time at which the request was complete. */
  receivedMs = 0;
  /** The whole answer was given to the socket. */
  isWritten = false;
  /** The server reads no other request of this client before that time, unless it has spare capacity. */
  restsUntilMs = 0;
  #reservedBytes = 0;
  #hasBegun = false;
  #isStranger: boolean | null = null;
  /** Made when it is needed: most requests are answered before. */
  #disconnection: AbortController | null = null;

  constructor(head: Head | null, services: RequestServices, socket: Pick<StreamSocket, "remote">) {
    this.#socket = socket;
    const { admission } = services;
    this.#services = services;
    this.head = head;
    this.lane = head === null || admission === null ? null : laneOf(head);
    this.isShed = this.lane !== null && admission !== null && admission.rejects(this.lane);
    this.isLast = head === null || !head.isKeepAlive;
  }

  /** Whether the client has no access, as far as this node knew when it was asked first. */
  get isStranger(): boolean {
    this.#isStranger ??= this.head !== null && this.#services.isStranger(this.head);
    return this.#isStranger;
  }

  reserve(bytes: number): boolean {
    if (!this.#services.bodyMemory.reserve(bytes, this.isStranger)) return false;
    this.#reservedBytes = bytes;
    return true;
  }

  /**
   * The request is complete, or as much of it as the server reads. A body that is larger than any value
   * stays reserved until the answer: the store may keep it in memory until then.
   */
  received(bodyBytes: number): void {
    this.#release(bodyBytes > this.#services.limits.valueBodyBytesMax ? bodyBytes : 0);
    this.receivedMs = this.#services.nowMs();
  }

  /** The request goes to the store. `answered` must follow, even if the client disconnects. */
  began(): void {
    this.#hasBegun = true;
    if (this.lane !== null) this.#services.admission?.began(this.lane);
  }

  /** Called once, also for a request that did not go to the store. */
  answered(status: number): void {
    this.#release(0);
    if (this.lane === null || !this.#hasBegun) return;
    assert(this.head !== null, "a request with a lane has a head");
    const nowMs = this.#services.nowMs();
    const ms = nowMs - this.receivedMs;
    this.#services.admission?.ended(this.lane, this.head, { status, nowMs, ms });
  }

  /** The request is not executed: it is incomplete, or malformed after its head. */
  dropped(): void {
    this.#release(0);
  }

  #release(keptBytes: number): void {
    this.reader = null;
    if (this.#reservedBytes <= keptBytes) return;
    this.#services.bodyMemory.release(this.#reservedBytes - keptBytes, this.isStranger);
    this.#reservedBytes = keptBytes;
  }

  // ------------------------------------------------------------------ the client disconnects

  get address(): string {
    const { remote } = this.#socket;
    return remote.slice(0, remote.lastIndexOf(":"));
  }

  disconnectSignal(): AbortSignal {
    this.#disconnection ??= new AbortController();
    return this.#disconnection.signal;
  }

  disconnected(): void {
    this.#disconnection ??= new AbortController();
    this.#disconnection.abort();
  }
}
