/**
 * The first start: when may nodes with empty data directories form a cluster?
 *
 * An empty node cannot know whether it is new or has lost its data. If two empty nodes formed a cluster while the third
 * is down, and the third had acknowledged writes, those writes would be lost. So these rules apply:
 *
 *   1. The nodes of the start list (`--cluster`) form a cluster when all of them are connected and empty at the same
 *      time. They derive the same cluster id from their incarnations.
 *   2. Each node first listens for `formationListenMs`. The list may be outdated: its nodes may have lost their data,
 *      while members that were added later still have it. Such members keep dialing, and connect in this time.
 *   3. A node that has met a member of a cluster does not form another one. It waits until that cluster adds it, or until
 *      every member of that cluster has connected empty (`data-holders.ts`). Then rule 1 applies again, but not rule 4.
 *   4. An operator who knows that the missing nodes hold no data can start one node with `--bootstrap`. Then a majority
 *      is enough, and the other nodes join. If two nodes are started so, there may be two clusters, but at most one has
 *      a majority, because a data directory joins only one cluster.
 */

import { createHash } from "node:crypto";
import type { PeerIdentity, PeerMember } from "../../protocol/peer-identity.ts";
import {
  isWrongAddress,
  joinsSoonText,
  notMemberText,
  wrongAddressText,
  type PeerRejection,
} from "./rejection-reasons.ts";
import { DataHolders } from "./data-holders.ts";
import { must } from "../../base/assert.ts";
import { configuration, type Configuration, type Member } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { majority } from "../../raft/quorum.ts";
import { featuresForMembers } from "../../state/features/known-features.ts";

/** A member as `--cluster` names it. */
export type PlannedMember = Pick<Member, "id" | "raft" | "http">;

/** The cluster that was formed. Every member stores it before anything else. */
export interface Formed {
  /** 32 hex digits. */
  readonly clusterId: string;
  readonly members: readonly Member[];
}

/** The first configuration. A member that is missing at the formation gets its vote when it has caught up. */
export const formedConfiguration = ({ members }: Pick<Formed, "members">): Configuration =>
  configuration(members, {
    successors: members
      .filter(({ incarnation }) => incarnation === "")
      .map((member) => ({ ...member, role: "voter" })),
    features: featuresForMembers(members.length),
  });

/**
 * All nodes derive the id from the incarnations of the members, so none has to assign it. Incarnations are random, and
 * a wiped data directory gets a new one, so no two clusters have the same id.
 */
export function clusterIdOf(members: readonly Pick<Member, "id" | "incarnation">[]): string {
  const sorted = [...members].sort((a, b) => a.id - b.id);
  const text = sorted.map(({ id, incarnation }) => `${id}=${incarnation}\n`).join("");
  return createHash("sha256").update(`kv cluster\n${text}`).digest("hex").slice(0, 32);
}

/** The node that judges a peer: its own identity, and the data directories that it never accepts again. */
export interface Judge extends PeerIdentity {
  readonly retired?: readonly string[];
}

/** Returns why the node `own` rejects `peer`; null if it accepts it. */
export function judgePeer(own: Judge, peer: PeerIdentity): PeerRejection | null {
  if (peer.nodeId === own.nodeId) {
    return { reason: "self", detail: `both nodes have the id ${own.nodeId}` };
  }
  if (own.clusterId !== null) return judgeByCluster(own, peer);
  // The cluster of the peer decides whether to add this node. An empty node loses nothing by listening.
  if (peer.clusterId !== null) return null;
  return judgeFellowNewcomer(own, peer);
}

/** For a node with a cluster: accepts a peer if the configuration of either side names its data directory. */
function judgeByCluster(own: Judge, peer: PeerIdentity): PeerRejection | null {
  const { nodeId: id, incarnation } = peer;
  if (peer.clusterId !== null && own.clusterId !== peer.clusterId) {
    const detail = `node ${id} belongs to cluster ${peer.clusterId}, and node ${own.nodeId} to cluster ${own.clusterId}`;
    return { reason: "wrongCluster", detail };
  }
  if (own.retired?.includes(incarnation)) {
    // Only the removed node knows whether the directory has replicas, so it adds the advice.
    const detail = `the data directory of node ${id} was removed from cluster ${own.clusterId} and cannot join again (seen on node ${own.nodeId})`;
    return { reason: "retired", detail };
  }
  if (own.members.some((member) => member.id === id && member.incarnation === incarnation)) {
    return null;
  }
  if (knowsBetter(own, peer)) return null;
  if (!own.members.some((member) => member.id === id)) {
    const detail = notMemberText(id, own.clusterId);
    return { reason: "unknownMember", detail };
  }
  const expected = own.members.find((member) => member.id === id);
  if (expected?.incarnation === null) return { reason: "wiped", detail: awaited(expected, peer) };
  const detail =
    `node ${id} has an empty or different data directory. Cluster ${own.clusterId} knows it with another one ` +
    `(seen on node ${own.nodeId}), and replaces that one if most members are up`;
  return { reason: "wiped", detail };
}

