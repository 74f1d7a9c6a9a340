/**
 * The connection to one address of a peer. It dials, does the handshake, sends the messages of this node, and
 * reconnects after a pause when it breaks:
 *
 *     closed -> resolving -> dialing -> connected
 *        ^      (host names)    |           |
 *        +------- pausing <-----+-----------+
 *
 * Only answers to pings come back. The messages of the peer come over the connection that the peer opens.
 */

import { isIP } from "node:net";
import type { DialFailure } from "./dial-failure.ts";
import { emptyFrame, FrameAssembler } from "./frame.ts";
import { DialerHandshake, type HandshakeOptions, type HandshakeStep } from "./handshake.ts";
import { nonceBytes } from "./handshake-bytes.ts";
import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import type { SubqueueName } from "./fair-subqueues.ts";
import type { FramePieces } from "./frame-queue.ts";
import { Outbox } from "./outbox.ts";
import type { Clock, Random, Timer } from "../../ports.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { RejectedHandshake } from "../members/rejection-reasons.ts";
import type { LookUp } from "../../socket/names.ts";
import type { RuntimeSocket, SocketAddress, SocketRuntime } from "../../socket/socket.ts";
import type { TransportLimits } from "./transport-limits.ts";

export interface OutboundOptions {
  readonly to: NodeId;
  readonly address: SocketAddress;
  readonly handshake: Omit<HandshakeOptions, "nonce" | "secrets">;
  /** Returns the current shared secrets. */
  readonly secrets: () => readonly Uint8Array[];
  readonly limits: TransportLimits;
  readonly clock: Clock;
  readonly random: Random;
  readonly lookUp: LookUp;
  readonly sockets: SocketRuntime;
  readonly events: OutboundEvents;
  /** Gets an exception that has ended a handshake. */
  readonly onBug: (error: unknown) => void;
}

/** Each event may call back into the connection. */
export interface OutboundEvents {
  connected(peer: PeerIdentity): void;
  disconnected(peer: NodeId): void;
  rejected(peer: NodeId, rejected: RejectedHandshake): void;
}

type State =
  | { readonly kind: "closed" }
  | { readonly kind: "pausing"; readonly timer: Timer }
  | { readonly kind: "resolving"; readonly deadline: Timer }
  | {
      readonly kind: "dialing";
      readonly host: string;
      /** Further IP addresses of the host name. They are tried if this one fails. */
      readonly otherHosts: readonly string[];
      readonly socket: RuntimeSocket;
      readonly handshake: DialerHandshake;
      /** The shared secret of this connection. Null if this node has no secret. */
      readonly secret: Uint8Array | null;
      readonly deadline: Timer;
      /** The number of secrets that this host has rejected before. */
      readonly refusedSecrets: number;
    }
  | {
      readonly kind: "connected";
      readonly socket: RuntimeSocket;
      readonly pongs: FrameAssembler;
      readonly peer: PeerIdentity;
      /** The shared secret of this connection. Null if this node has no secret. */
      readonly secret: Uint8Array | null;
      readonly sinceMs: number;
    };

type Dialing = State & { readonly kind: "dialing" };
type Rejected = HandshakeStep & { readonly state: "rejected" };

const closed: State = { kind: "closed" };
const pingFrame: FramePieces = [emptyFrame, new Uint8Array(0), null];

export class Outbound {
  readonly address: SocketAddress;
  /** Why the last attempt has failed at each of its IP addresses. Empty while the peer is connected. */
  failures: readonly DialFailure[] = [];
  /** The failures of the attempt that is in progress. */
  #newFailures: DialFailure[] = [];
  readonly #options: OutboundOptions;
  readonly #outbox: Outbox;
  #state: State = closed;
  /** IP addresses of the peer's host name. The one that worked last is first. */
  #hosts: readonly string[] = [];
  /** Attempts since the last stable connection. The pause grows with them. */
  #attempts = 0;
  #unansweredPings = 0;
  /** The kernel's buffer is full. Nothing is written until the socket drains. */
  #isBlocked = false;
  #dropped = 0;
  #isEnded = false;
  /** The position of the secret that the peer has accepted. */
  #secretAt = 0;

  constructor(options: OutboundOptions) {
    this.#options = options;
    this.address = options.address;
    const { outboxFramesMax, outboxBytesMax } = options.limits;
    this.#outbox = new Outbox({ framesMax: outboxFramesMax, bytesMax: outboxBytesMax });
  }

  get isConnected(): boolean {
    return this.#state.kind === "connected";
  }

  /** Identity of the connected peer; null if it is not connected. */
  get peer(): PeerIdentity | null {
    return this.#state.kind === "connected" ? this.#state.peer : null;
  }

  get outbox(): { readonly count: number; readonly bytes: number } {
    return this.#outbox;
  }

