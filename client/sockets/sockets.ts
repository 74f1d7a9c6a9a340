/**
 * Requests to nodes over the runtime's own sockets. They take much less processor time than requests over `fetch`.
 *
 *   1. A request takes a free connection to the node, or opens one.
 *   2. The answer frees the connection. If no request needs it for 30 seconds, it is closed.
 *   3. A connection keeps the process alive only while it has a request.
 *   4. One timer looks at all connections, for requests and connections that time out.
 *
 * A node that stops closes its free connections, and a request may be on its way at that moment. It is sent again on a
 * new connection if it may be executed twice. A firewall or a proxy that forgets a connection forgets the others too. So
 * if a request times out on a connection that was used before, the free connections to all nodes are closed.
 *
 * A connection has one request at a time, so a request that the node holds delays no other. An abort closes only the
 * connection of its request. Watches use `fetch`, and so do requests beyond 256 held ones or 256 others in flight.
 *
 *   runtime.ts      whether there are sockets, and whether `fetch` would do something else than a socket
 *   request.ts      writes the requests
 *   connection.ts   one connection
 *   answer.ts       reads the answers
 *   silence.ts      why there is no answer
 */

import type { SocketAnswer } from "./answer.ts";
import { Connection, type ConnectionFailure, type Task } from "./connection.ts";
import type { Net } from "./runtime.ts";
import { silenceOf, type Silence } from "./silence.ts";
import { offAbort, onAbort } from "../values/abort-listeners.ts";
import { afterQuietly } from "../values/time.ts";

export interface DirectOptions {
  /** Whether the node may execute the request twice. */
  readonly repeatable: boolean;
  readonly timeoutMs: number;
  /** The maximum time until there is a connection. */
  readonly connectMs?: number | undefined;
  /** The free connections to the node may be dead. They are closed, and the request gets a new one. */
  readonly needsNewConnection?: boolean;
  /** The request goes on when the client is closed. */
  readonly isUncut?: boolean;
  /** The node is asked to wait for long before it answers. */
  readonly isHeld?: boolean;
  /** Ends the request. It must not have aborted yet. */
  readonly signal?: AbortSignal | undefined;
  /** Called for each part of the answer. */
  readonly onData?: (() => void) | undefined;
}

export interface SocketRequest extends DirectOptions {
  /** The head and the body. */
  readonly bytes: Uint8Array;
  /** Called with the status as soon as it has come, or with an error. */
  readonly onEnd?: ((status: number | null, error?: unknown) => void) | undefined;
}

/**
 * Maximum number of connections for held requests, and for other requests. More requests at the same time go over `fetch`,
 * where some runtimes queue them.
 */
const connectionsMax = 256;

export class Sockets {
  readonly #net: Net;
  readonly #closing: AbortSignal;
  readonly #connections = new Set<Connection>();
  readonly #free = new Map<string, Connection[]>();
  /** Servers with answers that this client cannot read, but perhaps `fetch`. */
  readonly #strange = new Set<string>();
  #heldCount = 0;
  /** Time at which the timer checks the connections next. */
  #looksAtMs = Infinity;
  #cancel = (): void => {};

  /** All requests fail when `closing` aborts, except the uncut ones. */
  constructor(net: Net, closing: AbortSignal) {
    this.#net = net;
    this.#closing = closing;
    closing.addEventListener("abort", () => {
      for (const connection of this.#connections) {
        if (!connection.isUncut) connection.close(closing.reason);
      }
    });
  }

