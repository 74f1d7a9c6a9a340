/**
 * # Ports
 *
 * A node uses the outside world only through these interfaces. In production they are implemented on the
 * operating system, and in tests by a simulator, which runs whole nodes with simulated time, disks and
 * networks. Nothing else in a node reads a clock or makes a random number.
 *
 * | Interface | Implemented by |
 * |---|---|
 * | `Clock`, `Random` | `cmd/` |
 * | `Network` | `server/replica/peers/`: connections to the other nodes |
 * | `LogStore` | `storage/log/`: the Raft log |
 * | `HardStateStore`, `RepairStore` | `storage/directory/`: small files of a node |
 * | `ReplicaDirectories` | `storage/directory/`: one directory for each replica of a shard |
 * | `KeptCopies`, `SuspensionStore` | `storage/directory/`: what a standby and its source keep over a restart |
 * | `SnapshotStore`, `BackupStore` | `storage/snapshots/` |
 * | `DiskSpace` | `storage/disk/`: free space |
 *
 * The state machine has an interface of its own, `server/state/port/port.ts`.
 *
 * A method that returns "full" has not changed anything because the disk has no space. All other disk
 * errors are thrown, and end the process.
 *
 * A node has five clocks:
 *
 * - `Clock.monotonicMs` never jumps, and is valid only in its process. Use it for timeouts and measurements.
 * - Ticks (`server/replica/loop/ticker.ts`) stop while the process hangs. Use them for Raft, and the silence of peers.
 * - Log time (`server/replica/loop/log-time.ts`) is stamped by the leader, and stops during an outage. Use it for stored durations:
 *   times to live, leases, delays.
 * - Agreed time of day (`server/replica/condition/wall-clocks.ts`) follows most members, and can go back. Use it for stored dates:
 *   deadlines, alarms, schedules.
 * - `Clock.wallMs` may be wrong. Use it for texts for people, and certificates.
 */

import type { ShardLayout } from "../client/wire/shard-key.ts";
import type { PeerIdentity } from "./protocol/peer-identity.ts";
import type { PeerMessage } from "./protocol/peer-message.ts";
import type { Configuration, Member } from "./raft/configuration.ts";
import type { LogEntry, HardState, Index, NodeId, Term } from "./raft/entry.ts";
import type { LogReader } from "./raft/log-view.ts";
import type { ShardStart } from "./state/catalog/catalog.ts";
import type { Limits } from "./limits.ts";
import type { StateMachine } from "./state/port/port.ts";

export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Milliseconds since any point in time. Never decreases and never jumps. */
  monotonicMs(): number;
  /** Milliseconds since 1970, from the system clock, which may be wrong or jump. */
  wallMs(): number;
  /** Calls `run` once, after at least `ms`. The timer does not keep the process alive. */
  after(ms: number, run: () => void): Timer;
  /** Calls `run` every `ms`. Calls that were missed during a pause are not repeated. */
  every(ms: number, run: () => void): Timer;
  /**
   * Calls `run` once, after all input that has already arrived was received, so that it is handled
   * together.
   */
  soon(run: () => void): void;
}

export interface Random {
  /** A number from 0 to less than 1. */
  fraction(): number;
  /** Bytes that cannot be guessed, for ids and nonces. */
  bytes(count: number): Uint8Array;
}

/** Sends messages to the other members. A message may be delayed, lost or delivered twice. */
export interface Network {
  /**
   * Never blocks and never throws. Returns false if the message was not sent, because there is no
   * connection or the outbox is full. If it returns true, the message may still be lost.
   */
  send(to: NodeId, message: PeerMessage): boolean;
  /** Writes all messages since the last flush to the connections. */
  flush(): void;
  /** Whether there is an authenticated connection to `peer` now. */
  isConnected(peer: NodeId): boolean;
  /** The identity of `peer`, from the handshake of its current connection. Null if it is not connected. */
  identityOf(peer: NodeId): PeerIdentity | null;
}

