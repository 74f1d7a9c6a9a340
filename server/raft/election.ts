/** Elections: campaigning, and voting for candidates (Raft §5.2, §5.4.1; thesis §4.2.3, §9.6). */

import { unreachable } from "../base/assert.ts";
import { term, type NodeId } from "./entry.ts";
import { becomeLeader } from "./leader.ts";
import type { PreVote, PreVoteResponse, Vote, VoteResponse } from "./message.ts";
import { tally } from "./quorum.ts";
import type { Raft } from "./raft.ts";

/**
 * - `pre`: ask the voters whether this node would win. The term does not change.
 * - `real`: begin a new term and ask for votes.
 * - `transfer`: like `real`, but the old leader has asked for the election, so voters ignore its lease.
 */
export type Campaign = "pre" | "real" | "transfer";

/** Whether this node has heard from a leader within an election timeout. Then it ignores candidates. */
export function isInLease(raft: Raft): boolean {
  const role = raft.role;
  if (role.kind === "leader") return true;
  return (
    role.kind === "follower" &&
    role.leaderId !== null &&
    role.electionElapsed < raft.options.electionTicks
  );
}

/** Whether a follower whose election timeout has passed still waits: for its leader, or for another voter to campaign. */
export function keepsWaiting({ options, role }: Raft): boolean {
  if (role.kind !== "follower" || role.hasRejectedCandidate) return false;
  const graceTicks = role.leaderId === null ? 0 : (options.graceTicks?.() ?? 0);
  const overdueTicks = role.electionElapsed - role.electionTimeout - graceTicks;
  if (overdueTicks < 0) return true;
  if (overdueTicks >= Math.min(role.electionTimeout, options.electionTicks)) return false;
  return options.yieldsCampaign?.() ?? false;
}

export function campaign(raft: Raft, kind: Campaign): void {
  const votes = new Map<NodeId, boolean>([[raft.self, true]]);
  const electionTimeout = raft.drawElectionTimeout();
  if (kind === "pre") {
    raft.role = { kind: "preCandidate", votes, electionElapsed: 0, electionTimeout };
  } else {
    raft.raiseTerm();
    raft.voteFor(raft.self);
    raft.role = { kind: "candidate", votes, electionElapsed: 0, electionTimeout };
  }
  if (concludeElection(raft)) return;
  const lastLogIndex = raft.log.lastIndex;
  const lastLogTerm = raft.log.lastTerm;
  for (const id of raft.voters) {
    if (id === raft.self) continue;
    if (kind === "pre") {
      const asked = term(raft.term + 1);
      raft.send(id, { type: "preVote", term: asked, lastLogIndex, lastLogTerm });
    } else {
      const transfer = kind === "transfer";
      raft.send(id, { type: "vote", term: raft.term, lastLogIndex, lastLogTerm, transfer });
    }
  }
}

export function handleVote(raft: Raft, from: NodeId, message: PreVote | Vote): void {
  const { lastLogIndex, lastLogTerm } = message;
  // A node that has lost entries cannot tell whether the candidate's log is complete, so it does not vote.
  const isComplete = raft.recovery === null && raft.log.isUpToDate(lastLogIndex, lastLogTerm);
  if (!isComplete && raft.role.kind === "follower") raft.role.hasRejectedCandidate = true;
  switch (message.type) {
    case "preVote": {
      // In the current term this node may have voted already, so only a later term is granted.
      const granted = isComplete && message.term > raft.term;
      const answer = granted ? message.term : raft.term;
      raft.send(from, { type: "preVoteResponse", term: answer, granted });
      // Two nodes that ask at the same time would split the vote, and wait another timeout. The greater id withdraws.
      if (granted && raft.role.kind === "preCandidate" && from < raft.self)
        raft.becomeFollower(raft.term, null);
      return;
    }
    case "vote": {
      const isFree = raft.vote === from || (raft.vote === null && raft.leaderId === null);
      const granted = isFree && isComplete;
      if (granted) {
        raft.voteFor(from);
        // Raft §5.2: after granting a vote, a node waits a full election timeout.
        if (raft.role.kind === "follower") raft.role.electionElapsed = 0;
      } else if (message.transfer && !isComplete) campaignSoon(raft);
      raft.send(from, { type: "voteResponse", term: raft.term, granted });
      return;
    }
    default:
      unreachable(message);
  }
}

/** A late `timeoutNow` has made a node without all entries depose the leader. That candidate is unlikely to win. */
function campaignSoon({ options, role }: Raft): void {
  if (role.kind !== "follower" || role.leaderId !== null || options.yieldsCampaign?.()) return;
  role.electionElapsed = role.electionTimeout - options.heartbeatTicks;
}

export function handleVoteResponse(
  raft: Raft,
  from: NodeId,
  message: PreVoteResponse | VoteResponse,
): void {
  const role = raft.role;
  const isExpected =
    (role.kind === "preCandidate" &&
      message.type === "preVoteResponse" &&
      (!message.granted || message.term === raft.term + 1)) ||
    (role.kind === "candidate" && message.type === "voteResponse");
  if (!isExpected) return;
  // Only the first answer of a voter counts.
  if (!role.votes.has(from)) role.votes.set(from, message.granted);
  concludeElection(raft);
}

/** Changes the role if the election is decided. Returns false if votes are missing. */
function concludeElection(raft: Raft): boolean {
  const role = raft.role;
  if (role.kind !== "preCandidate" && role.kind !== "candidate") return false;
  switch (tally(raft.voters, role.votes)) {
    case "open":
      return false;
    case "lost":
      raft.becomeFollower(raft.term, null);
      return true;
    case "won":
      if (role.kind === "preCandidate") campaign(raft, "real");
      else becomeLeader(raft);
      return true;
  }
}
