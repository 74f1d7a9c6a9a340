/**
 * Why two nodes do not connect. When a node dials another one, both sides check the other's identity (`handshake.ts`).
 * Either side may reject the other, and says why. This file lists the reasons, and what each means for the node that
 * dialed.
 */

import { unreachable } from "../../base/assert.ts";
import type { PeerIdentity } from "../../protocol/peer-identity.ts";

/**
 * The reasons as they travel between nodes:
 *
 * - `wrongSecret`, `wrongVersion`: the shared secrets or the versions of kv do not match.
 * - `malformed`: the peer does not speak the protocol, or is still starting.
 * - `self`: both ends have the same node id.
 * - `differentMembers`: the two were started with different lists, or another node is at that address.
 * - `wrongCluster`: the two belong to different clusters.
 * - `unknownMember`: the configuration does not name the node.
 * - `wiped`: the configuration names the node with another data directory.
 * - `retired`: the data directory was removed from the cluster.
 */
export const peerRejectionReasons = [
  "wrongSecret",
  "wrongVersion",
  "wrongCluster",
  "differentMembers",
  "unknownMember",
  "wiped",
  "retired",
  "self",
  "malformed",
] as const;

export interface PeerRejection {
  readonly reason: (typeof peerRejectionReasons)[number];
  /** A sentence for the operator. */
  readonly detail: string;
}

export const notMemberText = (id: number, clusterId: string | null): string =>
  `node ${id} is not a member of cluster ${clusterId}: add it with kv member add`;

export const joinsSoonText = (id: number): string =>
  `node ${id} is new, and joins the cluster soon`;

export const wrongAddressText = (id: number, listed: string, used: string): string =>
  `node ${id} was added with the address ${listed}, but uses ${used}: ` +
  `start it with the first one, or change the list with kv member update`;

// The released reasons do not tell a node that has not joined yet from a node with a lost directory or a wrong address. So the
// next two functions are the only readers of the sentences above.

export const isWrongAddress = ({ detail }: PeerRejection): boolean =>
  /^node \d+ was added with the address /.test(detail);

/** The id of the node if a log line says that it is no member or joins soon, or null. */
export function unjoinedNodeIn(line: string): number | null {
  const found = /node (\d+) is (?:new, and joins the cluster soon|not a member of cluster)/.exec(
    line,
  );
  return found === null ? null : Number(found[1]);
}

/** A handshake that ended in a rejection, as the dialing node sees it. */
export interface RejectedHandshake {
  readonly rejection: PeerRejection;
  /** Identity of the peer; null if the peer has not proved it. */
  readonly identity: PeerIdentity | null;
  /** True if the peer has rejected this node, false if this node has rejected the peer. */
  readonly isTheirs: boolean;
}

/**
 * What this node should do:
 *
 * - `retired`: end, because its data directory was removed from the cluster.
 * - `foreign`: end if a majority of the members says this, because its data directory belongs to another cluster.
 * - `waiting`: wait. There is a cluster, which has to add this empty data directory.
 * - `differentMembers`: end unless a cluster is found soon, because this empty node was started with another list.
 * - `warnOnly`: log a warning. There is nothing else to do.
 */
export type RejectionMeaning = "retired" | "foreign" | "waiting" | "differentMembers" | "warnOnly";

/**
 * Only a rejection by the peer says something about this node. If this node has rejected the peer, the peer may be an
 * old data directory that still runs at that address, for example. Different lists are the exception: both sides are
 * wrong, and an empty node loses nothing when it ends.
 */
export function meaningOf(
  { rejection, isTheirs }: RejectedHandshake,
  isFormed: boolean,
): RejectionMeaning {
  const { reason } = rejection;
  switch (reason) {
    case "differentMembers":
      return isFormed ? "warnOnly" : "differentMembers";
    case "retired":
      return isTheirs ? "retired" : "warnOnly";
    case "wrongCluster":
      return isTheirs && isFormed ? "foreign" : "warnOnly";
    case "wiped":
    case "unknownMember":
    case "wrongVersion":
      return isTheirs && !isFormed ? "waiting" : "warnOnly";
    case "wrongSecret":
    case "self":
    case "malformed":
      return "warnOnly";
    default:
      return unreachable(reason);
  }
}
