/**
 * Handles every message: compares its term with the node's own, ignores messages that cannot be true, and
 * passes the others on by their type.
 */

import { assert, unreachable } from "../base/assert.ts";
import { campaign, handleVote, handleVoteResponse, isInLease } from "./election.ts";
import { index, type Index, type NodeId, type Term } from "./entry.ts";
import { answerStaleLeader, handleAppend, handleHeartbeat, handleSnapshot } from "./follower.ts";
import { addRead, handleAnswer } from "./leader.ts";
import type { Append, Message } from "./message.ts";
import type { Raft } from "./raft.ts";
import { handleRecoveryPoint, Recovery } from "./recovery.ts";

/** `isMember`: the configuration lists the sender with its incarnation. */
export function step(raft: Raft, from: NodeId, message: Message, isMember: boolean): void {
  if (message.term > raft.term && !acceptHigherTerm(raft, from, message)) return;
  if (message.term < raft.term) {
    answerLowerTerm(raft, from, message);
    return;
  }
  const brokenRule = brokenRuleOf(raft, from, message);
  if (brokenRule === null) {
    dispatch(raft, from, message, isMember);
    return;
  }
  raft.options.onImpossibleMessage?.(from, message, brokenRule);
  // This node has acknowledged entries that its log no longer has.
  const hasLost = message.type === "heartbeat" && message.commitIndex > raft.log.lastIndex;
  if (!hasLost) return;
  raft.recovery = new Recovery(raft.options.startId);
  raft.becomeFollower(raft.term, null);
}

/** Updates the own term if necessary. Returns false if the message must be ignored. */
function acceptHigherTerm(raft: Raft, from: NodeId, message: Message): boolean {
  switch (message.type) {
    case "preVote":
      return !isInLease(raft);
    case "vote":
      // Thesis §4.2.3: a node that hears from a leader ignores candidates.
      if (!message.transfer && isInLease(raft)) return false;
      raft.becomeFollower(message.term, null);
      return true;
    case "preVoteResponse":
      // A granted pre-vote has the term of the question, which has not begun yet.
      if (!message.granted) raft.becomeFollower(message.term, null);
      return true;
    case "append":
    case "heartbeat":
    case "snapshot":
      raft.becomeFollower(message.term, from);
      return true;
    default:
      raft.becomeFollower(message.term, null);
      return true;
  }
}

function answerLowerTerm(raft: Raft, from: NodeId, message: Message): void {
  switch (message.type) {
    case "append":
    case "heartbeat":
    case "snapshot":
      answerStaleLeader(raft, from);
      return;
    case "preVote":
      raft.send(from, { type: "preVoteResponse", term: raft.term, granted: false });
      return;
    case "vote":
      raft.send(from, { type: "voteResponse", term: raft.term, granted: false });
      return;
    default:
      // A late answer to a question of an older term is ignored.
      return;
  }
}

function dispatch(raft: Raft, from: NodeId, message: Message, isMember: boolean): void {
  switch (message.type) {
    case "preVote":
    case "vote":
      handleVote(raft, from, message);
      return;
    case "preVoteResponse":
    case "voteResponse":
      handleVoteResponse(raft, from, message);
      return;
    case "append":
    case "heartbeat":
    case "snapshot":
      followSender(raft, from);
      if (message.type === "append") handleAppend(raft, from, message);
      else if (message.type === "heartbeat") handleHeartbeat(raft, from, message);
      else handleSnapshot(raft, from, message);
      raft.concludeRecovery();
      return;
    case "appendAccepted":
    case "appendRejected":
    case "heartbeatResponse":
      if (raft.role.kind === "leader") handleAnswer(raft, raft.role, { from, message });
      return;
    case "timeoutNow":
      // On a bad network, the message may arrive after the election timeout.
      if (raft.role.kind !== "follower" && raft.role.kind !== "preCandidate") return;
      if (raft.mayCampaign()) campaign(raft, "transfer");
      return;
    case "readIndex":
      if (raft.role.kind === "leader") {
        addRead(raft, raft.role, { from, requestId: message.requestId }, isMember);
      }
      return;
    case "readIndexResponse":
      raft.releaseRead({ requestId: message.requestId, readIndex: message.readIndex });
      return;
    case "recoveryPoint":
      if (raft.role.kind === "leader") handleRecoveryPoint(raft, raft.role, { from, message });
      return;
    case "recoveryPointResponse":
      raft.recovery?.answered(raft, message);
      raft.concludeRecovery();
      return;
    default:
      unreachable(message);
  }
}

