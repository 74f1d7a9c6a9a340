/**
 * The figures of a replica. `ReplicaStatus` shows its present state: positions in the log, the age of the
 * state, the disk, damage. `ReplicaMeasures` collects durations and counts while the replica runs, for `/metrics`.
 */

import type { DiskShare } from "../sharing/disk-room.ts";
import { Histogram } from "../../base/histogram.ts";
import type { Room } from "../../protocol/peer-message.ts";
import type { Repairs } from "../../ports.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import type { RoleStatus } from "./leadership.ts";
import type { ReplicaParts } from "./replica-options.ts";
import type { Slices } from "./slices.ts";

export type ReplicaStatusOptions = Pick<
  ReplicaParts,
  | "comparison"
  | "conditions"
  | "disk"
  | "freshness"
  | "groupSpace"
  | "hardState"
  | "machine"
  | "maintenance"
  | "quota"
  | "raft"
  | "repairs"
> & { readonly slices: Pick<Slices, "due"> };

export class ReplicaStatus {
  readonly #options: ReplicaStatusOptions;
  /** Entries up to here were in the log when the process started, so they may have been acknowledged. */
  readonly #lastIndexAtStart: Index;

  constructor(options: ReplicaStatusOptions) {
    this.#options = options;
    this.#lastIndexAtStart = options.raft.log.lastIndex;
  }

  /** The term on disk. A newer term in memory may wait for a sync, and a crash would take it back. */
  get savedTerm(): number {
    return this.#options.hardState.current.term;
  }

  get commitIndex(): Index {
    return this.#options.raft.log.commitIndex;
  }

  get firstLogIndex(): Index {
    return this.#options.raft.log.firstIndex;
  }

  get lastLogIndex(): Index {
    return this.#options.raft.log.lastIndex;
  }

  get lastLogTerm(): number {
    return this.#options.raft.log.lastTerm;
  }

  /** Entries after this one may be lost in a power loss. */
  get stableLogIndex(): Index {
    return this.#options.raft.log.stableIndex;
  }

  /** Entries after this one are in memory only. */
  get writtenLogIndex(): Index {
    return this.#options.raft.log.writtenIndex;
  }

  /** The state on disk includes every entry up to here, so the log may be compacted up to here. */
  get checkpointIndex(): Index {
    return this.#options.maintenance.syncedIndex;
  }

  /** On the leader: `peer`'s log equals the leader's up to this index. Null on other replicas. */
  matchIndex(peer: NodeId): Index | null {
    const { role } = this.#options.raft;
    return role.kind === "leader" ? (role.progress.get(peer)?.match ?? null) : null;
  }

  /** Milliseconds since this replica last knew that its applied state was the newest; null: never. */
  get ageMs(): number | null {
    return this.#options.freshness.ageMs;
  }

  /** Whether it is longer ago than `ms` that this replica knew its applied state to be the newest. */
  isOlderThan(ms: number): boolean {
    return this.#options.freshness.isOlderThan(ms);
  }

  /** Whether this replica applies writes about as soon as the leader commits them. */
  get isCaughtUp(): boolean {
    return this.#options.freshness.isCaughtUp && !this.isLeftBehind;
  }

  /** Whether the others have gone on without this replica, because its disk had no room. It rejects requests then. */
  get isLeftBehind(): boolean {
    return this.#options.groupSpace.isLeftBehind;
  }

  /** Whether this replica leads, and accepts all writes although a member lacks space. */
  get writesByMajority(): boolean {
    return this.#options.groupSpace.writesByMajority;
  }

  /** Whether this replica leads, and no majority has room for even a small write. */
  get rejectsAllWrites(): boolean {
    const { groupSpace, raft } = this.#options;
    return raft.role.kind === "leader" && groupSpace.shortage === "full";
  }

  /** Whether the disk of this node has stalled, for this replica or for another one. */
  get hasStalled(): boolean {
    const { conditions, raft } = this.#options;
    return conditions.hasStalled(raft.self);
  }

