/**
 * The identity of a node, which two nodes exchange as JSON when they connect. Each known field is checked strictly.
 * Unknown fields are ignored, so that a later version can add some.
 *
 * An *incarnation* names one life of a data directory: a wiped directory gets a new one. So a member is the pair of a
 * node id and an incarnation, and a node that has lost its data is not taken for the old member.
 */

import * as v from "valibot";
import { isAddressText } from "../socket/address.ts";
import { membersMax } from "../raft/configuration.ts";
import type { NodeId } from "../raft/entry.ts";
import { isCount } from "../base/json.ts";
import { nodeIdShape, shaped } from "./peer-json.ts";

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
  /** The node's `--features-of`, for the status and for messages. `features` then has only the features of that release. */
  readonly featuresOf?: string;
  /**
   * Set if the node rejected requests without a token when it connected. A node that does not know the tokens of its cluster
   * yet does the same.
   */
  readonly asksForTokens?: true;
  /** The node's `--zone`: a group of machines that may fail together. */
  readonly zone?: string;
}

const isZoneName = (text: string): boolean => /^[a-z0-9_.-]{1,63}$/.test(text);

/** The zone that a user means, or null if the name is invalid. Capitals become lowercase. */
export function zoneNamed(text: string): string | null {
  const zone = text.toLowerCase();
  return isZoneName(zone) ? zone : null;
}

const hexId = v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/));
const address = v.pipe(v.string(), v.check(isAddressText));

const identityShape = v.object({
  nodeId: nodeIdShape,
  incarnation: hexId,
  clusterId: v.nullable(hexId),
  members: v.pipe(
    v.array(
      v.object({ id: nodeIdShape, raft: address, http: address, incarnation: v.nullable(hexId) }),
    ),
    v.maxLength(membersMax),
    v.check((members) => new Set(members.map(({ id }) => id)).size === members.length),
  ),
  revision: v.custom<number>(isCount),
  features: v.optional(v.array(v.string())),
  featuresOf: v.optional(v.string()),
  asksForTokens: v.optional(v.unknown()),
  zone: v.optional(v.pipe(v.string(), v.check(isZoneName))),
});

/** Returns null if `value` is not a valid `PeerIdentity`. */
export function readPeerIdentity(value: unknown): PeerIdentity | null {
  const found = shaped(identityShape, value);
  if (found === null) return null;
  const { features, featuresOf, asksForTokens, zone, ...identity } = found;
  const access = asksForTokens === true ? ({ asksForTokens } as const) : {};
  return {
    ...identity,
    ...access,
    ...(features && { features }),
    ...(featuresOf && { featuresOf }),
    ...(zone && { zone }),
  };
}

/** Copies exactly the fields that are sent, without other properties that the objects may have. */
export function identityFields({
  nodeId: id,
  incarnation,
  clusterId,
  members,
  revision,
  features,
  featuresOf,
  asksForTokens,
  zone,
}: PeerIdentity): PeerIdentity {
  const listed = members.map((member) => ({
    id: member.id,
    raft: member.raft,
    http: member.http,
    incarnation: member.incarnation,
  }));
  const access = asksForTokens === true ? { asksForTokens } : {};
  const identity = { nodeId: id, incarnation, clusterId, members: listed, revision, ...access };
  return {
    ...identity,
    ...(features && { features }),
    ...(featuresOf && { featuresOf }),
    ...(zone && { zone }),
  };
}