/** Follows the sender of a message that only the leader of the current term sends. */
function followSender(raft: Raft, from: NodeId): void {
  const role = raft.role;
  assert(role.kind !== "leader", "a term has one leader");
  raft.voteElapsed = Infinity;
  if (role.kind === "follower") {
    assert(role.leaderId === null || role.leaderId === from, "a term has one leader");
    role.leaderId = from;
    role.hasRejectedCandidate = false;
    role.electionElapsed = 0;
  } else {
    raft.becomeFollower(raft.term, from);
  }
}

// ------------------------------------------------------------------ messages that cannot be true

/**
 * Returns the rule that `message`, which has the current term, breaks. Null if it may be true.
 *
 * Nodes with intact disks never send such a message, so the tests treat one as a failed assertion. In
 * production a peer may have lost entries that it had acknowledged, or may send false messages. That must
 * not end this process.
 */
function brokenRuleOf(raft: Raft, from: NodeId, message: Message): string | null {
  const { log, role, recovery } = raft;
  switch (message.type) {
    case "append":
      return rivalLeader(raft, from) ?? rewrittenCommit(raft, message);
    case "snapshot":
      return (
        rivalLeader(raft, from) ??
        (replacesCommitted(raft, message.lastIndex, message.lastTerm) ? committedRule : null)
      );
    case "heartbeat":
      return (
        rivalLeader(raft, from) ??
        (message.commitIndex > log.lastIndex && recovery === null
          ? "a heartbeat commits only entries that its receiver has"
          : null)
      );
    case "appendAccepted":
      if (role.kind !== "leader" || message.matchIndex <= log.lastIndex) return null;
      return "no follower has more entries than its leader";
    case "heartbeatResponse":
      if (role.kind !== "leader" || message.readRound <= role.reads.newest) return null;
      return "only a read round that has begun can be confirmed";
    default:
      return null;
  }
}

function rivalLeader({ leaderId }: Raft, from: NodeId): string | null {
  return leaderId === null || leaderId === from ? null : "a term has one leader";
}

/** A leader that breaks this rule lacks committed entries. */
export const committedRule = "logs are equal up to the commit index";

/** The highest index that this node knows to be committed, also from before its start. */
export const knownCommitIndex = ({ log, options }: Raft): Index =>
  index(Math.max(log.commitIndex, options.savedCommitIndex ?? 0));

/** If two logs differ at one index, they differ at all later ones (Raft §5.3). So one entry decides. */
function rewrittenCommit(raft: Raft, message: Append): string | null {
  const { previousIndex, previousTerm, entries } = message;
  const count = Math.min(entries.length, knownCommitIndex(raft) - previousIndex);
  const last = count > 0 ? entries[count - 1] : undefined;
  const isWrong = replacesCommitted(raft, last?.index ?? previousIndex, last?.term ?? previousTerm);
  return isWrong ? committedRule : null;
}

/**
 * True if a leader with an entry of this index and term lacks committed entries. The terms in a log never
 * decrease, so that also follows from an older term after the commit index.
 */
function replacesCommitted(raft: Raft, at: Index, term: Term): boolean {
  const committed = knownCommitIndex(raft);
  if (at > committed) return term < (raft.log.term(committed) ?? 0);
  return (raft.log.term(at) ?? term) !== term;
}