/** Names the two replicas of a shard between which a message travels. */
export interface ReplicaRoute {
  /** The Raft group of the shard. It is not 0. */
  readonly group: number;
  /** Incarnation of the sending replica, 32 hex digits. */
  readonly from: string;
  /** Incarnation of the receiving replica, 32 hex digits. */
  readonly to: string;
}

/** The network of group 0, whose connections also carry the messages of all shards. */
export interface SharedNetwork extends Network {
  /** Works as `send` does, for a replica on the node `to`. */
  sendToReplica(to: NodeId, route: ReplicaRoute, message: PeerMessage): boolean;
}

/** The Raft log on disk. */
export interface LogStore extends LogReader {
  /**
   * Writes consecutive entries. The first index is at most `lastIndex + 1`. Existing entries from that
   * index on are truncated first. The entries are durable after `sync`. "full": none of the entries is in
   * the log.
   */
  append(entries: readonly LogEntry[]): "written" | "full";
  sync(): void;
  /**
   * Like `sync`, but does not block. `done` is called once, perhaps before this call returns, but not after the log was
   * closed. It covers the entries that were appended before this call. Until `done`, no entry is replaced and no other
   * background sync begins. After an error, the log is not used again.
   */
  syncInBackground?(done: (error: Error | null) => void): void;
  /** Whether `append` may be called now, although a background sync is pending. Default: false. */
  readonly appendsDuringSync?: boolean;
  /** To be called often: within a second of a write it is durably noted how far the log is synced. */
  tick(nowMs: number): void;
  /** Deletes old entries up to `through`. Entries are deleted in whole files, so some of them may remain. */
  compact(through: Index): void;
  /** Size of the log on disk. */
  readonly bytes: number;
  /** Returns the index up to which the log must be compacted to have at most `bytesMax` bytes. */
  lastBeyond(bytesMax: number): Index;
}

export interface MeasuredSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** Each file needs an inode. Left out if the file system reports no inodes. */
  readonly inodes?: { readonly free: number; readonly total: number };
}

/** The space on the disk with the node's files. */
export interface DiskSpace {
  /** The free space and the size of the disk. */
  measure(): MeasuredSpace;
  /**
   * Reserves space with a file, so that other programs cannot use it. On a full disk the node releases it
   * for writes that must be possible, for example deletes and checkpoints. All replicas share the file, so a
   * later call with fewer bytes does not shrink it.
   */
  reserve(bytes: number): "reserved" | "full";
  /** Releases a part of the reserved space. Returns false if none is reserved. */
  release(): boolean;
  /** Measures the space under a limit that the file system does not report. Null without such a limit. Call it while the disk is full. */
  measureQuota?(): MeasuredSpace | null;
}

/**
 * The damaged parts of a node's data that are being repaired. Each text describes the damage. Null: not
 * damaged.
 */
export interface Repairs {
  /**
   * The log may lack entries that this node has acknowledged, so the node does not vote
   * (`raft/recovery.ts`).
   */
  readonly log: string | null;
  /** The rows are being rebuilt, and are older than rows that this node has returned before. */
  readonly state: string | null;
}

/** Stores on disk which parts are being repaired, so that the repair continues after a restart. */
export interface RepairStore {
  readonly current: Repairs;
  /** Adds a damaged part. It is durable on return. The first description of a part is kept. */
  add(part: keyof Repairs, detail: string): "noted" | "full";
  /** The repair is complete, and the repaired data is on disk. */
  clear(): void;
}

/** Stores the term and the vote of the node. */
export interface HardStateStore {
  readonly current: HardState;
  /** "saved": the state is durable. "full": `current` is unchanged, and a restart finds the old state or the new one. */
  saveIfRoom(state: HardState): "saved" | "full";
}

/** A complete snapshot file, and the state in it. */
export interface SnapshotInfo {
  /** Id of the file. Another file with an equal state has another id. */
  readonly id: number;
  readonly bytes: number;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly configuration: Configuration;
}

/** Makes backups: copies of the state for users. */
export interface BackupStore {
  /**
   * Begins a backup of the applied state. `layout` is given if the group is one of several shards. "busy": another backup or a
   * snapshot is being made. `spareBytes` returns the space that the backup may still use only to be faster. `madeMs` is the
   * wall clock.
   */
  begin(
    layout?: ShardLayout,
    spareBytes?: () => number,
    madeMs?: number,
  ): BackupMaking | "busy" | "full";
}

