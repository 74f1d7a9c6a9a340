/** The leader: proposals, replication, commits, heartbeats, reads and the transfer of leadership. */

import { assert, must, unreachable } from "../base/assert.ts";
import { CatchUp } from "./catch-up.ts";
import { isSingleChange, encodeConfiguration, type Configuration } from "./configuration.ts";
import { entryBytes, index, type LogEntry, type Index } from "./entry.ts";
import type { NodeId, Term } from "./entry.ts";
import type { AppendAccepted, AppendRejected, HeartbeatResponse, Snapshot } from "./message.ts";
import { Progress } from "./progress.ts";
import { majority, reachedByMajority } from "./quorum.ts";
import type { Raft } from "./raft.ts";
import { ReadRounds, waitingReadsMax, type ReleasedRead, type WaitingRead } from "./read-rounds.ts";
import type { LeaderRole } from "./role.ts";

export interface Proposal {
  readonly data: Uint8Array;
  /** Time of the node's clock. The entry gets a later time if the log time is ahead of it. */
  readonly timeMs: number;
}

type NewEntry = Pick<LogEntry, "kind" | "data" | "timeMs">;

export type ProposeResult =
  | { readonly ok: true; readonly firstIndex: Index; readonly term: Term }
  | {
      readonly ok: false;
      readonly error:
        | "notLeader"
        /** The leadership is being transferred. */
        | "transferring"
        /** The leader has too many bytes of uncommitted entries, or slows writes down for a follower. */
        | "overloaded"
        /** The last configuration change, or the first entry of this term, is not committed yet. */
        | "changePending"
        /** The new configuration changes more than one member. */
        | "notOneChange";
    };

export function becomeLeader(raft: Raft): void {
  const { log } = raft;
  const lastIndex = log.lastIndex;
  const last = lastIndex >= log.firstIndex ? log.entries(lastIndex, lastIndex, 0)[0] : undefined;
  const leader: LeaderRole = {
    kind: "leader",
    progress: new Map(),
    removed: new Map(),
    catchUp: new CatchUp(raft.options.catchUpTickBytes ?? Infinity),
    reads: new ReadRounds(),
    earlyReads: [],
    heartbeatElapsed: 0,
    quorumCheckElapsed: 0,
    silenceElapsed: 0,
    transfer: null,
    hasSentTimeoutNow: false,
    uncommitted: [],
    uncommittedBytes: 0,
    logTimeMs: last?.timeMs ?? raft.options.appliedTimeMs?.() ?? 0,
  };
  raft.role = leader;
  raft.voteElapsed = Infinity;
  configurationChanged(raft, leader);
  // The first quorum check counts only answers in this term.
  for (const progress of leader.progress.values()) progress.recentlyActive = false;
  // Thesis §6.4: the first entry of the term commits the entries of earlier terms, and allows reads.
  appendOwn(raft, leader, [firstEntry(raft, leader)]);
  ownDiskAdvanced(raft, leader);
}

/**
 * The first entry of a term is empty. Only the first entry of a log may be a configuration. That is safe,
 * because the members do not change and there is no older configuration.
 */
function firstEntry(raft: Raft, { logTimeMs: timeMs }: LeaderRole): NewEntry {
  const first = raft.log.lastIndex === 0 ? (raft.options.firstConfiguration?.() ?? null) : null;
  if (first === null) return { kind: "noop", data: new Uint8Array(0), timeMs };
  assert(isSingleChange(raft.configuration, first), "the first entry does not change the members");
  return { kind: "configuration", data: encodeConfiguration({ ...first, revision: 1 }), timeMs };
}

export function propose(raft: Raft, proposals: readonly Proposal[]): ProposeResult {
  const leader = raft.role;
  if (leader.kind !== "leader") return { ok: false, error: "notLeader" };
  if (leader.transfer !== null) return { ok: false, error: "transferring" };
  if (leader.uncommittedBytes >= raft.options.uncommittedBytesMax || leader.catchUp.holdsWrites) {
    return { ok: false, error: "overloaded" };
  }
  const firstIndex = appendOwn(
    raft,
    leader,
    proposals.map(({ data, timeMs }) => ({ kind: "command", data, timeMs })),
  );
  return { ok: true, firstIndex, term: raft.term };
}

