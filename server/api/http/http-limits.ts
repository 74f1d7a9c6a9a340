/** The limits and timeouts of the HTTP port. */

import { valueBytesMax } from "../../state/commands/row.ts";

const defaults = {
  /**
   * Maximum open connections. If one more arrives, the server closes the connection that has been idle for the longest
   * time. If none is idle, it closes that of a client without access that does not finish its request, or else rejects the
   * new one. A connection costs a file descriptor and some kilobytes.
   */
  connectionsMax: 10_000,
  /** Maximum requests at a time on one HTTP/2 connection. Each also counts as a connection. */
  streamsMax: 1_000,
  /** Maximum connections beyond `connectionsMax` that are answered at a time. Others are closed without an answer. */
  turnedAwayMax: 16,
  /** Maximum bytes of request line and headers. The longest key fits with every byte escaped. */
  headBytesMax: 16 << 10,
  /** Maximum input after the current request (pipelining). The server reads more after the answer. */
  readAheadBytesMax: 64 << 10,
  /** Larger bodies count against `readingBytesMax` while they arrive. */
  smallBodyBytesMax: 64 << 10,
  /** Replaces `smallBodyBytesMax` in HTTP/2, where one connection has many requests. */
  smallStreamBytesMax: 4 << 10,
  /** Larger bodies count against `readingBytesMax` until they are answered, because the store parses them. */
  valueBodyBytesMax: valueBytesMax,
  /** Maximum memory for all large bodies together. If it is exhausted, requests with a large body are rejected. */
  readingBytesMax: 64 << 20,
  /** Maximum bytes of a streamed answer that wait for a slow client. */
  streamWaitingBytesMax: 256 << 10,
  /** Maximum input that is discarded after the last answer, so that a client that still sends can read the answer. */
  lingerBytesMax: 32 << 20,
  /** Time between two checks of the timeouts. The timeouts below are multiples of it. */
  sweepMs: 1_000,
  /** Time between two checks whether clients that rest after an overload may continue. */
  wakeMs: 10,
  /** Timeout from the first byte of a head to its last. */
  headSweeps: 10,
  /** Timeout from the end of the head to the end of the body. */
  bodySweeps: 30,
  /**
   * Timeout of a connection without a request. If the server closes it while a request is on its way, that
   * request is lost. So the timeout is longer than those of clients: 90 s in Go, 600 s in some load balancers.
   */
  idleSweeps: 620,
  /** Timeout for a client that reads nothing of its answer. */
  stuckSweeps: 60,
  /** Timeout for a client that does not close the connection after the last answer. */
  lingerSweeps: 5,
};

export type Http1Limits = Readonly<typeof defaults>;
export const http1Limits: Http1Limits = defaults;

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
    /** Maximum open HTTP connections. */
    httpConnectionsMax: limits.connectionsMax,
    /** Maximum requests at a time on one HTTP/2 connection. Each also counts as a connection. */
    httpStreamsMax: limits.streamsMax,
    /** Maximum bytes of the head of an HTTP request. */
    httpHeadBytesMax: limits.headBytesMax,
    /** Maximum bytes of the large request bodies that are being received. */
    httpReadingBytesMax: limits.readingBytesMax,
    /** The head of a request must arrive within this time. */
    httpHeadTimeoutMs: limits.headSweeps * sweepMs,
    /** The body of a request must arrive within this time. */
    httpBodyTimeoutMs: limits.bodySweeps * sweepMs,
    /** A connection without a request is closed after this time. */
    httpIdleTimeoutMs: limits.idleSweeps * sweepMs,
    /** A client that reads nothing of its response is disconnected after this time. */
    httpStuckTimeoutMs: limits.stuckSweeps * sweepMs,
  };
}
