/**
 * The TCP connections between the nodes. Each pair of nodes has two, and each carries messages in one direction:
 *
 *     node 1   Outbound  ------ messages of node 1 ----->  Inbound    node 2
 *              Inbound   <----- messages of node 2 ------  Outbound
 *
 * A node dials the connection for its own messages, so it is always clear which node reconnects.
 *
 *   1. `PeerLink` dials the addresses where the peer may be.
 *   2. The handshake starts TLS. Then both sides prove that they know the shared secret, and say who they are
 *      (`handshake.ts`).
 *      Either side may reject the other (`TransportEvents.admit`).
 *   3. Messages are encoded (`peer-codec.ts`), put into frames with a checksum (`frame.ts`), and queued (`outbox.ts`).
 *      The shards and the relay use the same connections as group 0, and share writes (`shared-writes.ts`).
 *   4. Without messages, pings show whether the other end still answers.
 *
 * Delivery is best effort: if the queue is full or the connection breaks, messages are lost. Raft sends them again.
 */

import { relaySubqueueOf } from "./fair-subqueues.ts";
import { frameHeader, payloadBytesMax, routeBytes, shardFrameHeader } from "./frame.ts";
import { equal, nonceBytes } from "./handshake-bytes.ts";
import { createCertificate, derOf } from "../../socket/certificates/certificate.ts";
import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import type { PeerRejection, RejectedHandshake } from "../members/rejection-reasons.ts";
import { Inbound, type InboundEvents } from "./inbound.ts";
import { Inbounds } from "./inbounds.ts";
import { PeerEncoder } from "./peer-codec.ts";
import { PeerLink } from "./peer-link.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { Clock, Random, ReplicaRoute, SharedNetwork, Timer } from "../../ports.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { BlockNotice } from "../../protocol/block-notice.ts";
import { RepeatedWarnings } from "./repeated-warnings.ts";
import { SharedWrites } from "./shared-writes.ts";
import { formatAddress } from "../../socket/address.ts";
import { lookUp, type LookUp } from "../../socket/names.ts";
import { sockets } from "../../socket/runtime.ts";
import type {
  RuntimeSocket,
  SocketAddress,
  SocketListener,
  SocketRuntime,
  TlsServer,
} from "../../socket/socket.ts";
import { dialFailureText } from "./dial-failure.ts";
import { defaultTransportLimits, type TransportLimits } from "./transport-limits.ts";

export interface TransportOptions {
  readonly self: NodeId;
  /** Port 0 stands for any free port. */
  readonly listen: SocketAddress;
  readonly peers: PeerAddresses;
  /**
   * Returns the current shared secrets; usually there is one. If there is none, every peer is accepted, and nothing is
   * encrypted: only for addresses that no other machine can reach.
   */
  readonly secrets: () => readonly Uint8Array[];
  /** Returns the current identity of this node. It changes when the members do. */
  readonly identity: () => PeerIdentity;
  readonly events: TransportEvents;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits?: Partial<TransportLimits>;
  /** Default: the name servers of this machine. */
  readonly lookUp?: LookUp;
  /** Default: the sockets of this runtime. */
  readonly sockets?: SocketRuntime | undefined;
}

/**
 * The addresses of each peer. The first is the one in the list of members; the peer may also be at one of the others.
 * An entry for this node itself is ignored.
 */
export type PeerAddresses = ReadonlyMap<NodeId, readonly SocketAddress[]>;