export function proposeConfiguration(
  raft: Raft,
  next: Configuration,
  timeMs: number,
): ProposeResult {
  const leader = raft.role;
  if (leader.kind !== "leader") return { ok: false, error: "notLeader" };
  if (leader.transfer !== null) return { ok: false, error: "transferring" };
  // Only one change at a time, and none before an entry of this term is committed. Otherwise two successive
  // leaders could each change one member, and have majorities without a common node (raft-dev, 2015).
  const isPending = raft.configurations.currentIndex > raft.log.commitIndex;
  if (isPending || !hasCommittedInTerm(raft)) return { ok: false, error: "changePending" };
  if (!isSingleChange(raft.configuration, next)) return { ok: false, error: "notOneChange" };
  const revision = raft.log.lastIndex + 1;
  const data = encodeConfiguration({ ...next, revision });
  const firstIndex = appendOwn(raft, leader, [{ kind: "configuration", data, timeMs }]);
  return { ok: true, firstIndex, term: raft.term };
}

/** Number of ticks to the next heartbeat if the cluster is idle, otherwise 1. */
export function restTicks(raft: Raft, leader: LeaderRole): number {
  if (!isIdle(raft, leader)) return 1;
  return Math.max(1, raft.restHeartbeatTicks - leader.heartbeatElapsed);
}

/**
 * Whether the cluster is idle: all members have all entries and know that they are committed, and no read
 * or transfer is waiting.
 */
function isIdle({ self, log }: Raft, leader: LeaderRole): boolean {
  if (leader.transfer !== null || leader.removed.size > 0 || leader.reads.wanted > 0) return false;
  for (const [id, { match, commitSent }] of leader.progress) {
    if (match < log.lastIndex || (id !== self && commitSent < log.commitIndex)) return false;
  }
  return true;
}

const isOverdue = ({ options }: Raft, elapsed: number, ticks: number): boolean =>
  elapsed >= ticks && elapsed >= ticks + (options.graceTicks?.() ?? 0);

export function tick(raft: Raft, leader: LeaderRole): void {
  leader.catchUp.tick(raft.log.commitIndex, raft.log.lastIndex);
  leader.silenceElapsed = raft.voters.length > 1 ? leader.silenceElapsed + 1 : 0;
  if (isOverdue(raft, leader.silenceElapsed, raft.options.silenceTicksMax ?? Infinity)) {
    resign(raft, leader);
    return;
  }
  leader.quorumCheckElapsed++;
  if (isOverdue(raft, leader.quorumCheckElapsed, raft.options.electionTicks)) {
    leader.quorumCheckElapsed = 0;
    if (!isQuorumActive(raft, leader)) {
      resign(raft, leader);
      return;
    }
  }
  const { transfer } = leader;
  if (transfer) {
    transfer.elapsed++;
    // Thesis §3.10: the transfer is aborted if the target does not lead within an election timeout.
    if (transfer.elapsed >= raft.options.electionTicks) leader.transfer = null;
  }
  for (const progress of leader.progress.values()) {
    if (progress.commitWait > 0) progress.commitWait--;
  }
  leader.heartbeatElapsed++;
  if (leader.reads.wanted > 0) askAll(raft, leader);
  if (leader.heartbeatElapsed < raft.options.heartbeatTicks) return;
  const isDue = leader.heartbeatElapsed >= raft.restHeartbeatTicks || !isIdle(raft, leader);
  if (isDue) sendHeartbeats(raft, leader);
}

export function handleAnswer(
  raft: Raft,
  leader: LeaderRole,
  {
    from,
    message,
  }: {
    from: NodeId;
    message: AppendAccepted | AppendRejected | HeartbeatResponse;
  },
): void {
  const progress = leader.progress.get(from);
  if (!progress) return;
  progress.recentlyActive = true;
  leader.silenceElapsed = 0;
  switch (message.type) {
    case "appendAccepted":
      handleAccepted(raft, leader, { progress, matchIndex: message.matchIndex });
      continueTransfer(raft, leader);
      return;
    case "appendRejected":
      handleRejected(raft, progress, message);
      return;
    case "heartbeatResponse":
      handleHeartbeatResponse(raft, leader, { from, progress, readRound: message.readRound });
      return;
    default:
      unreachable(message);
  }
}

