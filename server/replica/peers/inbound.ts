/** A connection that another node has opened to this one: first a handshake, then the messages of that node. */

import { emptyFrame, FrameAssembler, payloadBytesMax, readRoute, routeBytes } from "./frame.ts";
import { AcceptorHandshake, type AcceptorOptions } from "./handshake.ts";
import type { BlockNotice } from "../../protocol/block-notice.ts";
import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import { decodePeerMessage } from "./peer-codec.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { Clock, ReplicaRoute, Timer } from "../../ports.ts";
import { must } from "../../base/assert.ts";
import type { RuntimeSocket, SocketEvents, TlsServer } from "../../socket/socket.ts";
import type { TransportLimits } from "./transport-limits.ts";

export interface InboundOptions {
  readonly handshake: AcceptorOptions;
  /** Null without a secret. */
  readonly tls: TlsServer | null;
  readonly limits: TransportLimits;
  readonly clock: Clock;
  readonly events: InboundEvents;
}

export interface InboundEvents {
  /** The handshake has succeeded. Messages follow. */
  authenticated(inbound: Inbound, peer: PeerIdentity): void;
  message(from: PeerIdentity, message: PeerMessage): void;
  replicaMessage(from: PeerIdentity, route: ReplicaRoute, message: PeerMessage): void;
  notice(notice: BlockNotice): void;
  /** Called exactly once. */
  closed(inbound: Inbound): void;
  /** Gets an exception that has closed the connection. */
  onBug(error: unknown): void;
  /** Logs a sentence. If the reason recurs, the sentence is the same. */
  warn(text: string): void;
}

/** Maximum bytes of ping answers that wait if the peer does not read. */
const pongBytesMax = 4_096;

export class Inbound implements SocketEvents {
  readonly #socket: RuntimeSocket;
  readonly #options: InboundOptions;
  readonly #handshake: AcceptorHandshake;
  readonly #frames = new FrameAssembler(payloadBytesMax, { acceptsShards: true });
  readonly #deadline: Timer;
  readonly #origin: string;
  #peer: PeerIdentity | null = null;
  /** The handshake has failed, and the answer is being sent. Nothing more is read. */
  #isRejected = false;
  #isClosed = false;
  /** The node takes a peer or a message. An exception there concerns the whole node, and not only this connection. */
  #isInNode = false;
  #idlePings = 0;
  #chunks = 0;

  constructor(socket: RuntimeSocket, options: InboundOptions) {
    this.#socket = socket;
    this.#options = options;
    this.#handshake = new AcceptorHandshake(options.handshake);
    this.#origin = socket.remote;
    this.#deadline = options.clock.after(options.limits.handshakeMs, () => this.close());
  }

  /** Null until the handshake is done. */
  get peer(): PeerIdentity | null {
    return this.#peer;
  }

  /** The secret that the peer has proved to know. Null before that, and if there is none. */
  get secret(): Uint8Array | null {
    return this.#handshake.secret;
  }

  /** Number of received chunks. It grows while the peer is up, because the peer sends pings. */
  get chunks(): number {
    return this.#chunks;
  }

  /** Ping intervals since the last received chunk. */
  get idlePings(): number {
    return this.#idlePings;
  }

  /** Address of the other end, without its port: the port changes with each connection. */
  get host(): string {
    return this.#origin.slice(0, this.#origin.lastIndexOf(":"));
  }

  /** Stops reading until `resume`. No message is lost. */
  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /**
   * Sends an empty frame, which a peer ignores. If the machine of the peer has restarted, its TCP stack resets the
   * connection.
   */
  probe(): void {
    if (this.#socket.waitingBytes === 0) this.#socket.write(emptyFrame);
  }

  /** Call once every `pingMs`. A peer that is up sends something in that time. */
  tick(): void {
    if (++this.#idlePings > this.#options.limits.idlePingsMax) this.close();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#deadline.cancel();
    this.#socket.destroy();
    this.#options.events.closed(this);
  }

  // ------------------------------------------------------------------ socket events

  drained(): void {}

  ended(): void {
    this.close();
  }

  closed(): void {
    this.close();
  }

  data(chunk: Uint8Array): void {
    if (this.#isClosed || this.#isRejected) return;
    this.#idlePings = 0;
    this.#chunks++;
    try {
      if (this.#peer === null) this.#greet(chunk);
      else this.#readFrames(this.#peer, chunk);
    } catch (error) {
      if (this.#isInNode) throw error;
      this.#options.events.onBug(error);
      this.close();
    }
  }

  #greet(chunk: Uint8Array): void {
    const step = this.#handshake.receive(chunk);
    if (step.state === "rejected") {
      const { reason, detail } = step.rejection;
      if (step.notice) this.#options.events.notice(step.notice);
      else this.#options.events.warn(`rejected a peer at ${this.host}: ${detail} (${reason})`);
      // The deadline stays: it closes the connection even if the other end does not read the answer.
      this.#isRejected = true;
      if (step.send) {
        this.#socket.write(step.send);
        this.#socket.end();
      } else {
        this.close();
      }
      return;
    }
    if (step.send) this.#socket.write(step.send);
    if (step.state === "waiting") return;
    if (step.state === "encrypting") {
      // If TLS fails, the socket is closed. The deadline of the handshake goes on.
      this.#socket.serveTls(must(this.#options.tls, "a node with a secret has a certificate"));
      return;
    }
    this.#deadline.cancel();
    this.#peer = step.peer;
    this.#isInNode = true;
    this.#options.events.authenticated(this, step.peer);
    this.#isInNode = false;
  }

  #readFrames(from: PeerIdentity, chunk: Uint8Array): void {
    const violation = this.#frames.push(chunk, (payload, group) =>
      this.#take(from, payload, group),
    );
    if (violation !== null) this.#abort(from, violation);
  }

  /** Returns false if the connection was closed: an event may do that. */
  #take(from: PeerIdentity, payload: Uint8Array, group: number): boolean {
    if (payload.byteLength === 0) {
      if (this.#socket.waitingBytes < pongBytesMax) this.#socket.write(emptyFrame);
      return true;
    }
    const decoded = decodePeerMessage(group === 0 ? payload : payload.subarray(routeBytes));
    if (!decoded.ok) {
      this.#abort(from, `it sent an invalid message: ${decoded.detail}`);
      return false;
    }
    const route = group === 0 ? null : readRoute(payload, group);
    this.#isInNode = true;
    if (route === null) this.#options.events.message(from, decoded.message);
    else this.#options.events.replicaMessage(from, route, decoded.message);
    this.#isInNode = false;
    return !this.#isClosed;
  }

  #abort(from: PeerIdentity, what: string): void {
    this.#options.events.warn(
      `closed the connection of node ${from.nodeId} at ${this.host}: ${what}`,
    );
    this.close();
  }
}