  /** Messages dropped since the start, because the outbox was full. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Queues a frame. Returns false if the peer is not connected or the outbox is full. */
  send(frame: FramePieces, subqueue: SubqueueName): boolean {
    if (this.#state.kind !== "connected") return false;
    const isTaken = this.#outbox.add(frame, subqueue);
    if (!isTaken) this.#dropped++;
    return isTaken;
  }

  /** Writes queued frames to the socket. */
  flush(): void {
    if (this.#state.kind !== "connected") return;
    const { socket } = this.#state;
    while (!this.#isBlocked) {
      const bytes = this.#outbox.take(this.#options.limits.writeBytesMax);
      if (bytes === null) return;
      socket.write(bytes);
      this.#isBlocked = socket.waitingBytes > 0;
    }
  }

  /**
   * Call once every `pingMs`. Unanswered pings are counted, not timed: a process that has hung reads the answers that
   * have arrived before it disconnects.
   */
  tick(): void {
    // Frames that only wait for the end of the turn must not keep the ping out.
    this.flush();
    if (this.#state.kind !== "connected") return;
    if (++this.#unansweredPings > this.#options.limits.unansweredPingsMax) {
      this.#lose(this.#state.socket);
    } else if (!this.#isBlocked && this.#outbox.count === 0) {
      this.#outbox.add(pingFrame);
      this.flush();
    }
  }

  /** Connects at once, unless the peer is connected or being dialed. */
  dial(): void {
    if (this.#isEnded) return;
    if (this.#state.kind !== "closed" && this.#state.kind !== "pausing") return;
    if (this.#state.kind === "pausing") this.#state.timer.cancel();
    this.#attempts++;
    this.#newFailures = [];
    const { host } = this.address;
    if (isIP(host) === 0) this.#resolve(host);
    else this.#dialHost(host, []);
  }

  /** Looks up the host name. If the name server does not answer in time, uses the addresses from the last lookup. */
  #resolve(name: string): void {
    const { clock, limits, lookUp } = this.#options;
    const go = (found: readonly string[], cause = "unknownName"): void => {
      if (this.#state !== state) return;
      state.deadline.cancel();
      const [last] = this.#hosts;
      const isLast = (host: string): number => Number(host === last);
      if (found.length > 0) this.#hosts = [...found].sort((a, b) => isLast(b) - isLast(a));
      const [host, ...others] = this.#hosts;
      if (found.length === 0) this.#failed(name, cause);
      if (host === undefined) this.#pause();
      else this.#dialHost(host, others);
    };
    const deadline = clock.after(limits.handshakeMs, () => go([], "silentNameServer"));
    const state = { kind: "resolving", deadline } as const;
    this.#state = state;
    void lookUp(name).then(go);
  }

  #dialHost(host: string, otherHosts: readonly string[], refusedSecrets = 0): void {
    const { clock, handshake, limits, random, sockets, to } = this.#options;
    const all = this.#options.secrets();
    const secret = all[this.#secretAt % all.length] ?? null;
    const meeting = new DialerHandshake({
      ...handshake,
      to,
      nonce: random.bytes(nonceBytes),
      secrets: secret === null ? [] : [secret],
    });
    const socket: RuntimeSocket = sockets.dial(
      { host, port: this.address.port },
      {
        connected: () => socket.write(meeting.hello),
        secured: () => this.#secured(socket),
        data: (chunk) => this.#receive(socket, chunk),
        drained: () => this.#drained(socket),
        ended: () => this.#lose(socket),
        closed: (code) => this.#lose(socket, code),
      },
    );
    const deadline = clock.after(limits.handshakeMs, () => this.#lose(socket, "ETIMEDOUT"));
    const dialing = {
      host,
      otherHosts,
      socket,
      handshake: meeting,
      secret,
      deadline,
      refusedSecrets,
    };
    this.#state = { kind: "dialing", ...dialing };
  }

  /** Disconnects, and connects again at once. */
  redial(): void {
    this.#drop();
    this.#attempts = 0;
    this.dial();
  }

  /** Does what `redial` does if the secret of the connection is not valid any more. */
  redialUnless(isValid: (secret: Uint8Array) => boolean): void {
    const state = this.#state;
    const secret = state.kind === "dialing" || state.kind === "connected" ? state.secret : null;
    if (secret !== null && !isValid(secret)) this.redial();
  }

  /** Disconnects, and does not connect again before `dial`. */
  hangUp(): void {
    this.#drop();
    this.#attempts = 0;
  }

  /** Disconnects for good. */
  close(): void {
    this.#isEnded = true;
    this.#drop();
  }

  #drop(): void {
    const before = this.#state;
    this.#state = closed;
    this.#outbox.clear();
    this.#isBlocked = false;
    if (before.kind === "pausing") before.timer.cancel();
    if (before.kind === "resolving" || before.kind === "dialing") before.deadline.cancel();
    if (before.kind === "dialing" || before.kind === "connected") before.socket.destroy();
    if (before.kind === "connected") this.#options.events.disconnected(this.#options.to);
  }

  #isCurrent(socket: RuntimeSocket): boolean {
    const state = this.#state;
    return (state.kind === "dialing" || state.kind === "connected") && state.socket === socket;
  }

  /** The connection has failed. Events of a socket that is no longer in use are ignored. */
  #lose(socket: RuntimeSocket, cause = "ECONNRESET"): void {
    if (!this.#isCurrent(socket)) return;
    const { clock, limits } = this.#options;
    const state = this.#state;
    if (state.kind === "connected" && clock.monotonicMs() - state.sinceMs >= limits.stableMs) {
      this.#attempts = 0;
    }
    if (state.kind === "dialing") this.#failed(state.host, cause);
    this.#drop();
    // The handler of `disconnected` may have dialed or closed this connection.
    if (this.#isEnded || this.#state.kind !== "closed") return;
    const [host, ...others] = state.kind === "dialing" ? state.otherHosts : [];
    if (host === undefined) this.#pause();
    else this.#dialHost(host, others);
  }

  #failed(host: string, cause: string): void {
    this.#newFailures.push({ address: this.address, host, cause });
  }

  #pause(): void {
    this.failures = this.#newFailures;
    const { clock, limits, random } = this.#options;
    const doubled = limits.redialMinMs * 2 ** Math.min(this.#attempts, 16);
    const pauseMs = Math.min(limits.redialMaxMs, doubled) * (0.5 + random.fraction() / 2);
    this.#state = { kind: "pausing", timer: clock.after(pauseMs, () => this.dial()) };
  }

  #drained(socket: RuntimeSocket): void {
    if (!this.#isCurrent(socket)) return;
    this.#isBlocked = false;
    this.#unansweredPings = 0;
    this.flush();
  }

  #receive(socket: RuntimeSocket, chunk: Uint8Array): void {
    if (!this.#isCurrent(socket)) return;
    if (this.#state.kind === "dialing") {
      this.#greet(this.#state, (handshake) => handshake.receive(chunk));
    } else if (this.#state.kind === "connected") this.#readPongs(this.#state, chunk);
  }

  /** TLS has started. */
  #secured(socket: RuntimeSocket): void {
    if (this.#state.kind !== "dialing" || this.#state.socket !== socket) return;
    const { peerCertificate } = socket;
    if (peerCertificate === null) this.#lose(socket);
    else this.#greet(this.#state, (handshake) => handshake.secured(peerCertificate));
  }

  /** Any program may listen at the address. So an exception while its bytes are read ends only this connection. */
  #greet(state: Dialing, advance: (handshake: DialerHandshake) => HandshakeStep): void {
    const { clock, events, onBug } = this.#options;
    let step: HandshakeStep;
    try {
      step = advance(state.handshake);
    } catch (error) {
      onBug(error);
      return this.#lose(state.socket);
    }
    if (step.send) state.socket.write(step.send);
    if (step.state === "waiting") return;
    if (step.state === "encrypting") {
      // The peer signs its certificate itself. The handshake compares it.
      state.socket.startTls({ host: null, needsTls13: true });
      return;
    }
    if (step.state === "rejected") {
      this.#rejected(state, step);
      return;
    }
    state.deadline.cancel();
    this.failures = this.#newFailures = [];
    this.#hosts = [state.host, ...this.#hosts.filter((host) => host !== state.host)];
    this.#unansweredPings = 0;
    this.#state = {
      kind: "connected",
      socket: state.socket,
      pongs: new FrameAssembler(0),
      peer: step.peer,
      secret: state.secret,
      sinceMs: clock.monotonicMs(),
    };
    events.connected(step.peer);
  }

  /** Tries another secret if that may help. */
  #rejected({ socket, host, otherHosts, refusedSecrets }: Dialing, step: Rejected): void {
    const { events, secrets, to } = this.#options;
    const { rejection, identity, isTheirs = false } = step;
    if (rejection.reason === "wrongSecret" && !isTheirs && refusedSecrets + 1 < secrets().length) {
      this.#secretAt++;
      this.#drop();
      this.#dialHost(host, otherHosts, refusedSecrets + 1);
      return;
    }
    this.#lose(socket, "rejected");
    events.rejected(to, { rejection, identity, isTheirs });
  }

  #readPongs(state: State & { kind: "connected" }, chunk: Uint8Array): void {
    this.#unansweredPings = 0;
    if (state.pongs.push(chunk, () => true) !== null) this.#lose(state.socket);
  }
}