/** A backup that is being made. */
export interface BackupMaking {
  /**
   * Writes the next part, about `bytesMax` bytes. "full", and "lost" if the state was replaced by a
   * snapshot: the backup was aborted.
   */
  work(bytesMax: number): "more" | "done" | "full" | "lost";
  /** Size of the file so far. */
  readonly bytes: number;
  /** Reads a part of the backup. Valid after `work` has returned "done". Returns no bytes after the end. */
  read(offset: number, bytesMax: number): Uint8Array;
  /** Deletes the backup. Further calls do nothing. */
  close(): void;
}

/** Names the snapshot of which a replica has received a part. */
export type SnapshotPart = Pick<SnapshotInfo, "id" | "lastIndex" | "lastTerm">;

export interface SnapshotDamage {
  readonly damage: string;
  /** The damage is in the part from which the transfer continued, and not in the file of the sender. */
  readonly isOfPart?: boolean;
}

/**
 * The files of snapshots: one that is made here and sent to followers, and one that is received from the
 * leader. Each method does a bounded amount of work. A restart deletes the snapshot that is
 * sent. It keeps the saved part of the snapshot that is received.
 */
export interface SnapshotStore {
  // ---------------------------------------------------------------- sending

  /** The snapshot that can be sent. Null if there is none. */
  readonly newest: SnapshotInfo | null;
  /** Applied index of the snapshot that is being made. Null if none is. */
  readonly makingIndex: Index | null;
  /** The snapshot is read straight from the state. */
  readonly isFileless?: boolean;
  /**
   * Begins a snapshot of the applied state, or on a full disk of the last flush. Does nothing if a snapshot or a backup is
   * being made. It avoids a file that is larger than `roomBytes`, or than the free space.
   */
  make(roomBytes?: number): "full" | null;
  /** Writes the next part of the snapshot, about `bytesMax` bytes. "full": the snapshot was aborted. */
  work(bytesMax?: number): "more" | "done" | "full";
  /** Reads a part of `newest`. Returns no bytes if a full disk has ended the snapshot. */
  read(offset: number, bytesMax: number): Uint8Array;
  /** Deletes `newest`, and the snapshot that is being made. */
  discard(): void;

  // ---------------------------------------------------------------- receiving

  /** The part that `suspend` or a crash has left. Null while a snapshot is being received. */
  readonly part: SnapshotPart | null;
  /**
   * Begins to receive a snapshot, or continues if a part of the file with this id is here. Returns the
   * number of bytes that are here. Deletes the part of any other snapshot, and every part if the result is "full".
   */
  accept(info: SnapshotInfo): number | "full";
  /** Adds the next bytes of the snapshot. They stay in memory until `build` has processed them. */
  write(data: Uint8Array): void;
  /** `build` has work to do. */
  readonly hasWork: boolean;
  /**
   * Checks the next received bytes, and adds their rows to a new state. "built": the state is complete.
   * "full" or `damage`: the snapshot was dropped. A slice adds one chunk, or reads about `bytesMax` bytes of a resumed state back.
   */
  build(bytesMax?: number): "more" | "built" | "full" | SnapshotDamage;
  /** Makes what `build` has done durable. Waits for the disk. "full" or `damage`: the snapshot was dropped. */
  save(): "saved" | "full" | SnapshotDamage;
  /** Saves, and stops receiving. What was built becomes the `part`. */
  suspend(): void;
  /**
   * Does the writes for `install` that need room, after `build` has returned "built". Call `install` or `drop` before the
   * log is written again. "full": the snapshot was dropped.
   */
  prepareInstall(): "prepared" | "full";
  /**
   * Replaces the state and the log, after `prepareInstall`. The new log is empty and begins
   * after the snapshot. If the process crashes, either the old state and log remain, or the new ones.
   */
  install(): void;
  /** Deletes the snapshot that is being received, or the `part`. */
  drop(): void;
}

export interface CommittedEntry {
  readonly index: Index;
  readonly term: Term;
}

