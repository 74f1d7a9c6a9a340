/** TCP connections without TLS in simulated time. A machine is known by the port on which it listens. */

import { Buffer } from "node:buffer";
import type { SimTime } from "../../../lab/world/time.ts";
import type { RuntimeSocket, SocketEvents, SocketRuntime } from "../../../server/socket/socket.ts";

const latencyMs = 1;

class MemorySocket implements RuntimeSocket {
  readonly waitingBytes = 0;
  readonly remote = "127.0.0.1:1";
  readonly peerCertificate = null;
  other: MemorySocket | null = null;
  readonly #time: SimTime;
  #events: SocketEvents | null = null;
  #isPaused = false;
  readonly #arrived: ((events: SocketEvents) => void)[] = [];

  constructor(time: SimTime) {
    this.#time = time;
  }

  /** Reports an event after the latency, and after all earlier events. */
  report(event: (events: SocketEvents) => void): void {
    this.#time.after(latencyMs, () => {
      this.#arrived.push(event);
      this.#drain();
    });
  }

  #drain(): void {
    while (this.#events && !this.#isPaused && this.#arrived.length > 0)
      this.#arrived.shift()?.(this.#events);
  }

  write(bytes: Uint8Array): void {
    this.other?.report((events) => events.data(Buffer.from(bytes)));
  }

  end(): void {
    this.other?.report((events) => events.ended());
  }

  destroy(): void {
    this.other?.report((events) => events.closed());
    this.other = null;
    this.#events = null;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#time.after(0, () => this.#drain());
  }

  redirect(events: SocketEvents): void {
    this.#events = events;
  }

  serveTls(): void {
    throw new Error("TLS is not simulated");
  }

  startTls(): void {
    this.serveTls();
  }
}

export class MemorySockets {
  /** Whether new connections between two machines fail. */
  isCut: (from: number, to: number) => boolean = () => false;
  readonly #time: SimTime;
  readonly #listeners = new Map<number, (socket: RuntimeSocket) => SocketEvents>();

  constructor(time: SimTime) {
    this.#time = time;
  }

  of(machine: number): SocketRuntime {
    return {
      listen: ({ port }, accept) => {
        this.#listeners.set(port, accept);
        return Promise.resolve({ port, close: () => void this.#listeners.delete(port) });
      },
      dial: ({ port }, events) => {
        const dialer = new MemorySocket(this.#time);
        dialer.redirect(events);
        dialer.report(() => {
          const accept = this.#listeners.get(port);
          if (accept === undefined || this.isCut(machine, port)) return events.closed();
          const acceptor = new MemorySocket(this.#time);
          [dialer.other, acceptor.other] = [acceptor, dialer];
          acceptor.redirect(accept(acceptor));
          events.connected?.();
        });
        return dialer;
      },
    };
  }
}
