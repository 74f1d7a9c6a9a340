/**
 * # How this Raft works
 *
 * This folder contains the consensus algorithm without I/O: no socket, no file, no clock, no random numbers
 * of its own, no `await`. A `Raft` is a state machine. The caller passes in messages, ticks and proposals.
 * `ready()` returns the work to do: what to send, what to write to disk, and what to apply. Equal inputs
 * give equal outputs, so the algorithm can be tested with transcripts and simulated for thousands of years.
 *
 *   messages, ticks, proposals ─► Raft ─► Ready ─► 1. send  2. write and sync  3. send  4. apply
 *                                  ▲                            │
 *                                  └──────── persisted() ◄──────┘
 *
 * References are to "In Search of an Understandable Consensus Algorithm" (Ongaro and Ousterhout, extended
 * version; "Raft §n") and to Ongaro's dissertation ("thesis §n").
 *
 * **Log.** Every node has a log of entries. An entry has an index, the term of the leader that proposed it,
 * and data. If two logs have the same term at an index, they are equal up to that index (log matching, Raft
 * §5.3). An entry is *committed* when it is on the disks of a majority. A committed entry cannot be lost.
 * All nodes apply the committed entries in order.
 *
 * **Elections** (`election.ts`, Raft §5.2, §5.4). A term has at most one leader, because a node has one
 * vote in each term and writes it to disk before it answers. If a node does not hear from a leader for a
 * random time:
 *
 * 1. It asks whether it would win (*PreVote*, thesis §9.6). No term changes, so a node that was
 *    disconnected does not depose the leader when it returns.
 * 2. If a majority agrees, it raises its term and asks for real votes.
 * 3. A node votes only for a candidate whose log is at least as complete as its own. So the winner has
 *    every committed entry (leader completeness). A node that hears from a leader ignores candidates
 *    (thesis §4.2.3).
 *
 * **Replication** (`leader.ts`, `follower.ts`, `progress.ts`). The leader sends each follower the entries
 * that it lacks. Messages contain many entries, and several are sent ahead of the answers. The first append
 * of a term is a probe: if the logs differ, the follower rejects it with a hint where they may be equal.
 * The leader commits an entry when a majority has it and it is of the leader's own term (Raft §5.4.2,
 * figure 8: an older entry could still be replaced). So a new leader first appends an entry of its own. The
 * leader sends entries before they are on its own disk, and counts itself afterwards (thesis §10.2.1).
 *
 * **Heartbeats** (thesis §6.2). A leader that does not hear from a majority within an election timeout
 * steps down (*CheckQuorum*), because it cannot commit and its clients should use another node. While the
 * cluster is idle, the leader sends fewer heartbeats, because they wake all nodes.
 *
 * **Reads** (`read-rounds.ts`, thesis §6.4). A linearizable read needs no log entry. The leader notes its
 * commit index and confirms with a majority that it is still the leader. Then the read can be answered when
 * that index is applied, on the leader or on the follower that asked. One round of heartbeats serves all
 * reads that arrived before it. In a cluster of two or three nodes, a follower that asks is itself the
 * majority with the leader, so its own reads need no round. A new leader must first commit an entry of its
 * term to know what is committed.
 *
 * **Members** (`configuration-history.ts`, thesis §4). The members are listed in a configuration entry. It
 * is in force as soon as it is in the log, and until it is truncated. One member changes at a time,
 * so two successive majorities always have a node in common. A change must wait until the last one is
 * committed, and until the leader has committed an entry of its term (a flaw found in 2015). A *learner*
 * receives the log but has no vote. It becomes a voter in two steps, see `MemberRole`. A member is a node
 * id with the *incarnation* of its data directory. A node whose directory was deleted has a new incarnation
 * and counts as a new member.
 *
 * **Leadership transfer** (thesis §3.10). The leader stops accepting proposals, waits until the target has
 * all entries, and asks it to start an election.
 *
 * **Recovery** (`recovery.ts`). A node whose log is damaged may have lost entries that it has acknowledged.
 * It does not vote until a leader has sent it everything again.
 *
 * **Disk writes.** The types show what must be on disk first: `Ready.messages` may be sent before the
 * write, and `Ready.messagesAfterSync` only after it. The caller need not wait for the sync of entries:
 * `withoutUnsynced` keeps their acknowledgement back, and `persisted` releases it.
 */

