/**
 * Keeps the log short, so that a node can run for years:
 *
 *   1. checkpoint   the state machine makes its state durable up to an entry
 *   2. compaction   the log drops entries up to there, but keeps a tail for followers that lag
 *   3. snapshot     a follower that needs a dropped entry is sent the whole state instead
 *
 *     leader                                         follower
 *     makes a snapshot file    -- snapshotOffer -->     accepts it if its log lacks the entries
 *     sends the file           -- snapshotChunk -->     builds a new state as the chunks arrive
 *     keeps later log entries  <- snapshotProgress --   reports how far it is
 *                                                       replaces its state and log when the new state is complete
 *
 * `sender.ts` and `receiver.ts` are the two sides, `compaction.ts` decides how much of the log may go, and `returns.ts`
 * sees to it that the follower catches up. All work is done in small pieces, driven by the ticks and messages of the node.
 */

import {
  compactionTarget,
  isCheckpointDue,
  neededFrom,
  returnBytesMax,
  type CompactionBounds,
} from "./compaction.ts";
import type { Room, SnapshotMessage, SnapshotOffer } from "../../protocol/peer-message.ts";
import { unreachable } from "../../base/assert.ts";
import { index, type Index, type NodeId } from "../../raft/entry.ts";
import type { Snapshot } from "../../raft/message.ts";
import type { Progress } from "../../raft/progress.ts";
import type { SnapshotToInstall } from "../../raft/ready.ts";
import type { SharedResources } from "../sharing/shared-resources.ts";
import { SnapshotPermit, PermitQueue } from "../sharing/snapshot-permits.ts";
import { SnapshotReceiver } from "./receiver.ts";
import { Returns } from "./returns.ts";
import { SnapshotSender, type SnapshotSenderOptions } from "./sender.ts";
import type { PeerActivity } from "../condition/peer-activity.ts";
import type { ReplicaPorts } from "../../ports.ts";
import type { Raft } from "../../raft/raft.ts";

export interface MaintenanceOptions
  extends
    Pick<
      ReplicaPorts,
      | "clock"
      | "followedIndex"
      | "inform"
      | "limits"
      | "log"
      | "machine"
      | "network"
      | "self"
      | "snapshots"
      | "warn"
    >,
    Pick<SnapshotSenderOptions, "releaseSpace"> {
  readonly raft: Raft;
  /** See `ReplicaOptions`. */
  readonly flushPhase?: number;
  /** The free space, and the free space below which the disk is low. */
  readonly disk: { readonly freeBytes: number; readonly neededBytes: number; readonly own: Room };
  /** Default: no other replica sends or receives snapshots. */
  readonly shared?: Partial<Pick<SharedResources, "diskRoom" | "snapshotPermits">>;
  readonly activity: PeerActivity;
  /** False if the entries that a member lacks need not be kept for it. */
  readonly keepsLogFor: (id: NodeId, progress: Progress) => boolean;
  /** Called when the snapshot that this replica needs does not fit on its disk. */
  readonly foundNoRoom: () => void;
  /** The newest applied entry that is more than a time stamp. */
  readonly changedIndex: () => Index;
  /** Requests a checkpoint soon. `synced` is called after it. */
  readonly wantCheckpoint: () => void;
  /** Whether a snapshot of this index was compared with the other members, and may be sent. */
  readonly isCompared: (snapshot: Index) => boolean;
}

/** A request to compact the log up to an index. */
interface CompactionRequest {
  readonly through: Index;
  readonly untilMs: number;
  readonly done: () => void;
}

/** Requests to compact the log that may wait. Further ones are answered at once. */
const requestsMax = 64;

export class Maintenance {
  readonly #options: MaintenanceOptions;
  #requests: CompactionRequest[] = [];
  #isClosed = false;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #returns: Returns;
  readonly #permits: { readonly sending: SnapshotPermit; readonly receiving: SnapshotPermit };
  #syncedIndex = index(0);
  /** The newest `changedIndex`, and the time when it was first seen. */
  #idle = { index: index(0), sinceMs: 0 };
  /** The bounds at the last compaction. If they are unchanged, there is nothing new to drop. */
  #compacted: Pick<
    CompactionBounds,
    "syncedIndex" | "pinnedIndex" | "matchIndex" | "returnIndex"
  > & {
    readonly lastIndex: Index;
  } = {
    lastIndex: index(0),
    syncedIndex: index(0),
    pinnedIndex: null,
    matchIndex: null,
    returnIndex: null,
  };

