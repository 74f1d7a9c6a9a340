/**
 * Decides which nodes may connect to this one once a cluster has formed, and where to dial them. The configuration in the
 * log names the members.
 *
 * A node that was down may have an old configuration. So it also accepts a *guest*: a node that this configuration does
 * not name, but that has a newer configuration with both of them. The guest brings this node up to date. Until then its
 * votes and acknowledgements do not count (`Raft.isMember`).
 */

import { membersMaxOf, missingFeatures } from "./features.ts";
import { knownFeatures } from "../../state/features/known-features.ts";
import { judgePeer, type PlannedMember } from "./formation.ts";
import type { PeerIdentity, PeerMember } from "../../protocol/peer-identity.ts";
import { joinsSoonText, type PeerRejection } from "./rejection-reasons.ts";
import { Moves, type AddressPair } from "./moves.ts";
import {
  memberOf,
  membersMax,
  type Configurations,
  type Member,
} from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { setNewest } from "../../base/newest-entries.ts";
import { versionAdvice } from "./version-advice.ts";

/** Guests that are remembered. If there are more, the oldest is forgotten. */
const guestsMax = membersMax;

export interface RosterOptions {
  readonly self: NodeId;
  readonly incarnation: string;
  readonly clusterId: string;
  readonly configurations: Configurations;
  /** The addresses with which this node was started. */
  readonly address: AddressPair;
  /** The members in `--cluster`, with this node; empty if the flag was not given. */
  readonly given?: readonly PlannedMember[];
  /** Features that this version knows. Default: `knownFeatures`. */
  readonly features?: readonly string[];
}

export class Roster {
  readonly #options: RosterOptions;
  #configurations: Configurations;
  readonly #guests = new Map<NodeId, PeerMember>();
  readonly #given: readonly PlannedMember[];
  readonly moves: Moves;

  constructor(options: RosterOptions) {
    const { self, given = [] } = options;
    this.#options = options;
    this.#given = given;
    this.moves = new Moves({
      self,
      list: options.configurations.current,
      given: given.find(({ id }) => id === self) ?? null,
    });
    this.#configurations = options.configurations;
  }

  update(configurations: Configurations): void {
    this.#configurations = configurations;
    this.moves.update(configurations.current);
    for (const [id, { incarnation }] of this.#guests) {
      if (this.#member(id)?.incarnation === incarnation) this.#guests.delete(id);
    }
  }

  /**
   * The identity that this node sends to others. An address from `--cluster` wins over the one in the log. If the log
   * does not name this node, its addresses are added without an incarnation, so that the leader can add it. Only a
   * configuration can say which data directory belongs to the id.
   */
  get identity(): PeerIdentity {
    const { self, incarnation, clusterId, address, features = knownFeatures } = this.#options;
    const { current } = this.#configurations;
    const { members: found, revision } = current;
    const own = this.#given.find(({ id }) => id === self);
    const members = found.map((member) =>
      own && member.id === self
        ? peerMember({ ...member, raft: own.raft, http: own.http })
        : peerMember(member),
    );
    if (memberOf(current, self) === undefined && members.length < membersMaxOf(current)) {
      members.push({ id: self, raft: address.raft, http: address.http, incarnation: null });
    }
    return { nodeId: self, incarnation, clusterId, members, revision, features };
  }

  get configurations(): Configurations {
    return this.#configurations;
  }

  /** Returns why this node rejects `peer`; null if it accepts it. */
  judge(peer: PeerIdentity): PeerRejection | null {
    const { current, committed } = this.#configurations;
    // A removal that is not committed may be undone, so the member still counts.
    const leaving = committed.members.filter(({ id }) => memberOf(current, id) === undefined);
    const members = [...this.identity.members, ...leaving.map(peerMember)];
    const rejection = judgePeer({ ...this.identity, members, retired: committed.retired }, peer);
    const mayJoin =
      rejection === null || rejection.reason === "wiped" || rejection.reason === "unknownMember";
    const ofVersion = mayJoin ? this.#judgeVersion(peer) : null;
    if (ofVersion !== null) return ofVersion;
    // A replacement first removes the member. The leader then adds the successor, so the operator has nothing to do.
    const isSuccessor = current.successors.some(({ id }) => id === peer.nodeId);
    if (rejection?.reason !== "unknownMember" || !isSuccessor) return rejection;
    return { ...rejection, detail: joinsSoonText(peer.nodeId) };
  }

  /** A peer that does not know a feature in force would apply entries in another way than this node. */
  #judgeVersion({ nodeId: id, features = [], featuresOf }: PeerIdentity): PeerRejection | null {
    const missing = missingFeatures(this.#configurations.current, features);
    if (missing.length === 0) return null;
    const { self, clusterId } = this.#options;
    const advice = versionAdvice({ isHeld: Boolean(featuresOf), self, isClusterAhead: true });
    const detail = featuresOf
      ? `node ${id} runs with --features-of ${featuresOf}, but cluster ${clusterId} already uses ` +
        `${missing.join(", ")}: ${advice}`
      : `node ${id} runs a version of kv that does not know ${missing.join(", ")}, which cluster ` +
        `${clusterId} uses: ${advice}`;
    return { reason: "wrongVersion", detail };
  }

  /** An accepted peer is connected. Returns whether it has an address that this node did not know. */
  welcome(peer: PeerIdentity): boolean {
    const { nodeId: id } = peer;
    const own = peer.members.find((member) => member.id === id);
    if (own === undefined) return false;
    const member = this.#member(id);
    if (member?.incarnation === peer.incarnation) return this.moves.heard(id, own, peer.revision);
    if (this.#guests.get(id)?.raft === own.raft) return false;
    setNewest(this.#guests, [id, own], guestsMax);
    return true;
  }

  /** The peer address of each member and guest except this node, as in the log. */
  get addresses(): ReadonlyMap<NodeId, string> {
    const { current, committed } = this.#configurations;
    const found = new Map<NodeId, string>();
    const all = [...committed.members, ...current.members, ...this.#guests.values()];
    for (const { id, raft } of all) if (id !== this.#options.self) found.set(id, raft);
    return found;
  }

  /** All addresses where each peer may be: as in the log, as the peer says itself, as `--cluster` says. */
  get places(): ReadonlyMap<NodeId, readonly string[]> {
    const found = new Map<NodeId, readonly string[]>();
    for (const [id, raft] of this.addresses) {
      const said = this.moves.addressesOf(id)?.raft;
      const given = this.#given.find((member) => member.id === id)?.raft;
      found.set(id, [...new Set([raft, said ?? raft, given ?? raft])]);
    }
    return found;
  }

  #member(id: NodeId): Member | undefined {
    const { current, committed } = this.#configurations;
    return memberOf(current, id) ?? memberOf(committed, id);
  }
}

const peerMember = ({ id, raft, http, incarnation }: Member): PeerMember => ({
  id,
  raft,
  http,
  incarnation: incarnation === "" ? null : incarnation,
});
