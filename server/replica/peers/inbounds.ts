/**
 * The connections that other nodes have opened to this node, one for each peer. Until its handshake is done, a
 * connection belongs to a *stranger*; the number of strangers is limited.
 *
 * If a peer opens a second connection, there are two possible reasons. The first connection may have died silently,
 * for example because the machine lost power. Or a copy of the peer's data directory runs in another process, which
 * must not happen. To find out, this node waits for the next ping on the first connection:
 *
 *   1. The second connection is paused, and nothing is read from it.
 *   2. If the first connection closes or stays silent, the second takes its place.
 *   3. If something comes over the first connection, the second is closed. Further attempts are rejected, and the
 *      reason names the copy.
 */

import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import type { PeerRejection } from "../members/rejection-reasons.ts";
import type { Inbound } from "./inbound.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { TransportLimits } from "./transport-limits.ts";

export interface InboundsOptions {
  readonly limits: TransportLimits;
  /** The peer's messages come over a new connection from now on. `hadDied`: the old one had died silently. */
  readonly joined: (peer: PeerIdentity, hadDied: boolean) => void;
}

interface SecondConnection {
  readonly inbound: Inbound;
  readonly peer: PeerIdentity;
  /** Chunks that had come over the first connection when the second one was opened. */
  readonly chunks: number;
}

export class Inbounds {
  readonly #options: InboundsOptions;
  /** Connections whose handshake is not done, oldest first. */
  readonly #strangers = new Set<Inbound>();
  readonly #peers = new Map<NodeId, Inbound>();
  readonly #secondConnections = new Map<NodeId, SecondConnection>();
  /** Peers whose data directory was copied: two processes use it at the same time. */
  readonly #copied = new Set<NodeId>();

  constructor(options: InboundsOptions) {
    this.#options = options;
  }

  has(id: NodeId): boolean {
    return this.#peers.has(id);
  }

  /** Another node has opened a connection. */
  accept(stranger: Inbound): void {
    this.#strangers.add(stranger);
    if (this.#strangers.size > this.#options.limits.strangersMax) this.#leastWanted?.close();
  }

  /**
   * The oldest connection of the machine that has opened most of them. So a flood of idle connections closes its own, and
   * not those of members.
   */
  get #leastWanted(): Inbound | undefined {
    const byHost = new Map<string, Inbound[]>();
    for (const stranger of this.#strangers) {
      const others = byHost.get(stranger.host);
      if (others === undefined) byHost.set(stranger.host, [stranger]);
      else others.push(stranger);
    }
    let most: readonly Inbound[] = [];
    for (const found of byHost.values()) if (found.length > most.length) most = found;
    return most[0];
  }

  /** Returns why `peer` may not connect; null if it may. */
  judge({ nodeId: id, incarnation }: PeerIdentity): PeerRejection | null {
    const first = this.#peers.get(id);
    if (first === undefined) {
      if (this.#peers.size < this.#options.limits.inboundPeersMax) return null;
      const detail = `${this.#peers.size} peers are connected already, the maximum`;
      return { reason: "unknownMember", detail };
    }
    if (first.peer?.incarnation !== incarnation) return null;
    if (!this.#copied.has(id) || !this.#isAlive(first)) return null;
    const detail =
      `node ${id} is connected already, from ${first.host}, and answers. ` +
      `Another process runs with a copy of its data directory: stop one of them, and keep both directories until you know which is newer`;
    return { reason: "self", detail };
  }

  /** The handshake of `inbound` has succeeded. */
  authenticated(inbound: Inbound, peer: PeerIdentity): void {
    const { nodeId: id } = peer;
    this.#strangers.delete(inbound);
    const first = this.#peers.get(id);
    if (first === undefined) {
      this.#join(inbound, peer, false);
    } else if (first.peer?.incarnation !== peer.incarnation) {
      this.#join(inbound, peer, false);
      first.close();
    } else if (!this.#isAlive(first)) {
      this.#join(inbound, peer, true);
      first.close();
    } else {
      inbound.pause();
      const before = this.#secondConnections.get(id);
      this.#secondConnections.set(id, { inbound, peer, chunks: first.chunks });
      before?.inbound.close();
      first.probe();
    }
  }

  closed(inbound: Inbound): void {
    this.#strangers.delete(inbound);
    const id = inbound.peer?.nodeId;
    if (id === undefined) return;
    const second = this.#secondConnections.get(id);
    if (second?.inbound === inbound) this.#secondConnections.delete(id);
    if (this.#peers.get(id) !== inbound) return;
    this.#peers.delete(id);
    this.#copied.delete(id);
    if (second) this.#admit(second, false);
  }

  /** Call once every `pingMs`. A peer that is up has sent something since the last call. */
  tick(): void {
    for (const second of [...this.#secondConnections.values()]) {
      const { inbound, peer, chunks } = second;
      const first = this.#peers.get(peer.nodeId);
      if (first === undefined) continue;
      if (first.chunks > chunks) {
        this.#copied.add(peer.nodeId);
        inbound.close();
      } else if (!this.#isAlive(first)) {
        this.#admit(second, true);
        first.close();
      }
    }
    for (const inbound of this.#peers.values()) inbound.tick();
  }

  /** Disconnects the peers and strangers for which `isOver` returns true. */
  closeWhere(isOver: (inbound: Inbound) => boolean): void {
    for (const inbound of [...this.#strangers, ...this.#all]) if (isOver(inbound)) inbound.close();
  }

  close(id: NodeId): void {
    this.#secondConnections.get(id)?.inbound.close();
    this.#peers.get(id)?.close();
  }

  closeAll(): void {
    this.closeWhere(() => true);
  }

  get #all(): readonly Inbound[] {
    return [
      ...[...this.#secondConnections.values()].map(({ inbound }) => inbound),
      ...this.#peers.values(),
    ];
  }

  #isAlive({ idlePings }: Inbound): boolean {
    return idlePings < this.#options.limits.replacedPingsMin;
  }

  #admit({ inbound, peer }: SecondConnection, hadDied: boolean): void {
    this.#secondConnections.delete(peer.nodeId);
    this.#join(inbound, peer, hadDied);
    inbound.resume();
  }

  #join(inbound: Inbound, peer: PeerIdentity, hadDied: boolean): void {
    const { nodeId: id } = peer;
    const waiting = this.#secondConnections.get(id);
    this.#secondConnections.delete(id);
    this.#peers.set(id, inbound);
    this.#copied.delete(id);
    waiting?.inbound.close();
    this.#options.joined(peer, hadDied);
  }
}
