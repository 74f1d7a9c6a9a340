/** One connection to a node. It has one request at a time. */

import { AnswerReader, type SocketAnswer } from "./answer.ts";
import { openSocket, type Net, type NetSocket } from "./runtime.ts";
import { isUnsent } from "./silence.ts";
import { elapsedMs, thisMoment, type Moment } from "../values/time.ts";

/** The node closes a connection that has been free for 75 seconds. A request must not meet that. */
const freeMsMax = 30_000;

/** A request, and the functions that are told how it goes. */
export interface Task {
  readonly bytes: Uint8Array;
  readonly endMs: number;
  /** The time until which there has to be a connection. */
  readonly connectEndMs: number;
  readonly isUncut: boolean;
  /** Called for each part of the answer, from the end of its head on. */
  receives(status: number): void;
  succeeds(answer: SocketAnswer): void;
  fails(error: unknown, how: ConnectionFailure): void;
}

export interface ConnectionFailure {
  /** The node may have received the request. */
  readonly sent: boolean;
  /** The server has closed a connection that was free before the request, and has not answered. */
  readonly isStale: boolean;
}

/** The functions that are told what becomes of a connection. */
export interface ConnectionOwner {
  onFree(connection: Connection): void;
  onClose(connection: Connection, error: unknown): void;
  /** The server sends answers that this client cannot read, or speaks only HTTP/2. */
  onStrange(): void;
}

export class Connection {
  readonly #socket: NetSocket;
  readonly #owner: ConnectionOwner;
  #reader = new AnswerReader();
  #task: Task | null = null;
  #isConnected = false;
  #isClosed = false;
  /** Null until the first request is answered. */
  #freeSince: Moment | null = null;

  constructor(net: Net, origin: string, owner: ConnectionOwner) {
    this.#owner = owner;
    this.#socket = openSocket(net, origin, () => {
      this.#isConnected = true;
      if (this.#task !== null) this.#socket.write(this.#task.bytes);
    });
    this.#socket
      .on("data", (bytes) => this.#read(bytes))
      .on("end", () => {
        const answer = this.#task === null ? null : this.#reader.end();
        if (answer === null) this.#fail(closedByServer(), true);
        else this.#finish(answer);
      })
      .on("error", (error) => {
        if (/no application protocol/i.test(error.message)) owner.onStrange();
        this.#fail(error, true);
      })
      .on("close", () => this.#fail(closedByServer(), true));
  }

  /** Time at which the connection or its request times out. */
  get endMs(): number {
    if (this.#task === null) return (this.#freeSince?.monotonicMs ?? 0) + freeMsMax;
    return this.#isConnected
      ? this.#task.endMs
      : Math.min(this.#task.endMs, this.#task.connectEndMs);
  }

  /** Whether the connection has a request that goes on when the client is closed. */
  get isUncut(): boolean {
    return this.#task?.isUncut === true;
  }

  /** Whether an earlier request has got its answer over this connection. */
  get wasUsed(): boolean {
    return this.#freeSince !== null;
  }

  /** Whether the connection is free, and the node has not closed it as far as is known. */
  get isUsable(): boolean {
    return !this.#isClosed && this.#freeSince !== null && elapsedMs(this.#freeSince) < freeMsMax;
  }

  begin(task: Task): void {
    this.#task = task;
    this.#socket.ref();
    if (this.#isConnected) this.#socket.write(task.bytes);
  }

  /** Closes the connection. A request that it has fails with `error`. */
  close(error: unknown = null): void {
    this.#fail(error, false);
  }

  #read(bytes: Uint8Array): void {
    // Nothing was asked, so the next request would get a wrong answer.
    if (this.#task === null) return this.close();
    let answer: SocketAnswer | null;
    try {
      answer = this.#reader.read(bytes);
    } catch (error) {
      this.#owner.onStrange();
      return this.#fail(error, false);
    }
    if (this.#reader.status !== null) this.#task.receives(this.#reader.status);
    if (answer !== null) this.#finish(answer);
  }

  #finish(answer: SocketAnswer): void {
    const task = this.#task;
    this.#task = null;
    if (this.#reader.isReusable) {
      this.#reader = new AnswerReader();
      this.#freeSince = thisMoment();
      this.#socket.unref();
      this.#owner.onFree(this);
    } else this.close();
    task?.succeeds(answer);
  }

  #fail(error: unknown, byServer: boolean): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.destroy();
    this.#owner.onClose(this, error);
    const task = this.#task;
    this.#task = null;
    // The reason of an abort may be the error of another request.
    const sent = this.#isConnected && !(byServer && isUnsent(error));
    const isStale = byServer && this.wasUsed && !this.#reader.hasBegun;
    task?.fails(error, { sent, isStale });
  }
}

const closedByServer = (): Error =>
  Object.assign(new Error("the server has closed the connection"), { code: "ECONNRESET" });