import { assert } from "../base/assert.ts";
import { ConfigurationHistory } from "./configuration-history.ts";
import { memberOf, voters, type Configuration } from "./configuration.ts";
import { campaign, keepsWaiting } from "./election.ts";
import { index, term, type LogEntry, type HardState, type Index } from "./entry.ts";
import type { NodeId, Term } from "./entry.ts";
import { lateAcknowledgement, mayLeave, needsSnapshot } from "./follower.ts";
import * as leading from "./leader.ts";
import type { ProposeResult, Proposal } from "./leader.ts";
import { LogView, type LogReader } from "./log-view.ts";
import {
  type Envelope,
  type Message,
  type Snapshot,
  isCounted,
  mayPrecedeWrite,
  withoutCoveredAcknowledgements,
} from "./message.ts";
import type { InflightLimits } from "./progress.ts";
import type { ReadState, Ready, SnapshotToInstall } from "./ready.ts";
import { Recovery } from "./recovery.ts";
import type { FollowerRole, Role } from "./role.ts";
import { step } from "./step.ts";

export interface RaftOptions {
  readonly self: NodeId;
  /**
   * Incarnation of this node's data directory. If the configuration lists `self` with another incarnation,
   * this node has no vote. Tests in which node ids are not reused leave it out.
   */
  readonly incarnation?: string;
  /** The configuration at `appliedIndex`. Later ones are read from the log. */
  readonly configuration: Configuration;
  /**
   * Configuration that a leader writes as the first entry of an empty log. It must have the members of
   * `configuration`. If it is missing or null, the log begins with an empty entry.
   */
  readonly firstConfiguration?: () => Configuration | null;
  readonly hardState: HardState;
  readonly reader: LogReader;
  /** Index up to which the state machine is durable. All entries up to it are committed. */
  readonly appliedIndex: Index;
  /** Returns a number from 0 to less than 1. Only used for election timeouts. */
  readonly random: () => number;
  /**
   * A node starts an election if it does not hear from a leader for a random number of ticks, from
   * `electionTicks` to twice as many.
   */
  readonly electionTicks: number;
  /**
   * Replaces `electionTicks` after a start, and after the connection to the leader broke. It can be short,
   * because PreVote prevents a candidate from deposing a leader that is alive. Default: `electionTicks`.
   */
  readonly firstElectionTicks?: number;
  /**
   * Bounds the time without a working leader. The election timeout of a follower is below it. A leader that hears from no
   * member for this time resigns, and names a successor. Default: neither applies.
   */
  readonly silenceTicksMax?: number;
  /** How much longer than usual a connected leader, or the followers of this leader, may be silent now. Default: 0. */
  readonly graceTicks?: () => number;
  /** The time that this node last needed to save its term and vote. Default: 0. */
  readonly saveTicks?: () => number;
  /** Whether other voters should campaign first. Then a follower waits at most `electionTicks` longer. Default: false. */
  readonly yieldsCampaign?: () => boolean;
  /** Ticks between two heartbeats of a leader. */
  readonly heartbeatTicks: number;
  /** Ticks between two heartbeats while the cluster is idle. Default: `heartbeatTicks`. */
  readonly restHeartbeatTicks?: number;
  /**
   * Ticks for which the leader waits for another append before it tells a follower that entries are
   * committed. 0: it sends a separate message at once. Default: 0.
   */
  readonly commitWaitTicks?: number;
  /** Maximum bytes of entries in an append. A single larger entry is sent alone. */
  readonly appendBytesMax: number;
  /** Minimum bytes that followers that lag behind may get in a tick (`CatchUp`). Default: no limit. */
  readonly catchUpTickBytes?: number;
  readonly inflight: InflightLimits;
  /** Bytes of uncommitted entries from which a leader rejects proposals. */
  readonly uncommittedBytesMax: number;
  /**
   * Returns the log time of the last applied entry. Only used if the log has no entry left that tells it.
   * Default: 0.
   */
  readonly appliedTimeMs?: () => number;
  /** Called for a message that cannot be true, with the rule that it breaks. The message was ignored. */
  readonly onImpossibleMessage?: (from: NodeId, message: Message, rule: string) => void;
  /** An entry of the log that was known to be committed before this start. No leader may replace it. Default: none. */
  readonly savedCommitIndex?: Index;
  /** A new number for each start of this node. It identifies answers to questions from before the start. */
  readonly startId: number;
  /**
   * The log may lack entries that this node has acknowledged. Term and vote are always intact, because a
   * node does not start without them. Default: false.
   */
  readonly isRecovering?: boolean;
}