  /** Whether a request to this server can be sent now, and its answer read. */
  canAsk(origin: string, { isHeld }: DirectOptions): boolean {
    // Nothing would close a connection that is opened after the end of the client.
    if (this.#closing.aborted || this.#strange.has(origin)) return false;
    if (isHeld === true) return this.#heldCount < connectionsMax;
    const otherCount = this.#connections.size - this.#heldCount;
    return otherCount < connectionsMax || (this.#free.get(origin)?.length ?? 0) > 0;
  }

  ask(origin: string, request: SocketRequest): SocketExchange {
    if (request.needsNewConnection === true) this.#closeFree(origin);
    const exchange = new SocketExchange(origin, request, (task, isNew) => {
      const connection = (isNew ? undefined : this.#usable(origin)) ?? this.#connect(origin);
      connection.begin(task);
      this.#lookAt(connection.endMs);
      return connection;
    });
    if (request.isHeld === true) {
      this.#heldCount++;
      void exchange.ended.then(() => this.#heldCount--);
    }
    return exchange;
  }

  #closeFree(origin: string): void {
    for (const connection of this.#free.get(origin)?.splice(0) ?? []) connection.close();
  }

  #usable(origin: string): Connection | undefined {
    const free = this.#free.get(origin) ?? [];
    for (let last = free.pop(); last !== undefined; last = free.pop()) {
      if (last.isUsable) return last;
      last.close();
    }
    return undefined;
  }

  #connect(origin: string): Connection {
    const free = this.#free.get(origin) ?? [];
    this.#free.set(origin, free);
    const connection = new Connection(this.#net, origin, {
      onFree: () => (this.#closing.aborted ? connection.close() : void free.push(connection)),
      onClose: (_, error) => {
        this.#connections.delete(connection);
        const at = free.indexOf(connection);
        if (at !== -1) free.splice(at, 1);
        else if (error === timeIsOver && connection.wasUsed) {
          for (const each of this.#free.keys()) this.#closeFree(each);
        }
      },
      onStrange: () => void this.#strange.add(origin),
    });
    this.#connections.add(connection);
    return connection;
  }

  /** Sets the timer, if it would look later than at this time. */
  #lookAt(atMs: number): void {
    if (atMs >= this.#looksAtMs) return;
    this.#cancel();
    this.#looksAtMs = atMs;
    this.#cancel = afterQuietly(Math.max(1, atMs - performance.now()), () => this.#look());
  }

  #look(): void {
    const nowMs = performance.now();
    this.#looksAtMs = Infinity;
    for (const connection of this.#connections) {
      if (connection.endMs <= nowMs) connection.close(timeIsOver);
    }
    for (const connection of this.#connections) this.#lookAt(connection.endMs);
  }
}

/** The error of a request that the client does not wait for any longer. */
const timeIsOver = new Error("the client has stopped waiting for the answer");

/** One request to one node, and its whole answer. */
export class SocketExchange implements Task {
  readonly url: string;
  readonly bytes: Uint8Array;
  readonly endMs: number;
  readonly connectEndMs: number;
  readonly isUncut: boolean;
  /** Never rejects. */
  readonly ended: Promise<SocketAnswer | Silence>;
  /** The status has arrived, and the body is on its way. */
  isAnswering = false;
  /** The request was sent on a connection that broke, and then on a new one. */
  wasResent = false;
  readonly #request: SocketRequest;
  /** `endMs` by the wall clock. Only that clock counts while the machine is suspended. */
  readonly #wallEndMs: number;
  readonly #begin: (task: Task, isNew: boolean) => Connection;
  #connection: Connection;
  #end: (ended: SocketAnswer | Silence) => void = () => {};
  #wasSent = false;
  #hasEnded = false;
  readonly #abort = (): void => this.#connection.close(this.#request.signal?.reason);

  /** `begin` gives the request to a connection, which is a new one if `isNew` is true. */
  constructor(
    url: string,
    request: SocketRequest,
    begin: (task: Task, isNew: boolean) => Connection,
  ) {
    this.url = url;
    this.bytes = request.bytes;
    const nowMs = performance.now();
    this.endMs = nowMs + request.timeoutMs;
    this.#wallEndMs = Date.now() + request.timeoutMs;
    this.connectEndMs = nowMs + (request.connectMs ?? Infinity);
    this.isUncut = request.isUncut === true;
    this.#request = request;
    this.#begin = begin;
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
    if (request.signal !== undefined) onAbort(request.signal, this.#abort);
    this.#connection = begin(this, false);
  }

  get mayBeStale(): boolean {
    return this.#connection.wasUsed;
  }

  giveUp(): void {
    if (!this.#hasEnded) this.#connection.close(timeIsOver);
  }

  receives(status: number): void {
    this.#request.onData?.();
    if (this.isAnswering) return;
    this.isAnswering = true;
    this.#request.onEnd?.(status);
  }

  succeeds(answer: SocketAnswer): void {
    this.#leave();
    this.#end(answer);
  }

  fails(error: unknown, { sent, isStale }: ConnectionFailure): void {
    this.#wasSent ||= sent;
    // After a suspension, the nodes may have forgotten the idempotency key of the request.
    if (isStale && this.#request.repeatable && Date.now() <= this.#wallEndMs) {
      this.wasResent = this.#wasSent;
      this.#connection = this.#begin(this, true);
      return;
    }
    this.#leave();
    if (!this.isAnswering) this.#request.onEnd?.(null, error);
    const isGivenUp = error === timeIsOver || this.#request.signal?.aborted === true;
    this.#end(silenceOf(error, isGivenUp, this.#wasSent));
  }

  /** Another request may have the connection from now on. */
  #leave(): void {
    this.#hasEnded = true;
    if (this.#request.signal !== undefined) offAbort(this.#request.signal, this.#abort);
  }
}
