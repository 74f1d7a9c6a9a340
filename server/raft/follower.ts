/** Handles the messages of the leader: appends, heartbeats and snapshots (Raft §5.3, §7). */

import { assert, must } from "../base/assert.ts";
import { index, type Index, type NodeId, type Term } from "./entry.ts";
import type { Append, Envelope, Heartbeat, Snapshot } from "./message.ts";
import type { Raft } from "./raft.ts";

export function handleAppend(raft: Raft, from: NodeId, message: Append): void {
  const { log } = raft;
  if (message.previousIndex < log.commitIndex) {
    // A late append: both logs are equal up to the commit index.
    accept(raft, from, log.commitIndex);
    return;
  }
  if (!log.matches(message.previousIndex, message.previousTerm)) {
    reject(raft, from, message);
    return;
  }
  const missing = log.firstMissing(message.entries);
  if (missing !== null) raft.append(message.entries.slice(missing));
  const lastNew = index(message.previousIndex + message.entries.length);
  // Raft figure 2: later entries of this log may differ from the leader's.
  raft.commitTo(index(Math.min(message.commitIndex, lastNew)));
  accept(raft, from, lastNew);
}

export function handleHeartbeat(raft: Raft, from: NodeId, message: Heartbeat): void {
  const hasEntries = message.commitIndex <= (raft.recovery?.knownIndex(raft) ?? raft.log.lastIndex);
  assert(
    hasEntries || raft.recovery !== null,
    "a heartbeat commits only entries that its receiver has",
  );
  // If this node has lost entries, the leader may still count on them.
  if (hasEntries) raft.commitTo(message.commitIndex);
  const { readRound } = message;
  raft.send(from, { type: "heartbeatResponse", term: raft.term, readRound });
}

/** Whether this node lacks entries that a snapshot up to `lastIndex` would bring. */
export const needsSnapshot = ({ log }: Raft, lastIndex: Index, lastTerm: Term): boolean =>
  lastIndex > log.commitIndex && !log.matches(lastIndex, lastTerm);

export function handleSnapshot(raft: Raft, from: NodeId, message: Snapshot): void {
  const { log } = raft;
  const { lastIndex, lastTerm } = message;
  if (!needsSnapshot(raft, lastIndex, lastTerm)) {
    // Raft figure 13, rule 6: the log has all entries of the snapshot, but they may not be committed here
    // yet.
    raft.commitTo(lastIndex);
    accept(raft, from, log.commitIndex);
    return;
  }
  const { configuration } = message;
  log.restore({ index: lastIndex, term: lastTerm });
  raft.configurations.restore(lastIndex, configuration);
  raft.installSnapshot({ lastIndex, lastTerm, configuration });
  accept(raft, from, lastIndex);
}

/**
 * Tells a leader of an older term the current term, so that it steps down. Otherwise a node that has a
 * later term after a lost election could never join the cluster again: it ignores the leader, and its
 * pre-votes are rejected.
 */
export function answerStaleLeader(raft: Raft, from: NodeId): void {
  raft.send(from, { type: "heartbeatResponse", term: raft.term, readRound: 0 });
}

/** See `Raft.withoutUnsynced`. */
export function mayLeave({ log, role, term }: Raft, { message }: Envelope): boolean {
  if (message.type !== "appendAccepted" || message.matchIndex <= log.stableIndex) return true;
  if (role.kind === "follower" && message.term === term)
    role.unacknowledgedIndex = Math.max(role.unacknowledgedIndex, message.matchIndex);
  return false;
}

/** After a sync: acknowledges the synced part of the entries that wait for it. Null if none wait. */
export function lateAcknowledgement({ log, role, term }: Raft): Envelope | null {
  if (role.kind !== "follower" || role.leaderId === null || role.unacknowledgedIndex === 0)
    return null;
  const matchIndex = index(Math.min(role.unacknowledgedIndex, log.stableIndex));
  if (matchIndex === role.unacknowledgedIndex) role.unacknowledgedIndex = 0;
  return { to: role.leaderId, message: { type: "appendAccepted", term, matchIndex } };
}

function accept(raft: Raft, to: NodeId, matchIndex: Index): void {
  raft.recovery?.agreed(raft, matchIndex);
  raft.send(to, { type: "appendAccepted", term: raft.term, matchIndex });
}

function reject(raft: Raft, to: NodeId, message: Append): void {
  const { log } = raft;
  const upTo = index(Math.min(message.previousIndex, log.lastIndex));
  const hint = log.lastNotAfterTerm(upTo, message.previousTerm);
  assert(hint.index >= log.commitIndex, "logs are equal up to the commit index");
  raft.send(to, {
    type: "appendRejected",
    term: raft.term,
    previousIndex: message.previousIndex,
    hintIndex: hint.index,
    hintTerm: must(hint.term, "a hint has a term"),
  });
}