/** Remembers a committed entry over a crash of the process. A power loss may leave an older one, or none. */
export interface CommitStore {
  read(): CommittedEntry | null;
  save(entry: CommittedEntry): void;
}

/** The directory of a replica. `clusterId` is null until it is formed. `detail` names the damage and its repair. */
export type ReplicaDirectory =
  | {
      readonly kind: "found";
      readonly incarnation: string;
      readonly clusterId: string | null;
      readonly members: readonly Member[];
    }
  | { readonly kind: "damaged"; readonly detail: string };

export interface ReplicaForming {
  readonly clusterId: string;
  /** The founders of the shard. */
  readonly members: readonly Member[];
  /** The beginning of the log, if this replica is a founder. Null: it begins empty. */
  readonly start: ShardStart | null;
}

/** The directories of the replicas on this node, by their groups. Each change is durable on return, and atomic. */
export interface ReplicaDirectories {
  groups(): readonly number[];
  /** For messages. */
  pathOf(group: number): string;
  read(group: number): ReplicaDirectory;
  /** Makes an empty directory with a new incarnation. */
  create(group: number): "made" | "full";
  /** Gives an empty directory the files of the group. */
  form(group: number, forming: ReplicaForming): "made" | "full";
  /** Its files must be closed. */
  remove(group: number): void;
}

/** The shard that a directory of a standby belongs to. */
export interface ShardOrigin {
  readonly keyspaceId: number;
  readonly keyspace: string;
  readonly shard: number;
  /** A log that ends here has no data. */
  readonly startIndex: number;
  /** Set if the keyspace has several shards. */
  readonly layout?: ShardLayout;
}

export interface KeptCopy {
  readonly path: string;
  /** Null if it was never noted, or cannot be read. */
  readonly origin: ShardOrigin | null;
}

/** The directories that a standby has set aside (`domains/standby/kept-copies.ts`). Each change is durable on return. */
export interface KeptCopies {
  originOf(group: number): ShardOrigin | null;
  noteOrigin(group: number, origin: ShardOrigin): "made" | "full";
  /** The end of the log of a group whose files are closed. Null if it cannot be read. */
  lastIndexOf(group: number): number | null;
  /** Sets the directory of the group aside. Its files must be closed. */
  keep(group: number): KeptCopy;
  list(): readonly KeptCopy[];
}

/** The names or full names of the standbys that get no entries from this node until an operator resumes them. */
export interface SuspensionStore {
  readonly names: readonly string[];
  /** Durable on return. An empty list needs no space. */
  save(names: readonly string[]): "made" | "full";
}

/** The options of a replica (`replica/loop/replica-options.ts`) that its parts in other folders take too. */
export interface ReplicaPorts {
  readonly self: NodeId;
  /** Features that this version knows. Default: `knownFeatures`. */
  readonly features?: readonly string[];
  readonly limits: Limits;
  readonly clock: Clock;
  readonly random: Random;
  readonly network: Network;
  readonly log: LogStore;
  readonly machine: StateMachine;
  readonly snapshots: SnapshotStore;
  /** The last entry that every standby of this replica has. Null without standbys. Default: null. */
  readonly followedIndex?: () => Index | null;
  /** When the oldest call of an object that has no answer yet began, by the monotonic clock. Default: there is none. */
  readonly oldestCallMs?: () => number | null;
  /** The report of this node for the other members (`replica/members/node-reports.ts`), at most `reportBytesMax` long. Default: it tells nothing. */
  readonly report?: () => Promise<Uint8Array>;
  /** Number of entries whose steps are remembered for traces. Default: `tracedEntries`. */
  readonly tracedEntries?: number;
  /** Logs a sentence about normal operation. Default: it is not logged. */
  readonly inform?: ((text: string) => void) | undefined;
  /** Logs a sentence. A warning about a peer is given once, however often its reason recurs. */
  readonly warn: (text: string) => void;
}

/** Keeps the number of keys for the next start. */
export interface KeyCountStore {
  /** The number of keys in the applied state. Null if the saved number belongs to another state. */
  read(): number | null;
  save(count: number): void;
}
