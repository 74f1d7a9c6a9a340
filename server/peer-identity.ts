/**
 * The identity of a node, which two nodes exchange as JSON when they connect. Each known field is checked strictly.
 * Unknown fields are ignored, so that a later version can add some.
 *
 * An *incarnation* names one life of a data directory: a wiped directory gets a new one. So a member is the pair of a
 * node id and an incarnation, and a node that has lost its data is not taken for the old member.
 */

import { isAddressText } from "./socket/address.ts";
import { membersMax } from "./raft/configuration.ts";
import { nodeId, type NodeId, isNodeId } from "./raft/entry.ts";
import { isCount, objectOf } from "./peer-json.ts";

export interface PeerMember {
  readonly id: NodeId;
  /** `host:port` of the peer port. */
  readonly raft: string;
  /** `host:port` of the HTTP port. */
  readonly http: string;
  /** 32 hex digits; null if the member was added and its machine has not started yet. */
  readonly incarnation: string | null;
}

export interface PeerIdentity {
  readonly nodeId: NodeId;
  /** 32 hex digits that name one life of one data directory. */
  readonly incarnation: string;
  /** 32 hex digits; null until the cluster has formed. */
  readonly clusterId: string | null;
  readonly members: readonly PeerMember[];
  /** Revision of the configuration that has these members. 0 before and right after the formation. */
  readonly revision: number;
  /**
   * Features that the node's version knows (`members/features.ts`), whether or not they are in force. Versions without features
   * leave it out.
   */
  readonly features?: readonly string[];
  /**
   * Set if the node rejected requests without a token when it connected. A node that does not know the tokens of its cluster
   * yet does the same.
   */
  readonly asksForTokens?: true;
}

/** Returns null if `value` is not a valid `PeerIdentity`. */
export function readPeerIdentity(value: unknown): PeerIdentity | null {
  const fields = objectOf(value);
  if (fields === null) return null;
  const { nodeId: id, incarnation, clusterId, members, revision, features } = fields;
  if (!isNodeId(id) || !isHexId(incarnation)) return null;
  if (clusterId !== null && !isHexId(clusterId)) return null;
  if (!isCount(revision)) return null;
  if (!Array.isArray(members) || members.length > membersMax) return null;
  const read: PeerMember[] = [];
  for (const item of members) {
    const member = readMember(item);
    if (member === null || read.some((other) => other.id === member.id)) return null;
    read.push(member);
  }
  const access = fields["asksForTokens"] === true ? ({ asksForTokens: true } as const) : {};
  const identity = {
    nodeId: nodeId(id),
    incarnation,
    clusterId,
    members: read,
    revision,
    ...access,
  };
  if (features === undefined) return identity;
  return isNames(features) ? { ...identity, features } : null;
}

function readMember(value: unknown): PeerMember | null {
  const fields = objectOf(value);
  if (fields === null) return null;
  const { id, raft, http, incarnation } = fields;
  if (!isNodeId(id) || !isAddress(raft) || !isAddress(http)) return null;
  if (incarnation !== null && !isHexId(incarnation)) return null;
  return { id: nodeId(id), raft, http, incarnation };
}

/** Copies exactly the fields that are sent, without other properties that the objects may have. */
export function identityFields({
  nodeId: id,
  incarnation,
  clusterId,
  members,
  revision,
  features,
  asksForTokens,
}: PeerIdentity): PeerIdentity {
  const listed = members.map((member) => ({
    id: member.id,
    raft: member.raft,
    http: member.http,
    incarnation: member.incarnation,
  }));
  const access = asksForTokens === true ? { asksForTokens } : {};
  const identity = { nodeId: id, incarnation, clusterId, members: listed, revision, ...access };
  return features === undefined ? identity : { ...identity, features };
}

const isNames = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((name) => typeof name === "string");

const isHexId = (value: unknown): value is string =>
  typeof value === "string" && /^[0-9a-f]{32}$/.test(value);

const isAddress = (value: unknown): value is string =>
  typeof value === "string" && isAddressText(value);