/** Returns why a member that was added before its machine started is not accepted yet. */
function awaited({ id, raft }: PeerMember, { members }: PeerIdentity): string {
  const said = members.find((member) => member.id === id)?.raft;
  return said === undefined || said === raft ? joinsSoonText(id) : wrongAddressText(id, raft, said);
}

/** Whether the peer has a newer configuration that names both nodes. */
function knowsBetter(own: Judge, peer: PeerIdentity): boolean {
  if (peer.clusterId === null || peer.revision <= own.revision) return false;
  const has = ({ nodeId: id, incarnation }: PeerIdentity): boolean =>
    peer.members.some((member) => member.id === id && member.incarnation === incarnation);
  return has(own) && has(peer);
}

function judgeFellowNewcomer(own: PeerIdentity, peer: PeerIdentity): PeerRejection | null {
  const text = ({ members }: PeerIdentity): string =>
    members
      .map(({ id, raft, http }) => `${id}=${raft}/${http}`)
      .sort()
      .join(",");
  if (text(own) === text(peer)) return null;
  const detail =
    `the two nodes were started with different member lists: ` +
    `node ${own.nodeId} with ${text(own)}, node ${peer.nodeId} with ${text(peer)}`;
  return { reason: "differentMembers", detail };
}

/** Nodes with different lists wait this long before they end. They may still hear of a cluster that they should join. */
const disagreementMs = 2_000;

/** This order always works. If nodes are wiped one after the other, the cluster gives each of them its data back. */
export const startOverAdvice =
  "to start over without the data, stop all nodes, delete their data directories, and then start them";

/** Returns a text such as `nodes 1 and 3`. */
export function namesOfNodes(ids: readonly NodeId[]): string {
  const sorted = ids.toSorted((a, b) => a - b);
  const last = sorted.pop();
  return sorted.length === 0 ? `node ${last}` : `nodes ${sorted.join(", ")} and ${last}`;
}

/** A peer that rejects this node sends no members. */
type MetPeer = Pick<PeerIdentity, "nodeId" | "members">;

/** Keeps track of the connected nodes, and forms the cluster when the rules allow it. */
export class Formation {
  readonly #self: NodeId;
  readonly #incarnation: string;
  readonly #plan: readonly PlannedMember[];
  /** Incarnations of the connected empty nodes with the same list. */
  readonly #present = new Map<NodeId, string>();
  readonly #holders: DataHolders;
  /** Empty nodes that have met a member of a cluster. */
  readonly #waiting = new Set<NodeId>();
  /** Empty nodes that were started with another list, and when this node learned it. */
  readonly #disagreeing = new Map<NodeId, number>();
  #hasListened = false;
  /** Set by `--bootstrap`. */
  #isMajorityEnough = false;
  /** Stays set, because that cluster may have members that this node does not know. */
  #hasMetCluster = false;
  /** Set while the last rejection by that cluster says that it expects this node at another address. */
  #wrongAddress: string | null = null;

  constructor(options: { self: NodeId; incarnation: string; plan: readonly PlannedMember[] }) {
    this.#self = options.self;
    this.#incarnation = options.incarnation;
    this.#plan = options.plan;
    const own = this.#plan.find(({ id }) => id === this.#self);
    this.#holders = new DataHolders(must(own, "a node is in its own plan"));
  }

  /** An accepted peer is connected. Returns the cluster if it is known now. */
  connected(peer: PeerIdentity): Formed | null {
    const adopted = this.adopt(peer);
    if (peer.clusterId !== null) this.metCluster(peer);
    if (adopted || peer.clusterId !== null) return adopted;
    this.#disagreeing.delete(peer.nodeId);
    this.#waiting.delete(peer.nodeId);
    this.#present.set(peer.nodeId, peer.incarnation);
    return this.form();
  }

