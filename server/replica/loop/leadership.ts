/** The role of this node and the leader, as the status shows them. */

import { nodeId, type NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";

/** On a standby, the source has this id as its leader. A standby must not have the id itself. */
export const sourceId: NodeId = nodeId(2 ** 32 - 1);

export type NodeRole = "leader" | "follower" | "candidate" | "learner";

export interface RoleStatus {
  readonly role: NodeRole;
  readonly term: number;
  readonly leaderId: NodeId | null;
}

export function leadershipOf(raft: Raft): RoleStatus {
  const { role, term, leaderId } = raft;
  return { role: shownRole(role.kind, raft.isLearner), term, leaderId };
}

export const isSameLeadership = (a: RoleStatus, b: RoleStatus): boolean =>
  a.role === b.role && a.term === b.term && a.leaderId === b.leaderId;

function shownRole(kind: Raft["role"]["kind"], isLearner: boolean): NodeRole {
  if (kind === "leader") return "leader";
  if (kind === "candidate" || kind === "preCandidate") return "candidate";
  return isLearner ? "learner" : "follower";
}

/** For the log, such as `follower, term 3, leader 2`. */
export const leadershipText = ({ role, term, leaderId }: RoleStatus): string =>
  `${role}, term ${term}, ${leaderId === null ? "no leader" : `leader ${leaderId}`}`;