export class Raft {
  readonly options: RaftOptions;
  readonly self: NodeId;
  readonly log: LogView;
  readonly configurations: ConfigurationHistory;
  role: Role;
  /** Set while the log may lack entries that this node has acknowledged. Then the node does not vote. */
  recovery: Recovery | null;
  /** Ticks since this node voted in the current term. Infinity if it has not voted, or the term has had a leader. */
  voteElapsed: number = Infinity;
  /** Never decreases. */
  #term: Term;
  #vote: NodeId | null;
  #hardStateChanged = false;
  #messages: Envelope[] = [];
  #messagesAfterSync: Envelope[] = [];
  #reads: ReadState[] = [];
  #snapshotNeededBy: NodeId[] = [];
  #snapshot: SnapshotToInstall | null = null;
  #reportedCommit: Index;
  readonly restHeartbeatTicks: number;

  constructor(options: RaftOptions) {
    const { heartbeatTicks, restHeartbeatTicks = heartbeatTicks } = options;
    assert(
      options.electionTicks > restHeartbeatTicks,
      "heartbeats are more frequent than elections",
    );
    assert(
      restHeartbeatTicks >= heartbeatTicks,
      "an idle cluster has no more heartbeats than a busy one",
    );
    this.options = options;
    this.restHeartbeatTicks = restHeartbeatTicks;
    this.self = options.self;
    this.log = new LogView(options.reader, options.appliedIndex);
    this.configurations = new ConfigurationHistory(
      options.configuration,
      options.incarnation ?? null,
    );
    this.#term = options.hardState.term;
    this.#vote = options.hardState.vote;
    this.#reportedCommit = this.log.commitIndex;
    this.recovery = options.isRecovering ? new Recovery(options.startId) : null;
    assert(this.log.lastTerm <= this.#term, "the log has no entry of a later term than this node");
    this.configurations.load(this.log, index(this.log.appliedIndex + 1));
    this.role = this.#newFollower(null, options.firstElectionTicks);
  }

  get term(): Term {
    return this.#term;
  }

  get vote(): NodeId | null {
    return this.#vote;
  }

  /** The next `Ready` has a term or a vote to save. */
  get hasUnsavedHardState(): boolean {
    return this.#hardStateChanged;
  }

  get hasUnsyncedConfiguration(): boolean {
    return this.configurations.currentIndex > this.log.stableIndex;
  }

  get configuration(): Configuration {
    return this.configurations.current;
  }

  /** The nodes that elect and commit: the voters of the newest configuration in the log (thesis §4.1). */
  get voters(): NodeId[] {
    return voters(this.configuration);
  }

  /**
   * Whether the configuration lists `id` with this incarnation of its data directory.
   *
   * Votes and acknowledgements must come from the listed incarnation, because they are counted by id.
   * Messages of a leader or a candidate are accepted from others too, because the sender may know members
   * that this node does not know yet (thesis §4.2.2).
   */
  isMember(id: NodeId, incarnation: string): boolean {
    return memberOf(this.configuration, id)?.incarnation === incarnation;
  }

  /**
   * Whether this node is a member without a vote. Also true if a voter is listed with another incarnation.
   */
  get isLearner(): boolean {
    const isMember = memberOf(this.configuration, this.self) !== undefined;
    return isMember && !this.configurations.isVoter(this.self);
  }

  /** The leader of the current term. Null if this node does not know it. */
  get leaderId(): NodeId | null {
    if (this.role.kind === "leader") return this.self;
    return this.role.kind === "follower" ? this.role.leaderId : null;
  }

  /**
   * Number of ticks that the caller may combine into one wake-up, because nothing happens before the last
   * of them. At least 1.
   */
  get restTicks(): number {
    const { log, role } = this;
    if (this.recovery !== null || log.commitIndex < log.lastIndex) return 1;
    if (role.kind === "leader") return leading.restTicks(this, role);
    if (this.leaderId === null) return 1;
    const left = role.electionTimeout - role.electionElapsed;
    // The next heartbeat wakes this node earlier.
    return Math.max(1, Math.min(left - 1, 2 * this.restHeartbeatTicks));
  }

  // ---------------------------------------------------------------- input

  /** Counts one unit of time. */
  tick(): void {
    const role = this.role;
    if (role.kind === "leader") {
      leading.tick(this, role);
      return;
    }
    this.recovery?.tick(this);
    this.voteElapsed++;
    role.electionElapsed++;
    leading.askSuccessor(this);
    if (role.electionElapsed < role.electionTimeout || keepsWaiting(this)) return;
    // A node that may not campaign must still drop a silent leader, or the leader's lease would never expire.
    if (this.mayCampaign()) campaign(this, "pre");
    else this.becomeFollower(this.#term, null);
  }

  /**
   * Handles a message. `from` and `incarnation` identify the sender, as its connection was authenticated.
   * Tests in which node ids are not reused pass null as the incarnation.
   */
  step(from: NodeId, message: Message, incarnation: string | null = null): void {
    if (from === this.self) return;
    const isMember = incarnation === null || this.isMember(from, incarnation);
    if (isMember || !isCounted(message)) step(this, from, message, isMember);
  }

  /** Follows a leader of a later term, before its message is passed to `step`. So the term can be saved first. */
  learnTerm(leaderId: NodeId, leaderTerm: Term): void {
    if (leaderTerm > this.#term) this.becomeFollower(leaderTerm, leaderId);
  }

  /** Leader only: appends the proposals to the log, in order. */
  propose(proposals: readonly Proposal[]): ProposeResult {
    return leading.propose(this, proposals);
  }

  /** Leader only: proposes a configuration that differs from the current one by one member. */
  proposeConfiguration(next: Configuration, timeMs: number): ProposeResult {
    return leading.proposeConfiguration(this, next, timeMs);
  }

  /**
   * Requests a read index. `Ready.reads` returns it with the `requestId`. There is no answer if there is no
   * leader or a message is lost, so the caller must ask again.
   *
   * A `requestId` must never be used twice, not even after a restart. Otherwise a late answer to the old
   * request could return an index that is too old for the new one.
   */
  readIndex(requestId: number): void {
    const role = this.role;
    if (role.kind === "leader") leading.addRead(this, role, { from: this.self, requestId }, true);
    else if (this.leaderId !== null) {
      this.send(this.leaderId, { type: "readIndex", term: this.#term, requestId });
    }
  }

  /**
   * Leader only: begins to transfer the leadership to a voter. Returns false if `to` cannot become leader.
   */
  transferLeadership(to: NodeId): boolean {
    return this.role.kind === "leader" && leading.startTransfer(this, this.role, to);
  }

  /** Leader only: tells `peer` at once what is committed, because clients of that node wait for it. */
  announceCommit(peer: NodeId): void {
    if (this.role.kind === "leader") leading.announceCommit(this.role, peer);
  }

  /**
   * The connection to `peer` broke, so messages may be lost. If `peer` was the leader, its process has
   * probably ended, and this node starts an election earlier. If the leader is alive, its next heartbeat or
   * the other voters prevent the election.
   */
  unreachable(peer: NodeId): void {
    const { role } = this;
    if (role.kind === "leader") leading.peerUnreachable(this, role, peer);
    else if (role.kind === "follower" && role.leaderId === peer) {
      this.role = this.#newFollower(null, this.options.firstElectionTicks);
    }
  }

  /** Leader only: sends a snapshot to a follower of `Ready.snapshotNeededBy`, if it still needs one. */
  sendSnapshot(to: NodeId, snapshot: Omit<Snapshot, "type" | "term">): void {
    if (this.role.kind === "leader") leading.sendSnapshot(this, this.role, { to, snapshot });
  }

  /** The transfer of a snapshot's file to `peer` has ended. `arrived`: it was complete. */
  snapshotFinished(peer: NodeId, arrived: boolean): void {
    if (this.role.kind === "leader") leading.snapshotFinished(this.role, peer, arrived);
  }

  /** The log is on this node's disk up to the entry (at, atTerm). */
  persisted(at: Index, atTerm: Term): void {
    this.log.stableTo(at, atTerm);
    const acknowledgement = lateAcknowledgement(this);
    if (acknowledgement) this.#messages.push(acknowledgement);
    this.concludeRecovery();
    if (this.role.kind === "leader") leading.ownDiskAdvanced(this, this.role);
  }

  /**
   * The disk is full, and none of the entries of the last `Ready` was written.
   *
   * The entries stay in memory and are written when there is space. They cannot be withdrawn: a leader has
   * already sent them, so the other nodes may commit them, and an index must never have two entries of one
   * term. Until they are written, this node does not count itself for them, does not acknowledge or apply
   * them, and `Ready` contains no entries.
   *
   * To limit memory, the caller must not propose anything meanwhile, and must drop appends with entries.
   * The leader sends them again.
   */
  holdWrites(): void {
    this.log.holdWrites();
  }

  /**
   * The disk is full, and the term and vote of `ready` were not saved. The caller does no other work of `ready`. Its messages
   * and reads are lost, as on a bad network. Its entries wait as after `holdWrites`. The next `Ready` has term and vote again.
   */
  holdHardState(ready: Ready): void {
    assert(ready.snapshot === null, "the term of a snapshot is saved before the core accepts it");
    this.#hardStateChanged = true;
    if (ready.entries.length > 0) this.holdWrites();
  }

  /** The disk has space again. The next `Ready` contains the entries that were not written. */
  resumeWrites(): void {
    this.log.resumeWrites();
  }

  /**
   * Removes acknowledgements of entries whose sync is pending, or that a full disk did not take. After `persisted`, a
   * `Ready` has them again.
   */
  withoutUnsynced(envelopes: readonly Envelope[]): readonly Envelope[] {
    if (this.log.stableIndex === this.log.lastIndex) return envelopes;
    return envelopes.filter((envelope) => mayLeave(this, envelope));
  }

  /** Whether this node lacks entries that a snapshot up to `lastIndex` would bring. */
  needsSnapshot(lastIndex: Index, lastTerm: Term): boolean {
    return needsSnapshot(this, lastIndex, lastTerm);
  }

  /** The snapshot of the last `Ready` is installed, and the log on disk begins after it. */
  snapshotInstalled(lastIndex: Index, lastTerm: Term): void {
    this.log.restored({ index: lastIndex, term: lastTerm });
    this.concludeRecovery();
  }

  /** The state machine has applied all entries up to `at`. */
  applied(at: Index): void {
    this.log.appliedTo(at);
  }

  // ---------------------------------------------------------------- output

  /** Returns the work since the last call. Null if there is none. Unless `mayWrite`, new entries stay for a later call. */
  ready(mayWrite = true): Ready | null {
    if (this.role.kind === "leader") leading.fillMessages(this, this.role);
    const commitIndex = this.log.commitIndex;
    const hasNews =
      this.#hardStateChanged ||
      this.#snapshot !== null ||
      (mayWrite && this.log.hasUnwritten) ||
      this.#messages.length > 0 ||
      this.#messagesAfterSync.length > 0 ||
      this.#reads.length > 0 ||
      this.#snapshotNeededBy.length > 0 ||
      commitIndex > this.#reportedCommit;
    if (!hasNews) return null;
    // A new term or vote must be on disk before any message shows it.
    const ahead = this.#hardStateChanged ? [] : this.#messages;
    const behind = this.#hardStateChanged
      ? [...this.#messages, ...this.#messagesAfterSync]
      : this.#messagesAfterSync;
    const ready: Ready = {
      messages: ahead,
      hardState: this.#hardStateChanged ? { term: this.#term, vote: this.#vote } : null,
      snapshot: this.#snapshot,
      entries: mayWrite ? this.log.takeUnwritten() : [],
      messagesAfterSync: withoutCoveredAcknowledgements(behind, this.#term),
      commitIndex,
      reads: this.#reads,
      snapshotNeededBy: this.#snapshotNeededBy,
    };
    this.#hardStateChanged = false;
    this.#snapshot = null;
    this.#messages = [];
    this.#messagesAfterSync = [];
    this.#reads = [];
    this.#snapshotNeededBy = [];
    this.#reportedCommit = commitIndex;
    return ready;
  }

  /**
   * Returns the next committed entries to apply, up to `last`. At most `bytesMax` bytes, but at least one entry
   * if there is one. A caller that applies entries before their sync must not store the result before it.
   */
  toApply(bytesMax: number, last: Index = this.log.stableIndex): LogEntry[] {
    if (this.log.pendingSnapshot) return [];
    const through = Math.min(this.log.commitIndex, last);
    const from = this.log.appliedIndex + 1;
    return from > through ? [] : this.log.entries(index(from), index(through), bytesMax);
  }

  // ---------------------------------------------------------------- for the other files of this folder

  send(to: NodeId, message: Message): void {
    assert(to !== this.self, "a node sends no message to itself");
    // A pre-vote that overtakes a vote would begin a new term, although the vote decides this one (`election.ts`).
    const followsVote =
      (message.type === "preVote" || message.type === "preVoteResponse") &&
      this.#messagesAfterSync.some(
        ({ message: { type } }) => type === "vote" || type === "voteResponse",
      );
    (mayPrecedeWrite(message) && !followsVote ? this.#messages : this.#messagesAfterSync).push({
      to,
      message,
    });
  }

  releaseRead(read: ReadState): void {
    this.#reads.push(read);
  }

  needSnapshotFor(follower: NodeId): void {
    this.#snapshotNeededBy.push(follower);
  }

  installSnapshot(snapshot: SnapshotToInstall): void {
    this.#snapshot = snapshot;
  }

  becomeFollower(newTerm: Term, leaderId: NodeId | null): void {
    this.#setTerm(newTerm);
    this.role = this.#newFollower(leaderId);
  }

  /** Must not be called after a vote for another candidate in this term. */
  voteFor(candidate: NodeId): void {
    assert(this.#vote === null || this.#vote === candidate, "a node has one vote in a term");
    if (this.#vote === candidate) return;
    this.#vote = candidate;
    this.voteElapsed = 0;
    this.#hardStateChanged = true;
  }

  /** Campaigns without waiting for the election timeout. */
  campaignNow(): void {
    if (this.role.kind === "follower" && this.mayCampaign()) campaign(this, "pre");
  }

  /** Begins a new term, to campaign in it. */
  raiseTerm(): void {
    this.#setTerm(term(this.#term + 1));
  }

  /** Returns a random number of ticks, from `ticks` to almost twice as many, and below `ticksMax`. */
  drawElectionTimeout(ticks: number = this.options.electionTicks, ticksMax = Infinity): number {
    return (
      ticks + Math.floor(this.options.random() * Math.min(ticks, Math.max(1, ticksMax - ticks)))
    );
  }

  /** Appends entries to the log. A configuration among them takes effect at once. */
  append(entries: readonly LogEntry[]): void {
    this.log.append(entries);
    if (!this.configurations.appended(entries)) return;
    if (this.role.kind === "leader") leading.configurationChanged(this, this.role);
  }

  /** Raises the commit index. Returns false if `to` was committed before. */
  commitTo(to: Index): boolean {
    if (!this.log.commitTo(to)) return false;
    this.configurations.committed(to);
    return true;
  }

  /**
   * Whether this node may start an election. It must be a voter and have its complete log on disk.
   *
   * A voter may campaign until its removal is known to be committed (thesis §4.2.2). The other nodes may
   * lack the entry that removes it. Then they still need this node, because its log is ahead of theirs.
   */
  mayCampaign(): boolean {
    if (this.log.pendingSnapshot !== null || this.recovery !== null) return false;
    if (this.log.stableIndex < this.log.lastIndex) return false;
    return this.configurations.mayBeVoter(this.self);
  }

  /** Ends the recovery if this node has all lost entries again. */
  concludeRecovery(): void {
    if (this.recovery?.isComplete(this)) this.recovery = null;
  }

  // ---------------------------------------------------------------- private

  #newFollower(leaderId: NodeId | null, electionTicks?: number): FollowerRole {
    const electionTimeout = this.drawElectionTimeout(electionTicks, this.options.silenceTicksMax);
    return {
      kind: "follower",
      leaderId,
      unacknowledgedIndex: 0,
      hasRejectedCandidate: false,
      successors: [],
      electionElapsed: 0,
      electionTimeout,
    };
  }

  #setTerm(newTerm: Term): void {
    assert(newTerm >= this.#term, "the term never decreases");
    if (newTerm === this.#term) return;
    this.#term = newTerm;
    this.#vote = null;
    this.voteElapsed = Infinity;
    this.#hardStateChanged = true;
  }
}