/**
 * Takes a read. It is answered at once if the leader needs no other confirmation, otherwise after the next
 * read round. If too many reads wait, it is dropped, and the node that asked will ask again. `isMember`:
 * the configuration lists that node with its incarnation.
 */
export function addRead(
  raft: Raft,
  leader: LeaderRole,
  read: WaitingRead,
  isMember: boolean,
): void {
  if (!hasCommittedInTerm(raft)) {
    if (leader.earlyReads.length < waitingReadsMax) leader.earlyReads.push(read);
  } else if (isMember && isMajorityWith(raft, read.from)) {
    answerRead(raft, { ...read, readIndex: raft.log.commitIndex });
    // The follower needs the commit index. Without a read round no heartbeat brings it.
    announceCommit(leader, read.from);
  } else leader.reads.add(read);
}

/**
 * Whether the leader and the follower that asked are a majority. The follower knew of no later term when it
 * asked, and this node knows of none now. So no other leader was elected before the follower's reads began,
 * and no round is needed.
 *
 * This holds only for the reads of that follower. Reads of other nodes may have begun after it asked.
 */
function isMajorityWith({ self, voters }: Raft, follower: NodeId): boolean {
  if (follower === self || majority(voters.length) > 2) return false;
  return voters.includes(self) && voters.includes(follower);
}

export function startTransfer(raft: Raft, leader: LeaderRole, to: NodeId): boolean {
  if (to === raft.self || !raft.voters.includes(to)) return false;
  if (leader.transfer?.to === to) return true;
  leader.transfer = { to, elapsed: 0, asked: false };
  continueTransfer(raft, leader);
  return true;
}

export function peerUnreachable(raft: Raft, leader: LeaderRole, peer: NodeId): void {
  leader.removed.delete(peer);
  if (leader.reads.asked?.has(peer)) askAll(raft, leader);
  const progress = leader.progress.get(peer);
  if (progress?.flow.kind === "replicate") progress.becomeProbe();
}

/** Sends nothing if the follower does not need a snapshot any more, or is no longer a member. */
export function sendSnapshot(
  raft: Raft,
  leader: LeaderRole,
  { to, snapshot }: { to: NodeId; snapshot: Omit<Snapshot, "type" | "term"> },
): void {
  const progress = leader.progress.get(to);
  if (progress?.flow.kind !== "probe") return;
  raft.send(to, { type: "snapshot", term: raft.term, ...snapshot });
  progress.becomeSnapshot(snapshot.lastIndex);
}

export function snapshotFinished(leader: LeaderRole, peer: NodeId, arrived: boolean): void {
  leader.progress.get(peer)?.snapshotEnded(arrived);
}

/** This node's log was synced. The leader counts its own disk like the acknowledgement of a follower. */
export function ownDiskAdvanced(raft: Raft, leader: LeaderRole): void {
  const own = leader.progress.get(raft.self);
  if (!own?.accepted(raft.log.stableIndex)) return;
  maybeCommit(raft, leader);
}

/** Adds and removes the progress of members, after the configuration has changed. */
export function configurationChanged(raft: Raft, leader: LeaderRole): void {
  const ids = new Set(raft.configuration.members.map((member) => member.id));
  const through = raft.configurations.currentIndex;
  for (const [id, progress] of leader.progress) {
    if (ids.has(id)) continue;
    leader.progress.delete(id);
    const isReachable = id !== raft.self && progress.flow.kind === "replicate";
    if (isReachable && !progress.isSuspended) leader.removed.set(id, { progress, through });
  }
  for (const id of ids) {
    leader.removed.delete(id);
    if (leader.progress.has(id)) continue;
    const next = index(raft.log.lastIndex + 1);
    // A new member counts as active. Otherwise the leader could step down before the member can answer.
    const options = { next, limits: raft.options.inflight, recentlyActive: true };
    leader.progress.set(id, new Progress(options));
  }
  if (leader.transfer && !raft.voters.includes(leader.transfer.to)) leader.transfer = null;
  askAll(raft, leader);
  // With fewer voters, a majority may already have the waiting entries.
  maybeCommit(raft, leader);
}

