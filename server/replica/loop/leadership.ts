/** The role of this node and the leader, as the status shows them; and the choice of a leader's successor. */

import type { Network } from "../../ports.ts";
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

export interface Candidates {
  readonly network: Pick<Network, "isConnected">;
  /** Monotonic time of the last answer of a member to this leader. Null if there was none. */
  readonly answeredMs: (id: NodeId) => number | null;
  /** A voter that has answered since then is preferred. A voter that has not may hang. */
  readonly freshMs: number;
}

/** On the leader: the connected voter whose log is the most complete. Null if there is none. */
export function bestSuccessor(
  { role, self, voters }: Raft,
  { network, answeredMs, freshMs }: Candidates,
): NodeId | null {
  if (role.kind !== "leader") return null;
  const match = (id: NodeId): number => role.progress.get(id)?.match ?? 0;
  const isFresh = (id: NodeId): number => ((answeredMs(id) ?? 0) >= freshMs ? 1 : 0);
  const found = voters
    .filter((id) => id !== self && network.isConnected(id))
    .sort((a, b) => isFresh(b) - isFresh(a) || match(b) - match(a));
  return found[0] ?? null;
}

/** For the log, such as `follower, term 3, leader 2`. */
export const leadershipText = ({ role, term, leaderId }: RoleStatus): string =>
  `${role}, term ${term}, ${leaderId === null ? "no leader" : `leader ${leaderId}`}`;