export interface TransportEvents {
  /** Decides whether a peer may connect, in either direction. Null accepts it. */
  admit(peer: PeerIdentity): PeerRejection | null;
  /** The peer has connected to this node, and can send messages. */
  joined?(peer: PeerIdentity): void;
  /** This node has connected to the peer: `send` reaches it from now on. */
  connected(peer: PeerIdentity): void;
  disconnected(peer: NodeId): void;
  /** This node dialed `peer`, and one of the two has rejected the other. Called for every attempt. */
  rejected(peer: NodeId, rejected: RejectedHandshake, at: SocketAddress): void;
  /** `incarnation` names the data directory of the peer. The handshake has proved it. */
  message(from: NodeId, message: PeerMessage, incarnation: string): void;
  /** A message for a replica of a shard. Default: it is dropped. */
  replicaMessage?(from: NodeId, route: ReplicaRoute, message: PeerMessage): void;
  /** A notice of a process that knows the secret. Default: it is dropped. */
  notice?(notice: BlockNotice): void;
  /** Gets an exception that has closed a connection. Default: the exception is thrown. */
  onBug?(error: unknown): void;
  /** Logs a sentence. The number of warnings is limited. */
  warn(text: string): void;
}

export interface PeerCounters {
  readonly queuedFrames: number;
  readonly queuedBytes: number;
  /** Messages dropped since the start, because the outbox was full. */
  readonly dropped: number;
}

export class PeerTransport implements SharedNetwork {
  readonly #options: TransportOptions;
  readonly #limits: TransportLimits;
  readonly #sockets: SocketRuntime;
  readonly #encoder = new PeerEncoder();
  readonly #links = new Map<NodeId, PeerLink>();
  readonly #inbounds: Inbounds;
  readonly #writes: SharedWrites;
  /** For the connections of other nodes to this one. Null without a secret. */
  readonly #certificate: { readonly tls: TlsServer; readonly der: Uint8Array } | null;
  #listener: SocketListener | null = null;
  #ticker: Timer | null = null;
  #isDialing = false;
  #isClosed = false;
  /** Warnings since the last tick. */
  #warnings = 0;
  /** For each link: the ticks for which only the peer has been able to connect. */
  readonly #oneWayTicks = new WeakMap<PeerLink, number>();
  readonly #repeated: RepeatedWarnings;

