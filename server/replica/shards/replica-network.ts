/**
 * The network of one replica, on the connections that all groups of the node share. Each message names the incarnation of
 * its receiver. So a node that has a new directory of the shard never gets a message for the old one.
 */

import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { Network, SharedNetwork } from "../../ports.ts";
import { memberOf } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Replica } from "../loop/replica.ts";

export interface ReplicaNetworkOptions {
  readonly shared: SharedNetwork;
  readonly group: number;
  readonly incarnation: string;
  /** Null while the replica starts. */
  readonly replica: () => Pick<Replica, "configuration"> | null;
}

/**
 * Messages of a leader or a candidate are for the directory that its configuration lists. All others answer a node that may
 * be newer than the configuration of the sender.
 */
const forMembers: ReadonlySet<PeerMessage["type"]> = new Set([
  ...(["preVote", "vote", "append", "heartbeat", "timeoutNow"] as const),
  ...(["snapshotOffer", "snapshotChunk", "leaseRequest"] as const),
]);

export class ReplicaNetwork implements Network {
  readonly #options: ReplicaNetworkOptions;
  /** The incarnation in the last message of each node. */
  readonly #senders = new Map<NodeId, string>();

  constructor(options: ReplicaNetworkOptions) {
    this.#options = options;
  }

  heard(from: NodeId, incarnation: string): void {
    this.#senders.set(from, incarnation);
  }

  send(to: NodeId, message: PeerMessage): boolean {
    const { shared, group, incarnation: from } = this.#options;
    const receiver = forMembers.has(message.type)
      ? this.#listed(to)
      : (this.#senders.get(to) ?? this.#listed(to));
    if (receiver === undefined) return false;
    return shared.sendToReplica(to, { group, from, to: receiver }, message);
  }

  flush(): void {
    this.#options.shared.flush();
  }

  isConnected(peer: NodeId): boolean {
    return this.#options.shared.isConnected(peer);
  }

  identityOf(peer: NodeId): PeerIdentity | null {
    const identity = this.#options.shared.identityOf(peer);
    return identity && { ...identity, incarnation: this.#listed(peer) ?? identity.incarnation };
  }

  #listed(id: NodeId): string | undefined {
    const replica = this.#options.replica();
    return replica === null ? undefined : memberOf(replica.configuration, id)?.incarnation;
  }
}
