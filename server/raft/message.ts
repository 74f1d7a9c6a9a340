/** The messages of Raft. A field has one meaning, in all messages that have it. */

import { unreachable } from "../base/assert.ts";
import type { Configuration } from "./configuration.ts";
import type { LogEntry, Index, NodeId, Term } from "./entry.ts";

/** Asks whether the receiver would vote for the sender. No term changes (thesis §9.6). */
export interface PreVote {
  readonly type: "preVote";
  /** The term in which the sender would campaign: its own term plus one. */
  readonly term: Term;
  readonly lastLogIndex: Index;
  readonly lastLogTerm: Term;
}

/** Answers `PreVote`. */
export interface PreVoteResponse {
  readonly type: "preVoteResponse";
  /** If granted, the term of the question, otherwise the sender's own term. */
  readonly term: Term;
  readonly granted: boolean;
}

/** Asks for the vote of the receiver in `term` (Raft §5.2). */
export interface Vote {
  readonly type: "vote";
  readonly term: Term;
  readonly lastLogIndex: Index;
  readonly lastLogTerm: Term;
  /** The old leader has asked for this election, so its lease does not prevent a vote (thesis §4.2.3). */
  readonly transfer: boolean;
}

/** Answers `Vote`. A node sends it after its vote is on disk. */
export interface VoteResponse {
  readonly type: "voteResponse";
  readonly term: Term;
  readonly granted: boolean;
}

/** Entries for the receiver's log, after the entry (previousIndex, previousTerm) (Raft §5.3). */
export interface Append {
  readonly type: "append";
  readonly term: Term;
  readonly previousIndex: Index;
  readonly previousTerm: Term;
  /** Index up to which the leader has committed. */
  readonly commitIndex: Index;
  readonly entries: readonly LogEntry[];
}

/** The sender's log is on disk, and equal to the leader's log, up to `matchIndex`. */
export interface AppendAccepted {
  readonly type: "appendAccepted";
  readonly term: Term;
  readonly matchIndex: Index;
}

/**
 * The sender's log does not have the entry (previousIndex, previousTerm). The hint lets the leader skip all
 * conflicts of a term at once (Raft §5.3, last paragraphs).
 */
export interface AppendRejected {
  readonly type: "appendRejected";
  readonly term: Term;
  /** Copied from the rejected append. The leader detects late rejections by it. */
  readonly previousIndex: Index;
  /** The greatest index at which the logs may be equal. */
  readonly hintIndex: Index;
  /** The sender's term at `hintIndex`. */
  readonly hintTerm: Term;
}

/** Shows the followers that the leader of `term` is alive. */
export interface Heartbeat {
  readonly type: "heartbeat";
  readonly term: Term;
  /** At most the last index that the receiver has acknowledged. */
  readonly commitIndex: Index;
  /** The newest read round. 0 if no round is open. */
  readonly readRound: number;
}

/** Answers `Heartbeat`. */
export interface HeartbeatResponse {
  readonly type: "heartbeatResponse";
  readonly term: Term;
  /** Copied from the heartbeat. The sender followed this leader when it received the round. */
  readonly readRound: number;
}

/**
 * Replaces the receiver's log up to `lastIndex`, because the leader has compacted those entries (Raft §7).
 */
export interface Snapshot {
  readonly type: "snapshot";
  readonly term: Term;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** The configuration at `lastIndex`. */
  readonly configuration: Configuration;
}

/** Asks the receiver to start an election at once, to transfer the leadership to it (thesis §3.10). */
export interface TimeoutNow {
  readonly type: "timeoutNow";
  readonly term: Term;
}

/** Asks the leader which index the sender must have applied before it answers a read (thesis §6.4). */
export interface ReadIndex {
  readonly type: "readIndex";
  readonly term: Term;
  /** Chosen by the sender. The response has the same number. */
  readonly requestId: number;
}

/** Answers `ReadIndex`. */
export interface ReadIndexResponse {
  readonly type: "readIndexResponse";
  readonly term: Term;
  readonly requestId: number;
  readonly readIndex: Index;
}

/** A node that has lost entries asks the leader how far it must catch up (`recovery.ts`). */
export interface RecoveryPoint {
  readonly type: "recoveryPoint";
  readonly term: Term;
  /** Chosen by the sender, new with each start. The response has the same number. */
  readonly requestId: number;
  /** The sender has the leader's entries up to here. It may have acknowledged more before. */
  readonly lastIndex: Index;
}

/** Answers `RecoveryPoint`. */
export interface RecoveryPointResponse {
  readonly type: "recoveryPointResponse";
  readonly term: Term;
  readonly requestId: number;
  /** The last index in the leader's log when the question arrived. */
  readonly lastIndex: Index;
}

export type Message =
  | PreVote
  | PreVoteResponse
  | Vote
  | VoteResponse
  | Append
  | AppendAccepted
  | AppendRejected
  | Heartbeat
  | HeartbeatResponse
  | Snapshot
  | TimeoutNow
  | ReadIndex
  | ReadIndexResponse
  | RecoveryPoint
  | RecoveryPointResponse;

/** A message and the node to send it to. */
export interface Envelope {
  readonly to: NodeId;
  readonly message: Message;
}

/**
 * Whether the message may be sent before the entries of the same `Ready` are on disk. If term or vote have
 * changed, no message may.
 */
export function mayPrecedeWrite(message: Message): boolean {
  switch (message.type) {
    case "append":
    case "heartbeat":
    case "snapshot":
    case "timeoutNow":
    case "preVote":
    case "preVoteResponse":
    case "readIndex":
    case "readIndexResponse":
    case "recoveryPoint":
    case "recoveryPointResponse":
      return true;
    case "vote":
    case "voteResponse":
    case "appendAccepted":
    case "appendRejected":
    case "heartbeatResponse":
      return false;
    default:
      return unreachable(message);
  }
}

/**
 * Whether the receiver counts or stores the message under its sender's id. Such a message must come from the
 * incarnation of the sender that is a member.
 */
export function isCounted({ type }: Message): boolean {
  switch (type) {
    case "preVoteResponse":
    case "voteResponse":
    case "appendAccepted":
    case "appendRejected":
    case "heartbeatResponse":
    case "recoveryPoint":
      return true;
    case "append":
    case "heartbeat":
    case "snapshot":
    case "timeoutNow":
    case "preVote":
    case "vote":
    case "readIndex":
    case "readIndexResponse":
    case "recoveryPointResponse":
      return false;
    default:
      return unreachable(type);
  }
}

/**
 * Removes acknowledgements that are not needed or no longer true:
 *
 * - If one acknowledgement follows another, the later one covers both.
 * - Entries that were received in an older term may have been replaced before they were written.
 *
 * The order of the other messages does not change.
 */
export function withoutCoveredAcknowledgements(
  envelopes: readonly Envelope[],
  term: Term,
): readonly Envelope[] {
  if (envelopes.length < 2) return envelopes;
  return envelopes.filter(({ to, message }, position) => {
    if (message.type !== "appendAccepted") return true;
    if (message.term < term) return false;
    const later = envelopes[position + 1];
    return !(
      later?.to === to &&
      later.message.type === "appendAccepted" &&
      later.message.matchIndex >= message.matchIndex
    );
  });
}
