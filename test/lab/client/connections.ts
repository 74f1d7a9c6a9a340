/**
 * TCP connections between clients and simulated nodes. Bytes arrive in order, after a delay, and sometimes in two parts.
 * As with a real kernel, a frozen node still accepts connections and bytes.
 */

import { Buffer } from "node:buffer";
import type { RandomStreams } from "../../../lab/world/random.ts";
import type { SimTime } from "../../../lab/world/time.ts";
import type { RuntimeSocket, SocketEvents } from "../../../server/socket/socket.ts";

/** The HTTP port of a running node. */
export interface NodePort {
  readonly accept: (socket: RuntimeSocket) => SocketEvents;
  /** Runs an event in the process of the node, as soon as it is not frozen. */
  readonly enter: (run: () => void) => void;
}

/** The client's side of a connection. `ended` and `failed` are last events. */
export interface DialEvents {
  connected(): void;
  data(bytes: Buffer): void;
  ended(): void;
  failed(error: Error): void;
}

/** Mean time of a message. */
const latencyMs = 0.5;
export const stallMsMax = 3_000;
const lostShare = 0.3;

export class SimConnections {
  readonly time: SimTime;
  readonly random: RandomStreams;
  /** By host. */
  readonly ports = new Map<string, NodePort>();
  /** Connections that the client has not closed. */
  readonly open = new Set<SimConnection>();
  /** Until this time, some messages stall their connection for at most `stallMsMax`. */
  stallsUntilMs = 0;
  /** Until this time, some responses are lost with their connections. */
  losesUntilMs = 0;

  constructor(time: SimTime, random: RandomStreams) {
    this.time = time;
    this.random = random;
  }

  dial(host: string, events: DialEvents): SimConnection {
    return new SimConnection(this, host, events);
  }

  /** The process of a node has ended. */
  closePort(host: string): void {
    const port = this.ports.get(host);
    this.ports.delete(host);
    for (const connection of this.open) if (connection.port === port) connection.fail("ECONNRESET");
  }
}

export class SimConnection {
  /** Null until the first packet has arrived. */
  port: NodePort | null = null;
  /** Nothing arrives any more, and neither side is told. */
  isSilent = false;
  readonly openedMs: number;
  /** Nothing arrives before this time. */
  #stalledUntilMs = 0;
  readonly #all: SimConnections;
  readonly #client: DialEvents;
  #node: SocketEvents | null = null;
  /** The events that are on their way to each side, oldest first. */
  readonly #onTheWay = { node: [] as (() => void)[], client: [] as (() => void)[] };

  constructor(all: SimConnections, host: string, client: DialEvents) {
    this.#all = all;
    this.#client = client;
    this.openedMs = all.time.nowMs;
    all.open.add(this);
    this.#carry("node", () => {
      const port = all.ports.get(host);
      if (port === undefined) return this.fail("ECONNREFUSED");
      this.port = port;
      this.#toClient(() => client.connected());
      port.enter(() => (this.#node = port.accept(this.#nodeSocket())));
    });
  }

  write(bytes: Uint8Array): void {
    for (const part of this.#partsOf(bytes)) this.#toNode((node) => node.data(part));
  }

  /** The client closes the connection, and gets no further event. */
  close(): void {
    if (!this.#all.open.delete(this)) return;
    this.#toNode((node) => node.ended());
    this.#toNode((node) => node.closed());
  }

  fail(code: "ECONNREFUSED" | "ECONNRESET"): void {
    this.#toClient(() => {
      this.close();
      this.#client.failed(Object.assign(new Error(code), { code }));
    });
  }

  /** The connection breaks, and answers on their way are lost. */
  reset(): void {
    this.#onTheWay.client.length = 0;
    this.fail("ECONNRESET");
  }

  #nodeSocket(): RuntimeSocket {
    const end = (): void =>
      this.#toClient(() => {
        this.close();
        this.#client.ended();
      });
    const unused = (): never => {
      throw new Error("simulated connections have only plain HTTP/1.1");
    };
    return {
      write: (bytes) => {
        const { time, losesUntilMs, random } = this.#all;
        if (time.nowMs < losesUntilMs && random.stream("losses").float() < lostShare)
          return this.fail("ECONNRESET");
        for (const part of this.#partsOf(bytes)) this.#toClient(() => this.#client.data(part));
      },
      end,
      destroy: () => {
        this.#node = null;
        end();
      },
      ...{ waitingBytes: 0, remote: "client:1", peerCertificate: null, pause() {}, resume() {} },
      ...{ serveTls: unused, startTls: unused, redirect: unused },
    };
  }

  #partsOf(bytes: Uint8Array): Buffer[] {
    const random = this.#all.random.stream("connections");
    const copy = Buffer.from(bytes);
    if (copy.length < 2 || random.float() < 0.9) return [copy];
    const at = 1 + random.below(copy.length - 1);
    return [copy.subarray(0, at), copy.subarray(at)];
  }

  #toNode(run: (node: SocketEvents) => void): void {
    this.#carry("node", () => this.port?.enter(() => this.#node && run(this.#node)));
  }

  #toClient(run: () => void): void {
    this.#carry("client", () => this.#all.open.has(this) && run());
  }

  #carry(to: "node" | "client", arrive: () => void): void {
    const { time } = this.#all;
    const random = this.#all.random.stream("connections");
    const events = this.#onTheWay[to];
    const deliverOldest = (): void => {
      if (this.isSilent) return;
      if (time.nowMs < this.#stalledUntilMs) time.at(this.#stalledUntilMs, deliverOldest);
      else events.shift()?.();
    };
    if (time.nowMs < this.#all.stallsUntilMs && random.float() < 0.1) {
      this.#stalledUntilMs = time.nowMs + stallMsMax * random.float();
    }
    events.push(arrive);
    time.after(latencyMs * (0.5 + random.float()), deliverOldest);
  }
}