  constructor(options: TransportOptions) {
    this.#options = options;
    this.#sockets = options.sockets ?? sockets;
    this.#limits = { ...defaultTransportLimits, ...options.limits };
    this.#certificate = options.secrets().length === 0 ? null : ownCertificate(options.random);
    this.#repeated = new RepeatedWarnings(options.clock, (text) => {
      if (++this.#warnings <= this.#limits.warningsMax) options.events.warn(text);
    });
    this.#inbounds = new Inbounds({
      limits: this.#limits,
      joined: (peer, hadDied) => this.#joined(peer, hadDied),
    });
    this.#writes = new SharedWrites(options.clock, () => {
      for (const link of this.#links.values()) link.flush();
    });
    this.setPeers(options.peers);
  }

  /** Opens the port. If that fails, rejects with the system's error, for example with `code` `EADDRINUSE`. */
  async listen(): Promise<void> {
    this.#listener = await this.#sockets.listen(this.#options.listen, (socket) =>
      this.#accept(socket),
    );
    this.#ticker = this.#options.clock.every(this.#limits.pingMs, () => this.#tick());
  }

  /** Connects to all peers, and reconnects whenever a connection breaks, until `close`. */
  dial(): void {
    this.#isDialing = true;
    for (const link of this.#links.values()) link.dial();
  }

  /** `listen`, then `dial`. */
  async start(): Promise<void> {
    await this.listen();
    this.dial();
  }

  /** The open port; null before `listen` and after `close`. */
  get port(): number | null {
    return this.#listener?.port ?? null;
  }

  /** The IP address of the open port. Without one, the host that was given. */
  get host(): string {
    return this.#listener?.host ?? this.#options.listen.host;
  }

  /** A sentence for each address at which the last attempt to connect has failed. */
  get failures(): string[] {
    return [...this.#links].flatMap(([id, { failures }]) =>
      failures.map((failure) => `cannot connect to node ${id} at ${dialFailureText(failure)}`),
    );
  }

  /** Closes every connection and the port. Messages that were not flushed are lost. */
  close(): void {
    this.#isClosed = true;
    this.#ticker?.cancel();
    this.#writes.writeDue();
    for (const link of this.#links.values()) link.close();
    this.#inbounds.closeAll();
    this.#listener?.close();
    this.#listener = null;
  }

  // ------------------------------------------------------------------ sending

  send(to: NodeId, message: PeerMessage): boolean {
    return this.#send(to, null, message);
  }

  sendToReplica(to: NodeId, route: ReplicaRoute, message: PeerMessage): boolean {
    return this.#send(to, route, message);
  }

  #send(to: NodeId, route: ReplicaRoute | null, message: PeerMessage): boolean {
    const link = this.#links.get(to);
    if (!link?.isConnected) return false;
    const { head, tail } = this.#encoder.encode(message, route?.group ?? 0);
    const bytes = (route === null ? 0 : routeBytes) + head.byteLength + (tail?.byteLength ?? 0);
    if (bytes > payloadBytesMax) {
      this.#warn(`a ${message.type} of ${bytes} bytes is too large to be sent`);
      return false;
    }
    const header = route === null ? frameHeader(head, tail) : shardFrameHeader(route, head, tail);
    const subqueue =
      message.type === "relay" ? relaySubqueueOf(message.content) : (route?.group ?? 0);
    this.#writes.queued(subqueue);
    return link.send([header, head, tail], subqueue);
  }

  flush(): void {
    this.#encoder.forgetEntries();
    this.#writes.flush();
  }

  isConnected(peer: NodeId): boolean {
    return this.#links.get(peer)?.isConnected ?? false;
  }

  identityOf(peer: NodeId): PeerIdentity | null {
    return this.#links.get(peer)?.peer ?? null;
  }

  /** The address at which `peer` is connected; null if it is not. */
  addressOf(peer: NodeId): string | null {
    const address = this.#links.get(peer)?.address ?? null;
    return address && formatAddress(address);
  }

  counters(peer: NodeId): PeerCounters | null {
    const link = this.#links.get(peer);
    if (!link) return null;
    const { count, bytes } = link.outbox;
    return { queuedFrames: count, queuedBytes: bytes, dropped: link.dropped };
  }

  // ------------------------------------------------------------------ peers

  /** Connects to new peers, disconnects removed ones, and dials the new addresses of peers that have moved. */
  setPeers(peers: PeerAddresses): void {
    const isDialing = this.#isDialing && !this.#isClosed;
    for (const [id, link] of this.#links) {
      const addresses = peers.get(id);
      if (addresses) {
        link.setAddresses(addresses, isDialing);
        continue;
      }
      this.#links.delete(id);
      link.close();
      this.#inbounds.close(id);
    }
    for (const [id, addresses] of peers) {
      if (id === this.#options.self || this.#links.has(id)) continue;
      const link = this.#createLink(id, addresses);
      this.#links.set(id, link);
      if (isDialing) link.dial();
    }
  }

  /** Asks `admit` again about every connected peer, and disconnects those that it rejects now. */
  readmit(): void {
    const { events } = this.#options;
    this.#inbounds.closeWhere(({ peer }) => peer !== null && events.admit(peer) !== null);
    for (const link of [...this.#links.values()]) {
      if (link.peer && events.admit(link.peer)) link.redial();
    }
  }

  /**
   * Ends the connections, in both directions, that were made with a secret that is no longer valid. They are made again with
   * another one. Strangers begin again too, because their handshakes accept the secrets from before the change.
   */
  secretsChanged(): void {
    const secrets = this.#options.secrets();
    const isValid = (secret: Uint8Array): boolean => secrets.some((one) => equal(one, secret));
    this.#inbounds.closeWhere(({ secret }) => secret === null || !isValid(secret));
    for (const link of this.#links.values()) link.redialUnless(isValid);
  }

  /** Reconnects to every peer, so that all learn the new identity of this node. */
  redial(): void {
    if (!this.#isDialing || this.#isClosed) return;
    for (const link of this.#links.values()) link.redial();
  }

  #createLink(to: NodeId, addresses: readonly SocketAddress[]): PeerLink {
    const { clock, events, identity, random, secrets, self } = this.#options;
    const judge = (peer: PeerIdentity): PeerRejection | null => events.admit(peer);
    return new PeerLink({
      to,
      addresses,
      handshake: { self, identity, judge },
      secrets,
      limits: this.#limits,
      clock,
      random,
      lookUp: this.#options.lookUp ?? lookUp,
      sockets: this.#sockets,
      onBug: (error) => this.#bug(error),
      events,
    });
  }

  // ------------------------------------------------------------------ receiving

  #accept(socket: RuntimeSocket): Inbound {
    const { clock, identity, random, secrets, self } = this.#options;
    const inbound = new Inbound(socket, {
      handshake: {
        self,
        secrets: secrets(),
        nonce: random.bytes(nonceBytes),
        certificate: this.#certificate?.der ?? null,
        identity,
        judge: (peer) => this.#judgeInbound(peer),
      },
      tls: this.#certificate?.tls ?? null,
      limits: this.#limits,
      clock,
      events: this.#inboundEvents,
    });
    this.#inbounds.accept(inbound);
    return inbound;
  }

  #judgeInbound(peer: PeerIdentity): PeerRejection | null {
    return this.#inbounds.judge(peer) ?? this.#options.events.admit(peer);
  }

  readonly #inboundEvents: InboundEvents = {
    authenticated: (inbound, peer) => this.#inbounds.authenticated(inbound, peer),
    message: ({ nodeId, incarnation }, message) =>
      this.#options.events.message(nodeId, message, incarnation),
    replicaMessage: ({ nodeId }, route, message) =>
      this.#options.events.replicaMessage?.(nodeId, route, message),
    notice: (notice) => this.#options.events.notice?.(notice),
    closed: (inbound) => this.#inbounds.closed(inbound),
    onBug: (error) => this.#bug(error),
    warn: (text) => this.#warn(text),
  };

  #bug(error: unknown): void {
    const { events } = this.#options;
    if (events.onBug === undefined) throw error;
    events.onBug(error);
  }

  /** The peer has connected, so it is up: dials it at once instead of after the pause. */
  #joined(peer: PeerIdentity, hadDied: boolean): void {
    this.#options.events.joined?.(peer);
    const link = this.#links.get(peer.nodeId);
    if (!link || !this.#isDialing || this.#isClosed) return;
    // The old connection of the peer had died silently, for example in a power loss. So has this node's own one.
    if (hadDied) link.redial();
    else link.dial();
  }

  #tick(): void {
    const suppressed = this.#warnings - this.#limits.warningsMax;
    this.#warnings = 0;
    if (suppressed > 0) this.#options.events.warn(`${suppressed} more warnings of the peer port`);
    this.#inbounds.tick();
    for (const [id, link] of this.#links) {
      link.tick();
      this.#checkOneWay(id, link);
    }
  }

  /** Logs why a peer that runs cannot be dialed. The inbound connection of a dead peer ends within `idlePingsMax`. */
  #checkOneWay(id: NodeId, link: PeerLink): void {
    const isOneWay = !link.isConnected && this.#inbounds.has(id);
    const ticks = isOneWay ? (this.#oneWayTicks.get(link) ?? 0) + 1 : 0;
    this.#oneWayTicks.set(link, ticks);
    if (ticks <= this.#limits.idlePingsMax) return;
    for (const failure of link.failures)
      this.#warn(
        `node ${id} reaches this node, but cannot be reached at ${dialFailureText(failure)}`,
      );
  }

  #warn(text: string): void {
    this.#repeated.warn(text);
  }
}

/** Its name and dates mean nothing, because the handshake compares the whole certificate. */
function ownCertificate(random: Random): { tls: TlsServer; der: Uint8Array } {
  const dates = { fromMs: 0, untilMs: Date.UTC(2049, 0, 1) };
  const tls = createCertificate({ name: "kv", hosts: [], serial: random.bytes(16), ...dates });
  return { tls: { ...tls, needsTls13: true }, der: derOf(tls) };
}