  /**
   * Returns why this node rejects `peer` while it has no cluster; null if it accepts it. While this node knows a
   * holder of data, it rejects empty nodes. So they learn of that cluster as well, and do not form another one.
   */
  judge(own: PeerIdentity, peer: PeerIdentity, nowMs: number): PeerRejection | null {
    if (peer.clusterId !== null) return judgePeer(own, peer);
    this.#holders.foundEmpty(this.#machineOf(peer), peer.incarnation, nowMs);
    if (this.#holders.isEmpty) return judgePeer(own, peer);
    const detail =
      `node ${own.nodeId} knows that ${namesOfNodes(this.#holders.named)} may have the data of a cluster: ` +
      `empty nodes wait until that cluster adds them, and do not form another one`;
    return { reason: "unknownMember", detail };
  }

  /** Call after `formationListenMs`: the members of an existing cluster would have connected. Returns what `form` does. */
  listened(): Formed | null {
    this.#hasListened = true;
    return this.form();
  }

  /**
   * `peer` belongs to a cluster, whether or not it accepts this node. Returns true if this node has accepted empty nodes
   * until now. The caller must then disconnect them.
   */
  metCluster(peer: MetPeer, rejection?: PeerRejection): boolean {
    this.#wrongAddress = rejection && isWrongAddress(rejection) ? rejection.detail : null;
    const wasAccepting = this.#holders.isEmpty;
    this.#hasMetCluster = true;
    this.#holders.met(this.#machineOf(peer), peer.members);
    return wasAccepting;
  }

  /** If the peer names no address of its own, this node has dialed it at the address of the plan. */
  #machineOf({ nodeId: id, members }: MetPeer): Pick<PeerMember, "id" | "raft"> {
    return [...members, ...this.#plan].find((member) => member.id === id) ?? { id, raft: "" };
  }

  get #knowsOfCluster(): boolean {
    return !this.#holders.isEmpty || this.#waiting.size > 0;
  }

  /** Says which nodes keep this node from forming a cluster, and what to do. Null if it knows of no existing cluster. */
  get obstacle(): string | null {
    if (!this.#knowsOfCluster) return null;
    if (this.#wrongAddress !== null) return this.#wrongAddress;
    const cause = this.#holders.isEmpty
      ? `${namesOfNodes([...this.#waiting])} reported an existing cluster`
      : `${namesOfNodes(this.#holders.named)} may have the data of an existing cluster`;
    return (
      `this node is empty, and ${cause}; to join that cluster, most of its nodes must be up with their data ` +
      `(if they are lost, see kv recover), and a new machine needs kv member add; ${startOverAdvice}`
    );
  }

  /**
   * An empty node was started with another list. Call with every attempt to connect. Returns whether this node should
   * end: after `disagreementMs`, unless one of the two has heard of a cluster that it may join.
   */
  disagrees(peer: NodeId, nowMs: number): boolean {
    const sinceMs = this.#disagreeing.get(peer) ?? nowMs;
    this.#disagreeing.set(peer, sinceMs);
    return nowMs - sinceMs >= disagreementMs && !this.#knowsOfCluster;
  }

  /** An empty peer has rejected this node, because that peer has met a member of a cluster. */
  rejectedBy(peer: NodeId): void {
    this.#waiting.add(peer);
  }

  disconnected(peer: NodeId): void {
    this.#present.delete(peer);
  }

  /**
   * Returns the cluster of `peer` if its configuration names this data directory; otherwise null. This node starts with
   * a vote only if it is a founder, which the cluster id proves. Any other member starts as a learner, and learns its
   * role from the log. The peer may be new itself and know little of the log, and two such nodes must not elect a leader.
   */
  adopt(peer: PeerIdentity): Formed | null {
    if (peer.clusterId === null) return null;
    const own = peer.members.find(({ id }) => id === this.#self);
    if (own?.incarnation !== this.#incarnation) return null;
    const listed = peer.members.map((member) => {
      return { ...member, incarnation: member.incarnation ?? "" };
    });
    const isFounder = clusterIdOf(listed) === peer.clusterId;
    const members = listed.map((member): Member => {
      const isLate = member.incarnation === "" || (member.id === this.#self && !isFounder);
      return { ...member, role: isLate ? "learner" : "voter" };
    });
    return { clusterId: peer.clusterId, members };
  }

  /**
   * The operator says that the missing nodes hold no data (`--bootstrap`). From now on a connected and empty majority is
   * enough, unless a member of a cluster was met. Returns what `form` does.
   */
  bootstrap(): Formed | null {
    this.#isMajorityEnough = true;
    return this.form();
  }

  /**
   * Returns the new cluster if the rules at the top allow it; otherwise null. After `bootstrap`, each missing node is a
   * learner without a data directory.
   */
  form(): Formed | null {
    if (!this.#hasListened || this.#knowsOfCluster) return null;
    const isEnough =
      this.#isMajorityEnough && !this.#hasMetCluster
        ? this.#present.size + 1 >= majority(this.#plan.length)
        : this.missing.length === 0;
    if (!isEnough) return null;
    const members = this.#plan.map(({ id, raft, http }): Member => {
      const incarnation = id === this.#self ? this.#incarnation : this.#present.get(id);
      if (incarnation === undefined) return { id, role: "learner", raft, http, incarnation: "" };
      return { id, role: "voter", raft, http, incarnation };
    });
    return { clusterId: clusterIdOf(members), members };
  }

  /** The nodes of the list that are not connected. */
  get missing(): NodeId[] {
    return this.#plan
      .map(({ id }) => id)
      .filter((id) => id !== this.#self && !this.#present.has(id));
  }
}
