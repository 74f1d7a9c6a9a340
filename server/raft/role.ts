/**
 * The four roles of a node. A change of role replaces the whole object, so no state of the old role is
 * left.
 */

import type { CatchUp } from "./catch-up.ts";
import type { Index, NodeId } from "./entry.ts";
import type { Progress } from "./progress.ts";
import type { ReadRounds, WaitingRead } from "./read-rounds.ts";

export interface FollowerRole {
  readonly kind: "follower";
  /** The leader of this term. Null until this node has received a message from it. */
  leaderId: NodeId | null;
  /** The log equals the leader's up to here, but the acknowledgement waits for a sync. 0 if none waits. */
  unacknowledgedIndex: number;
  /** A candidate lacked entries of this node, so this node may be the only one that can win. */
  hasRejectedCandidate: boolean;
  /** This node has resigned as the leader, and has yet to ask these voters to campaign. */
  readonly successors: NodeId[];
  /** Ticks since the last message from the leader. */
  electionElapsed: number;
  /** Random, and new with each role, so that two nodes rarely campaign at the same time (Raft §5.2). */
  readonly electionTimeout: number;
}

/** Asks the voters whether it would win an election. No term changes (thesis §9.6). */
export interface PreCandidateRole {
  readonly kind: "preCandidate";
  /** The votes of the current term, if this node has timed out as its candidate. Late votes can still elect it. */
  readonly realVotes: Map<NodeId, boolean> | null;
  readonly votes: Map<NodeId, boolean>;
  electionElapsed: number;
  readonly electionTimeout: number;
}

/** Asks the voters for their votes, in a new term. */
export interface CandidateRole {
  readonly kind: "candidate";
  readonly votes: Map<NodeId, boolean>;
  electionElapsed: number;
  readonly electionTimeout: number;
}

/** A transfer of leadership that was requested and is not complete. */
export interface Transfer {
  readonly to: NodeId;
  /** Ticks since the request. */
  elapsed: number;
  /** The target was told to start an election. */
  asked: boolean;
}

/**
 * A member that was removed. The leader still sends it the log up to the removal, because clients of that
 * node may wait for the results of entries before it.
 */
export interface RemovedMember {
  readonly progress: Progress;
  /** Index of the entry that removes the member. */
  readonly through: Index;
}

export interface LeaderRole {
  readonly kind: "leader";
  /** Progress of every member of the current configuration, including the leader. */
  readonly progress: Map<NodeId, Progress>;
  readonly removed: Map<NodeId, RemovedMember>;
  readonly catchUp: CatchUp;
  readonly reads: ReadRounds;
  /** Reads that arrived before an entry of this term was committed (etcd issue 7331). */
  readonly earlyReads: WaitingRead[];
  heartbeatElapsed: number;
  quorumCheckElapsed: number;
  /** Ticks since the last response of any member. It stays 0 while this node is the only voter. */
  silenceElapsed: number;
  transfer: Transfer | null;
  /** A voter was told to start an election in this term. Unlike `transfer`, it stays set if the transfer is aborted. */
  hasSentTimeoutNow: boolean;
  /** Proposals of this term that are not committed yet, oldest first. */
  readonly uncommitted: { last: Index; bytes: number }[];
  /** Sum of the bytes in `uncommitted`. */
  uncommittedBytes: number;
  /** Log time of the newest entry. The next entry must not have an earlier time. */
  logTimeMs: number;
}

export type Role = FollowerRole | PreCandidateRole | CandidateRole | LeaderRole;