export function announceCommit(leader: LeaderRole, peer: NodeId): void {
  const progress = leader.progress.get(peer);
  if (progress) progress.commitWait = 0;
}

/** Makes the messages to the followers. Called once for each `Ready`, so that an append has many entries. */
export function fillMessages(raft: Raft, leader: LeaderRole): void {
  if (leader.reads.hasNext) {
    leader.reads.open(raft.log.commitIndex);
    sendHeartbeats(raft, leader, leader.reads.asked);
    releaseReads(raft, leader);
  }
  for (const [id, progress] of leader.progress) {
    if (id !== raft.self) sendAppends(raft, leader, { id, progress });
  }
  for (const [id, { progress, through }] of leader.removed) {
    // The entries are compacted. A removed member does not get a snapshot.
    if (raft.log.term(index(progress.next - 1)) === null) {
      leader.removed.delete(id);
      continue;
    }
    // Send the commit index at once, because the node will soon be disconnected.
    progress.commitWait = 0;
    sendAppends(raft, leader, { id, progress });
    if (progress.commitSent >= through) leader.removed.delete(id);
  }
}

// ------------------------------------------------------------------ replication

function appendOwn(raft: Raft, leader: LeaderRole, proposals: readonly NewEntry[]): Index {
  const firstIndex = index(raft.log.lastIndex + 1);
  const entries: LogEntry[] = [];
  let bytes = 0;
  for (const { kind, data, timeMs } of proposals) {
    if (timeMs > leader.logTimeMs) leader.logTimeMs = timeMs;
    const at = index(firstIndex + entries.length);
    const entry = { index: at, term: raft.term, kind, timeMs: leader.logTimeMs, data };
    bytes += entryBytes(entry);
    entries.push(entry);
  }
  leader.uncommitted.push({ last: index(firstIndex + entries.length - 1), bytes });
  leader.uncommittedBytes += bytes;
  leader.catchUp.appended(bytes);
  raft.append(entries);
  return firstIndex;
}

function sendAppends(
  raft: Raft,
  { catchUp }: LeaderRole,
  { id, progress }: { id: NodeId; progress: Progress },
): void {
  const { log } = raft;
  const { appendBytesMax } = raft.options;
  while (!progress.isPaused) {
    const isBehind = progress.next <= log.commitIndex;
    const bytesMax = isBehind ? Math.min(appendBytesMax, catchUp.budget) : appendBytesMax;
    const hasEntries = progress.next <= log.lastIndex && bytesMax > 0;
    const hasCommit =
      progress.commitWait === 0 &&
      progress.commitSent < Math.min(log.commitIndex, progress.next - 1);
    if (!hasEntries && !hasCommit && progress.flow.kind !== "probe") return;
    const sent = sendAppend(raft, id, { progress, bytesMax: hasEntries ? bytesMax : 0 });
    if (sent === null) return;
    if (isBehind) catchUp.sent(sent);
  }
}

/**
 * Sends an append with at least one entry, or without entries if `bytesMax` is 0. Returns the bytes of the
 * entries. Null if the follower needs entries that are compacted.
 */
function sendAppend(
  raft: Raft,
  id: NodeId,
  { progress, bytesMax }: { progress: Progress; bytesMax: number },
): number | null {
  const { log } = raft;
  const previousIndex = index(progress.next - 1);
  const previousTerm = log.term(previousIndex);
  if (previousTerm === null) {
    // Making a snapshot is expensive, so the follower must have answered recently.
    if (progress.recentlyActive) {
      progress.becomeWaitingProbe();
      raft.needSnapshotFor(id);
    }
    return null;
  }
  const entries = bytesMax > 0 ? log.entries(progress.next, log.lastIndex, bytesMax) : [];
  const { commitIndex } = log;
  raft.send(id, {
    type: "append",
    term: raft.term,
    previousIndex,
    previousTerm,
    commitIndex,
    entries,
  });
  const last = index(previousIndex + entries.length);
  let bytes = 0;
  for (const entry of entries) bytes += entryBytes(entry);
  progress.commitSent = index(Math.min(commitIndex, last));
  progress.commitWait = raft.options.commitWaitTicks ?? 0;
  progress.sentAppend(last, { entryCount: entries.length, bytes });
  return bytes;
}

