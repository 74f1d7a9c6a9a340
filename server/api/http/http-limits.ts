/** The limits and timeouts of the HTTP port. */

import { valueBytesMax } from "../../state/commands/row.ts";

export interface Http1Limits {
  /**
   * Maximum open connections. If one more arrives, the server closes the connection that has been idle for the longest
   * time. If none is idle, it closes that of a client without access that does not finish its request, or else rejects the
   * new one. A connection costs a file descriptor and some kilobytes.
   */
  readonly connectionsMax: number;
  /** Maximum requests at a time on one HTTP/2 connection. Each also counts as a connection. */
  readonly streamsMax: number;
  /** Maximum connections beyond `connectionsMax` that are answered at a time. Others are closed without an answer. */
  readonly turnedAwayMax: number;
  /** Maximum bytes of request line and headers. The longest key fits with every byte escaped. */
  readonly headBytesMax: number;
  /** Maximum input after the current request (pipelining). The server reads more after the answer. */
  readonly readAheadBytesMax: number;
  /** Larger bodies count against `readingBytesMax` while they arrive. */
  readonly smallBodyBytesMax: number;
  /** Replaces `smallBodyBytesMax` in HTTP/2, where one connection has many requests. */
  readonly smallStreamBytesMax: number;
  /** Larger bodies count against `readingBytesMax` until they are answered, because the store parses them. */
  readonly valueBodyBytesMax: number;
  /** Maximum memory for all large bodies together. If it is exhausted, requests with a large body are rejected. */
  readonly readingBytesMax: number;
  /** Maximum bytes of a streamed answer that wait for a slow client. */
  readonly streamWaitingBytesMax: number;
  /** If more bytes of answers wait on one HTTP/2 connection, its new requests are rejected. */
  readonly answersWaitingBytesMax: number;
  /** Maximum input that is discarded after the last answer, so that a client that still sends can read the answer. */
  readonly lingerBytesMax: number;
  /** Time between two checks of the timeouts. The timeouts below are multiples of it. */
  readonly sweepMs: number;
  /** Time between two checks whether clients that rest after an overload may continue. */
  readonly wakeMs: number;
  /** Timeout from the first byte of a head to its last. */
  readonly headSweeps: number;
  /** Timeout from the end of the head to the end of the body. */
  readonly bodySweeps: number;
  /**
   * Timeout of a connection without a request. If the server closes it while a request is on its way, that
   * request is lost. So the timeout is longer than those of clients: 90 s in Go, 600 s in some load balancers.
   */
  readonly idleSweeps: number;
  /** Timeout for a client that reads nothing of its answer. */
  readonly stuckSweeps: number;
  /** Timeout for a client that does not close the connection after the last answer. */
  readonly lingerSweeps: number;
}

export const http1Limits: Http1Limits = {
  connectionsMax: 10_000,
  streamsMax: 1_000,
  turnedAwayMax: 16,
  headBytesMax: 16 << 10,
  readAheadBytesMax: 64 << 10,
  smallBodyBytesMax: 64 << 10,
  smallStreamBytesMax: 4 << 10,
  valueBodyBytesMax: valueBytesMax,
  readingBytesMax: 64 << 20,
  streamWaitingBytesMax: 256 << 10,
  answersWaitingBytesMax: 64 << 20,
  lingerBytesMax: 32 << 20,
  sweepMs: 1_000,
  wakeMs: 10,
  headSweeps: 10,
  bodySweeps: 30,
  idleSweeps: 620,
  stuckSweeps: 60,
  lingerSweeps: 5,
};

/** Clients without access can take this part of what all clients share. So they cannot keep the others out. */
const strangersShare = 1 / 4;

/** Something that all clients share, such as the memory for large bodies. */
export class SharedRoom {
  readonly #max: number;
  #strangers = 0;
  taken = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** Returns false if there is not enough left. */
  reserve(amount: number, isStranger: boolean): boolean {
    if (this.taken + amount > this.#max) return false;
    if (isStranger && this.#strangers + amount > this.#max * strangersShare) return false;
    this.#add(amount, isStranger);
    return true;
  }

  release(amount: number, isStranger: boolean): void {
    this.#add(-amount, isStranger);
  }

  #add(amount: number, isStranger: boolean): void {
    this.taken += amount;
    if (isStranger) this.#strangers += amount;
  }
}

/** The limits that matter to clients, for `/v1/status`. Times are in milliseconds. */
export function shownHttp1Limits(limits: Http1Limits): Record<string, number> {
  const { sweepMs } = limits;
  return {
    httpConnectionsMax: limits.connectionsMax,
    httpStreamsMax: limits.streamsMax,
    httpHeadBytesMax: limits.headBytesMax,
    httpReadingBytesMax: limits.readingBytesMax,
    httpHeadTimeoutMs: limits.headSweeps * sweepMs,
    httpBodyTimeoutMs: limits.bodySweeps * sweepMs,
    httpIdleTimeoutMs: limits.idleSweeps * sweepMs,
    httpStuckTimeoutMs: limits.stuckSweeps * sweepMs,
  };
}
