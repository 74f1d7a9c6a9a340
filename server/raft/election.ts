/**
 * Elections: campaigning, and voting for candidates (Raft §5.2, §5.4.1; thesis §4.2.3, §9.6).
 *
 * A slow disk can need many election timeouts to save a vote, and the blocked node can lose its connections meanwhile. A new
 * term would need new saves. So a candidate that times out still counts the votes of its term, and requests the missing votes
 * again before each pre-vote. A voter responds in that order, and repeats a saved vote without its disk.
 */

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

/** Null unless this node still counts votes of the current term. */
function realVotesOf({ role }: Raft): Map<NodeId, boolean> | null {
  if (role.kind === "candidate") return role.votes;
  return role.kind === "preCandidate" ? role.realVotes : null;
}

const awaitsVote = (raft: Raft, id: NodeId): boolean => realVotesOf(raft)?.has(id) === false;

/** Whether a disk like this node's could still be saving the deciding vote. Then this node begins no new term. */
const isVoteBeingSaved = ({ options, voteElapsed }: Raft): boolean =>
  voteElapsed < 2 * (options.saveTicks?.() ?? 0) - options.heartbeatTicks;

function requestVote(raft: Raft, id: NodeId, transfer = false): void {
  const { lastIndex: lastLogIndex, lastTerm: lastLogTerm } = raft.log;
  raft.send(id, { type: "vote", term: raft.term, lastLogIndex, lastLogTerm, transfer });
}

export function campaign(raft: Raft, kind: Campaign): void {
  const votes = new Map<NodeId, boolean>([[raft.self, true]]);
  const electionTimeout = raft.drawElectionTimeout();
  if (kind === "pre") {
    const realVotes = realVotesOf(raft);
    raft.role = { kind: "preCandidate", realVotes, votes, electionElapsed: 0, electionTimeout };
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
      if (awaitsVote(raft, id)) requestVote(raft, id);
      const asked = term(raft.term + 1);
      raft.send(id, { type: "preVote", term: asked, lastLogIndex, lastLogTerm });
    } else requestVote(raft, id, kind === "transfer");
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
      // The sender's vote, or the request for it, may have been lost.
      const asksAgain =
        awaitsVote(raft, from) &&
        (granted || raft.role.kind === "preCandidate" || isVoteBeingSaved(raft));
      if (asksAgain) requestVote(raft, from);
      raft.send(from, { type: "preVoteResponse", term: answer, granted });
      if (asksAgain || isVoteBeingSaved(raft)) return;
      // Two nodes that ask at the same time would split the vote, and wait another timeout. The greater id withdraws.
      if (granted && raft.role.kind === "preCandidate" && from < raft.self)
        raft.becomeFollower(raft.term, null);
      return;
    }
    case "vote": {
      const isFree = raft.vote === from || (raft.vote === null && raft.leaderId === null);
      const granted = isFree && isComplete;
      if (granted) {
        // Raft §5.2: after granting a vote, a node waits a full election timeout. A repeated request does not restart the
        // wait, or a candidate that receives nothing would keep its voters from campaigning.
        if (raft.role.kind !== "follower") raft.becomeFollower(raft.term, null);
        else if (raft.vote === null) raft.role.electionElapsed = 0;
        raft.voteFor(from);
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
  if (role.kind === "preCandidate" && role.realVotes !== null && message.type === "voteResponse") {
    if (!role.realVotes.has(from)) role.realVotes.set(from, message.granted);
    if (tally(raft.voters, role.realVotes) === "won") becomeLeader(raft);
    return;
  }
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
      if (role.kind === "candidate") becomeLeader(raft);
      else if (!isVoteBeingSaved(raft)) campaign(raft, "real");
      return true;
  }
}