function handleAccepted(
  raft: Raft,
  leader: LeaderRole,
  { progress, matchIndex }: { progress: Progress; matchIndex: Index },
): void {
  assert(matchIndex <= raft.log.lastIndex, "no follower has more entries than its leader");
  const isNews = progress.accepted(matchIndex);
  switch (progress.flow.kind) {
    case "probe":
      progress.becomeReplicate();
      break;
    case "snapshot":
      // The snapshot is not needed any more if the log has the next entry.
      if (progress.match + 1 >= raft.log.firstIndex) progress.becomeReplicate();
      break;
    case "replicate":
      progress.flow.inflight.free(matchIndex);
      break;
    default:
      unreachable(progress.flow);
  }
  if (isNews) maybeCommit(raft, leader);
}

/**
 * Whether the acknowledgement leaves the leader nothing to do, so that no `Ready` has to follow it: other members have committed
 * the whole log, and no message waits for this follower.
 */
export function isSurplusAcknowledgement(
  { log, role, term }: Raft,
  from: NodeId,
  message: AppendAccepted,
): boolean {
  if (role.kind !== "leader" || message.term !== term || role.transfer !== null) return false;
  if (message.matchIndex !== log.lastIndex || log.commitIndex !== log.lastIndex) return false;
  const progress = role.progress.get(from);
  return progress?.flow.kind === "replicate" && !progress.isPaused;
}

function handleRejected(raft: Raft, progress: Progress, message: AppendRejected): void {
  // The logs may be equal up to the follower's hint, or differ earlier.
  const agree = raft.log.lastNotAfterTerm(
    index(Math.min(message.hintIndex, raft.log.lastIndex)),
    message.hintTerm,
  );
  progress.rejected(message.previousIndex, agree.index);
}

function handleHeartbeatResponse(
  raft: Raft,
  leader: LeaderRole,
  { from, progress, readRound }: { from: NodeId; progress: Progress; readRound: number },
): void {
  const { flow } = progress;
  const isCheck = (progress.isCheckDue || readRound === 0) && !progress.isSuspended;
  progress.isCheckDue = false;
  if (isCheck && flow.kind === "probe") flow.sent = false;
  if (isCheck && flow.kind === "replicate" && progress.match < progress.next - 1) {
    // Appends are not answered. If they were lost, the follower rejects an empty one, which starts a probe.
    if (flow.inflight.isFull) flow.inflight.freeOldest();
    sendAppend(raft, from, { progress, bytesMax: 0 });
  }
  if (readRound <= progress.readRound) return;
  assert(readRound <= leader.reads.newest, "only a read round that has begun can be confirmed");
  progress.readRound = readRound;
  releaseReads(raft, leader);
}

/** Commits the entries that a majority has, if the last one is of this term (Raft §5.3, §5.4.2). */
function maybeCommit(raft: Raft, leader: LeaderRole): void {
  const { log } = raft;
  const reached = reachedByMajority(raft.voters, (id) => leader.progress.get(id)?.match ?? 0);
  const to = index(reached);
  if (to <= log.commitIndex || log.term(to) !== raft.term) return;
  const wasFirst = !hasCommittedInTerm(raft);
  raft.commitTo(to);
  forgetCommitted(leader, to);
  if (wasFirst) for (const read of leader.earlyReads.splice(0)) leader.reads.add(read);
  const isMember = raft.configurations.isVoter(raft.self);
  // Thesis §4.2.2: a leader that has removed itself steps down when that is committed.
  if (!isMember && raft.configurations.currentIndex <= to) raft.becomeFollower(raft.term, null);
}

function forgetCommitted(leader: LeaderRole, commitIndex: Index): void {
  let done = 0;
  for (const { last, bytes } of leader.uncommitted) {
    if (last > commitIndex) break;
    leader.uncommittedBytes -= bytes;
    done++;
  }
  if (done > 0) leader.uncommitted.splice(0, done);
}

/** Before an entry of its term is committed, a leader does not know what earlier leaders have committed. */
export const hasCommittedInTerm = (raft: Raft): boolean =>
  raft.log.term(raft.log.commitIndex) === raft.term;