  constructor(options: MaintenanceOptions) {
    const { clock, inform, limits, network, snapshots, warn } = options;
    this.#options = options;
    const send = network.send.bind(network);
    const transfers = { store: snapshots, limits, clock, send, inform, warn };
    const queues = options.shared?.snapshotPermits;
    const permit = (queue = new PermitQueue(limits)): SnapshotPermit => new SnapshotPermit(queue);
    this.#permits = { sending: permit(queues?.sending), receiving: permit(queues?.receiving) };
    this.#receiver = new SnapshotReceiver({
      ...transfers,
      permit: this.#permits.receiving,
      foundNoRoom: options.foundNoRoom,
      isNeeded: ({ lastIndex, lastTerm }) => options.raft.needsSnapshot(lastIndex, lastTerm),
    });
    this.#sender = new SnapshotSender({
      ...transfers,
      permit: this.#permits.sending,
      room: options.shared?.diskRoom,
      releaseSpace: options.releaseSpace,
      finished: (to, arrived) => options.raft.snapshotFinished(to, arrived),
      canContinue: (to, lastIndex) => this.#canContinue(to, lastIndex),
      failed: (to, reason) => this.#returns.failed(to, reason),
    });
    this.#returns = new Returns({
      ...options,
      sender: this.#sender,
      keptBytesMax: () => returnBytesMax(options.log, this.#bounds()),
    });
  }

  /** On the leader: the followers whose snapshots have failed repeatedly, and that have not caught up since. */
  get failing(): readonly NodeId[] {
    return this.#returns.failing;
  }

  /** The index of the snapshot that this node makes or sends. Null if there is none. */
  get snapshotIndex(): Index | null {
    return this.#sender.pinnedIndex;
  }

  /** The state on disk includes every entry up to here, even after a power loss. */
  get syncedIndex(): Index {
    return this.#syncedIndex;
  }

  /** Whether the last snapshot that was offered to this node did not fit on its disk. */
  get lackedRoom(): boolean {
    return this.#receiver.lackedRoom;
  }

  get sendsWithoutFile(): boolean {
    return this.#sender.isFileless;
  }

  /** On the leader: a member waits for a snapshot that this node has no room to make. */
  get lacksRoomToSend(): boolean {
    return this.#sender.lackedOwnRoom && !this.#returns.isEmpty;
  }

  /** On the leader: whether the last snapshot for the member did not fit on its disk. */
  lacksRoom(id: NodeId): boolean {
    return this.#sender.lacksRoom(id);
  }

  /** Whether nothing is left to do: the state on disk includes the whole log except for time stamps, and no snapshot is under way. */
  get isAtRest(): boolean {
    const { changedIndex, log, machine } = this.#options;
    if (this.#requests.length > 0 || machine.applied.appliedIndex < log.lastIndex) return false;
    if (this.#syncedIndex < changedIndex()) return false;
    return this.#sender.isIdle && this.#receiver.isIdle;
  }

  /**
   * The follower `to` needs entries that the log no longer holds. Lets the core send it the newest snapshot. If
   * there is none, one is made, and the core asks again. It also asks again while the snapshot is compared.
   */
  provideSnapshot(to: NodeId): void {
    const { isCompared, log, raft } = this.#options;
    this.#returns.begin(to);
    const snapshot = this.#sender.want(to, index(log.firstIndex - 1), this.#nowMs());
    if (snapshot && isCompared(snapshot.lastIndex)) raft.sendSnapshot(to, snapshot);
  }

  /** Called after a checkpoint: the state on disk includes every entry up to `durable`. */
  synced(durable: Index): void {
    this.#syncedIndex = durable;
  }

  /**
   * Called while the disk is short of space. No snapshot is kept for a follower that is away. On a full disk, the snapshot
   * file for other nodes and the part of an interrupted transfer are deleted, because both can be made again.
   */
  makeRoom(room: "low" | "full"): void {
    this.#sender.stopWaiting();
    // The limit of the log depends on the free space.
    this.#compacted = { ...this.#compacted, lastIndex: index(0) };
    if (room === "low") return;
    if (!this.sendsWithoutFile)
      this.#sender.abandon("the disk of this node is full; free space on it");
    this.#receiver.dropPart();
    // A snapshot waits until its term is saved, and may occupy the room for that.
    if (this.#options.raft.hasUnsavedHardState) this.#receiver.drop();
  }

  /** Called when this node's state may be wrong: no follower may get it. */
  withdrawSnapshot(): void {
    this.#sender.abandon("the data of this node differs from that of other nodes");
  }

  /**
   * If a received snapshot is complete, the core learns of it, and `handleReady` installs it. Pass null while the log is
   * being synced: the snapshot then waits for a later tick.
   */
  tick(handleReady: (() => void) | null): void {
    const raft = this.#options.raft;
    const nowMs = this.#nowMs();
    if (raft.role.kind === "leader") {
      this.#sender.tick(nowMs, raft.role.catchUp);
      this.#returns.tick(raft.role, nowMs);
    }
    const built = this.#receiver.tick(nowMs);
    if (built) this.#passToCore(built.from, built.message, handleReady);
    this.#options.network.flush();
    this.#checkpointIdle(nowMs);
    this.#compact();
    this.#options.log.tick(nowMs);
  }

  /** The core cannot take back a snapshot that it has accepted. So all writes that need room come first. */
  #passToCore(from: NodeId, message: Snapshot, handleReady: (() => void) | null): void {
    const { raft } = this.#options;
    if (message.term >= raft.term && raft.needsSnapshot(message.lastIndex, message.lastTerm)) {
      raft.learnTerm(from, message.term);
      if (!handleReady || raft.hasUnsavedHardState || !this.#receiver.prepareInstall()) return;
    }
    raft.step(from, message);
    if (raft.log.pendingSnapshot) handleReady?.();
    else this.#receiver.drop();
  }

  receive(from: NodeId, message: SnapshotMessage): void {
    switch (message.type) {
      case "snapshotOffer":
        this.#takeOffer(from, message);
        return;
      case "snapshotChunk":
        this.#receiver.chunk(from, message, this.#nowMs());
        return;
      case "snapshotProgress":
        if (this.#options.raft.role.kind !== "leader") return;
        this.#sender.progress(from, message, this.#nowMs());
        return;
      default:
        unreachable(message);
    }
  }

  /** Called instead of sending the core's own `snapshot` message: starts the transfer of the file. */
  send(to: NodeId, message: Snapshot): void {
    this.#sender.start(to, message, this.#nowMs());
  }

  /** Replaces state and log by the snapshot that was received. */
  install({ lastIndex, lastTerm }: SnapshotToInstall): void {
    this.#receiver.install(lastIndex);
    this.#options.raft.snapshotInstalled(lastIndex, lastTerm);
    this.#syncedIndex = lastIndex;
  }

  /**
   * Compacts the log up to `through`, except entries that a member needs. `done` is called later: when it has
   * happened, or after `requestDeadlineMs`.
   */
  compactLog(through: Index, done: () => void): void {
    const { clock, limits } = this.#options;
    const untilMs = this.#nowMs() + limits.requestDeadlineMs;
    if (!this.#isClosed && this.#requests.length < requestsMax)
      this.#requests.push({ through, untilMs, done });
    else clock.soon(done);
  }

  /** Answers pending requests to compact the log, because the node stops. */
  close(): void {
    this.#isClosed = true;
    this.#permits.sending.leave();
    this.#permits.receiving.leave();
    for (const { done } of this.#requests.splice(0)) done();
  }

  leadershipLost(): void {
    this.#sender.stop();
    this.#returns.stop();
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** Requests a checkpoint when nothing has changed for `checkpointIdleMs`, so that the last writes are not left out. */
  #checkpointIdle(nowMs: number): void {
    const { limits } = this.#options;
    const changed = this.#options.changedIndex();
    if (changed !== this.#idle.index) this.#idle = { index: changed, sinceMs: nowMs };
    if (changed <= this.#syncedIndex) return;
    if (nowMs - this.#idle.sinceMs >= limits.checkpointIdleMs) this.#options.wantCheckpoint();
  }

  #takeOffer(from: NodeId, offer: SnapshotOffer): void {
    const raft = this.#options.raft;
    const { term, lastIndex, lastTerm, configuration } = offer;
    const isUseful = raft.needsSnapshot(lastIndex, lastTerm);
    if (term >= raft.term && isUseful) {
      this.#receiver.offer(from, offer, this.#nowMs());
      return;
    }
    // The core answers a leader whose term is over, and a leader that does not know what this node has.
    raft.step(from, { type: "snapshot", term, lastIndex, lastTerm, configuration });
    if (!isUseful) this.#receiver.decline(from, offer);
  }

  #canContinue(to: NodeId, lastIndex: Index): boolean {
    const { log, raft } = this.#options;
    const match = raft.role.kind === "leader" ? raft.role.progress.get(to)?.match : undefined;
    return match !== undefined && match < lastIndex && log.firstIndex <= lastIndex + 1;
  }

  #bounds(): CompactionBounds {
    const { disk, limits, log, machine } = this.#options;
    return {
      syncedIndex: this.#syncedIndex,
      pinnedIndex: this.#sender.pinnedIndex,
      matchIndex: this.#neededAfter(),
      returnIndex: this.#returns.neededIndex,
      spareBytes: disk.freeBytes - 2 * disk.neededBytes,
      roomBytes: disk.own === "ok" ? Infinity : (log.bytes + disk.freeBytes) / 2,
      stateBytes: machine.stateBytes - machine.reusableBytes,
      limits,
    };
  }

  #compact(): void {
    if (!this.#hasChanged()) return;
    const { flushPhase, log } = this.#options;
    const bounds = this.#bounds();
    const requested = this.#requestedIndex();
    const given = compactionTarget(log, bounds);
    const needsRoom = given > this.#syncedIndex && log.bytes > (bounds.roomBytes ?? Infinity);
    const isDue =
      given >= log.firstIndex && (needsRoom || isCheckpointDue(given, bounds, flushPhase));
    if (isDue || requested > this.#syncedIndex) this.#options.wantCheckpoint();
    const target = Math.max(given, Math.min(requested, neededFrom(bounds)));
    if (target >= log.firstIndex) log.compact(index(Math.min(target, this.#syncedIndex)));
    this.#returns.compacted();
    if (this.#requests.length > 0) this.#answerRequests();
  }

  /** Whether more of the log may be dropped than the last time. This check is cheap; the bounds need a query. */
  #hasChanged(): boolean {
    const before = this.#compacted;
    const now = {
      lastIndex: this.#options.log.lastIndex,
      syncedIndex: this.#syncedIndex,
      pinnedIndex: this.#sender.pinnedIndex,
      matchIndex: this.#neededAfter(),
      returnIndex: this.#returns.neededIndex,
    };
    this.#compacted = now;
    return (
      this.#requests.length > 0 ||
      before.lastIndex !== now.lastIndex ||
      before.syncedIndex !== now.syncedIndex ||
      before.pinnedIndex !== now.pinnedIndex ||
      before.returnIndex !== now.returnIndex ||
      before.matchIndex !== now.matchIndex
    );
  }

  #requestedIndex(): number {
    return this.#requests.reduce((newest, { through }) => Math.max(newest, through), 0);
  }

  #answerRequests(): void {
    const nowMs = this.#nowMs();
    const isOver = ({ through, untilMs }: CompactionRequest): boolean =>
      through <= this.#syncedIndex || untilMs <= nowMs;
    const over = this.#requests.filter(isOver);
    this.#requests = this.#requests.filter((request) => !isOver(request));
    for (const { done } of over) done();
  }

  /** The last entry that all members and standbys have that this node sends entries to. Null if there are none. */
  #neededAfter(): Index | null {
    const [members, standbys] = [this.#slowestMatch(), this.#options.followedIndex?.() ?? null];
    return members === null || standbys === null
      ? (members ?? standbys)
      : index(Math.min(members, standbys));
  }

  /** On the leader: the lowest match index of the members that answer. Null on other nodes. */
  #slowestMatch(): Index | null {
    const { activity, keepsLogFor, limits, raft, self } = this.#options;
    const { role } = raft;
    if (role.kind !== "leader") return null;
    const nowMs = this.#nowMs();
    let slowest: Index | null = null;
    for (const [id, progress] of role.progress) {
      if (!keepsLogFor(id, progress)) continue;
      const { match } = progress;
      const isLive = id === self || activity.silentMs(id, nowMs) <= limits.snapshotTimeoutMs;
      if (isLive && (slowest === null || match < slowest)) slowest = match;
    }
    return slowest;
  }
}