  /** Whether watchers should continue on another node, because a sickness of this node holds changes back. */
  get isFailing(): boolean {
    const { conditions, raft } = this.#options;
    if (this.isLeftBehind) return true;
    if (conditions.sicknessOf(raft.self) === null) return false;
    // Without a leader, the other nodes may be no better. Clients notice that state themselves.
    return this.hasStalled || (raft.leaderId !== null && !this.isCaughtUp);
  }

  /**
   * Whether the log holds entries from before the start that are not applied yet. They may have been
   * acknowledged. Only a leader can tell, so a key that the state lacks may exist.
   */
  get mayLackAcknowledged(): boolean {
    const { appliedIndex, lastIndex } = this.#options.raft.log;
    return appliedIndex < Math.min(this.#lastIndexAtStart, lastIndex);
  }

  /** The kinds of slices that this replica proposes. Empty unless it leads. */
  get dueSlices(): Slices["due"] {
    return this.#options.slices.due;
  }

  get lacksInodes(): boolean {
    return this.#options.disk.lacksInodes;
  }

  /** The disk of this replica, not of others. */
  get disk(): { readonly freeBytes: number; readonly neededBytes: number; readonly room: Room } {
    const { disk } = this.#options;
    return { freeBytes: disk.freeBytes, neededBytes: disk.neededBytes, room: disk.own };
  }

  get diskShare(): DiskShare {
    return this.#options.disk;
  }

  /** Size of the data, as the quota counts it. */
  get dataBytes(): number {
    return this.#options.machine.dataBytes;
  }

  /** Null if there is no quota. */
  get quotaBytes(): number | null {
    return this.#options.quota.bytes;
  }

  get isOverQuota(): boolean {
    return this.#options.quota.shortage !== null;
  }

  /** Why the group accepts no new data, as far as this replica knows. Null if it has space. */
  get shortage(): "quota" | "disk" | null {
    if (this.isOverQuota) return "quota";
    return this.#options.groupSpace.lacksSpace ? "disk" : null;
  }

  /** Whether the disk has no room for a snapshot that this replica needs, or has to send. */
  get lacksRoomForSnapshot(): boolean {
    const { lackedRoom, lacksRoomToSend } = this.#options.maintenance;
    return lacksRoomToSend || (lackedRoom && !this.isCaughtUp);
  }

  /** Whether this replica makes or sends a snapshot whose file would not fit. */
  get sendsWithoutFile(): boolean {
    return this.#options.maintenance.sendsWithoutFile;
  }

  get othersWithRoom(): NodeId[] {
    return this.#options.groupSpace.othersWithRoom;
  }

  get self(): NodeId {
    return this.#options.raft.self;
  }

  /** On the leader: the members whose snapshots have failed repeatedly. */
  get failing(): readonly NodeId[] {
    return this.#options.maintenance.failing;
  }

  /** Damaged parts that are still being repaired; null if there are none. */
  get repairs(): Repairs | null {
    const { current } = this.#options.repairs;
    return current.log === null && current.state === null ? null : current;
  }

  /** Whether this replica's state may be wrong while no majority can tell. It rejects requests then. */
  get isDoubted(): boolean {
    return this.#options.comparison.isDoubted;
  }

  /** Members whose state differs from the majority's. */
  get differing(): readonly NodeId[] {
    return this.#options.comparison.differing;
  }
}

export class ReplicaMeasures {
  /** Time to make new log entries durable. */
  readonly logSync = new Histogram();
  /** Time from a client's write on this replica to its result, when its entry is committed and applied. */
  readonly commit = new Histogram();
  /** Delays of timers, because the event loop was busy. */
  readonly eventLoopLag = new Histogram();
  /** Elections that gave this replica another leader, or the same leader in a new term. */
  leaderChanges = 0;
  /** Reads that this replica has answered by its read lease, without a message. */
  leaseReads = 0;
  #leaderTerm: number | null = null;

  /** The first leader after the start is no change. Otherwise each restart would look like an election. */
  noteLeader({ leaderId, term }: RoleStatus): void {
    if (leaderId === null || term === this.#leaderTerm) return;
    if (this.#leaderTerm !== null) this.leaderChanges++;
    this.#leaderTerm = term;
  }
}