// ------------------------------------------------------------------ heartbeats, reads and transfer

/** `to`: only these members get one, for a read round. The others get the next regular heartbeat in time. */
function sendHeartbeats(
  raft: Raft,
  leader: LeaderRole,
  to: ReadonlySet<NodeId> | null = null,
): void {
  if (to === null) leader.heartbeatElapsed = 0;
  const readRound = leader.reads.wanted;
  for (const [id, progress] of leader.progress) {
    if (id === raft.self || (to !== null && !to.has(id))) continue;
    if (to === null) progress.isCheckDue = true;
    // The follower may lack committed entries, so it gets at most the index that it has acknowledged.
    const commitIndex = index(Math.min(progress.match, raft.log.commitIndex));
    raft.send(id, { type: "heartbeat", term: raft.term, commitIndex, readRound });
    if (commitIndex > progress.commitSent) progress.commitSent = commitIndex;
  }
}

function releaseReads(raft: Raft, leader: LeaderRole): void {
  const { reads } = leader;
  const confirmedBy = (id: NodeId): number =>
    id === raft.self ? reads.newest : (leader.progress.get(id)?.readRound ?? 0);
  const confirmed = reachedByMajority(raft.voters, confirmedBy);
  const released = reads.release(confirmed);
  if (released.length === 0) return;
  reads.asked = new Set(raft.voters.filter((id) => confirmedBy(id) >= confirmed));
  for (const read of released) answerRead(raft, read);
}

/** Asks all members about the open read rounds, because those that were asked may be slow or gone. */
function askAll(raft: Raft, leader: LeaderRole): void {
  leader.reads.asked = null;
  if (leader.reads.wanted > 0) sendHeartbeats(raft, leader);
}

function answerRead(raft: Raft, { from, requestId, readIndex }: ReleasedRead): void {
  if (from === raft.self) raft.releaseRead({ requestId, readIndex });
  else raft.send(from, { type: "readIndexResponse", term: raft.term, requestId, readIndex });
}

/** Whether a majority has answered since the last call. */
function isQuorumActive(raft: Raft, leader: LeaderRole): boolean {
  const isActive = (id: NodeId): boolean =>
    id === raft.self || must(leader.progress.get(id), "a voter has progress").recentlyActive;
  const { voters } = raft;
  const isQuorum = voters.filter(isActive).length >= majority(voters.length);
  for (const progress of leader.progress.values()) progress.recentlyActive = false;
  return isQuorum;
}

/**
 * Steps down for lack of responses. If this node only receives nothing, its heartbeats have kept the others from campaigning.
 * So it asks them to campaign.
 */
function resign(raft: Raft, { progress, silenceElapsed }: LeaderRole): void {
  const { electionTicks, silenceTicksMax } = raft.options;
  raft.becomeFollower(raft.term, null);
  if (silenceTicksMax === undefined || silenceElapsed < electionTicks) return;
  const sentTo = (id: NodeId): number => progress.get(id)?.next ?? 0;
  const others = raft.voters.filter((id) => id !== raft.self).sort((a, b) => sentTo(b) - sentTo(a));
  assert(raft.role.kind === "follower", "the leader has stepped down");
  raft.role.successors.push(...others);
  askSuccessor(raft);
}

/** A request may be lost, so the next voter gets one a little later. If a campaign has begun by then, its term is too old. */
export function askSuccessor(raft: Raft): void {
  const { options, role } = raft;
  if (role.kind !== "follower" || role.electionElapsed % (2 * options.heartbeatTicks) !== 0) return;
  const to = role.successors.shift();
  if (to !== undefined) raft.send(to, { type: "timeoutNow", term: raft.term });
}

/** Asks the target of a transfer to start an election, if it has all entries. */
function continueTransfer(raft: Raft, leader: LeaderRole): void {
  const { transfer } = leader;
  if (!transfer || transfer.asked) return;
  if (leader.progress.get(transfer.to)?.match !== raft.log.lastIndex) return;
  transfer.asked = true;
  leader.hasSentTimeoutNow = true;
  raft.send(transfer.to, { type: "timeoutNow", term: raft.term });
}
