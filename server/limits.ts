/**
 * All limits of a node: times, sizes and numbers. `/v1/status` shows them by name, so names are never
 * changed. `docs/limits.md` explains them to users.
 */

import {
  conditionsMax,
  operationsMax,
  rangeRowsMax,
  resultBytesMax,
  queueNameBytesMax,
  leasedKeysMax,
  leaseKeysMax,
} from "./state/commands/transaction.ts";
import { requestKeyBytesMax, ttlMsMax, waitMsMax } from "./state/commands/command.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax } from "./state/commands/row.ts";
import { deadlinesMax, expiredPerEntry } from "./state/keys/deadlines.ts";
import {
  onceResultBytesMax,
  requestKeptMs,
  requestsBytesMax,
  requestsMax,
} from "./state/keys/once.ts";

import type { RaftOptions } from "./raft/raft.ts";

export interface Limits {
  // ---------------------------------------------------------------- Raft

  /** A node starts an election if it hears from no leader for a random time, from this to twice this. */
  readonly electionTimeoutMs: number;
  /** Replaces `electionTimeoutMs` once after a start, and after the connection to the leader broke. */
  readonly firstElectionTimeoutMs: number;
  /** Time between two heartbeats of a leader. */
  readonly heartbeatMs: number;
  /** Time between two heartbeats while the cluster is idle. */
  readonly restHeartbeatMs: number;
  /** Unit of time of the Raft core. */
  readonly tickMs: number;
  /** A write without a result after this time is answered with the outcome `unknown`. */
  readonly requestDeadlineMs: number;
  /** A request is rejected if there is no leader for this time. */
  readonly leaderlessHoldMs: number;

  // ---------------------------------------------------------------- rows, lists and transactions

  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  readonly contentTypeBytesMax: number;
  /** Maximum rows in the answer of a list. */
  readonly listRowsMax: number;
  /** Rows in the answer of a list if the request names no limit. */
  readonly listRowsDefault: number;
  /** Maximum bytes of keys and values in the answer of a list. One row is always returned. */
  readonly listBytesMax: number;
  /** Maximum rows that a count reads before other work gets a turn. */
  readonly countRowsMax: number;
  /** Maximum deleted rows that a list or a count skips before other work gets a turn. */
  readonly listGoneMax: number;
  /** Maximum bytes of a command in the log. */
  readonly commandBytesMax: number;
  /**
   * Maximum bytes of a transaction as JSON, which is larger than in the log because of base64 and escapes.
   */
  readonly transactionBytesMax: number;
  /** Maximum conditions in a transaction. */
  readonly conditionsMax: number;
  /** Maximum operations in each of the two lists of a transaction. */
  readonly operationsMax: number;
  /** Maximum rows that a transaction deletes by ranges, and maximum rows that it reads by ranges. */
  readonly rangeRowsMax: number;
  /** Maximum bytes of values that a transaction reads into its results or appends to. */
  readonly resultBytesMax: number;
  /** Maximum operations in a batch of writes, and maximum keys in a batch of reads. */
  readonly batchOperationsMax: number;
  /** Maximum bytes of a batch as a request. */
  readonly batchBytesMax: number;
  /** Maximum bytes of values in the answer to a batch of reads. One row is always returned. */
  readonly batchReadBytesMax: number;

  // ---------------------------------------------------------------- expiry, leases and idempotency keys

  /** Maximum time to live. */
  readonly ttlMsMax: number;
  /** Maximum rows with a time to live, including leases. */
  readonly deadlinesMax: number;
  /** Maximum rows that are attached to one lease. */
  readonly leaseKeysMax: number;
  /** Maximum rows that are attached to all leases together. */
  readonly leasedKeysMax: number;
  /** Maximum bytes of the name of a lock or an election. */
  readonly queueNameBytesMax: number;
  /** Rows that expire with one log entry. */
  readonly expiredPerEntry: number;
  /** Maximum characters of an idempotency key. */
  readonly requestKeyBytesMax: number;
  /** Maximum stored results of idempotent requests. */
  readonly requestsMax: number;
  /** Maximum bytes of all stored results of idempotent requests. */
  readonly requestsBytesMax: number;
  /** Time for which the result of an idempotent request is available. */
  readonly requestKeptMs: number;
  /** Maximum bytes of the results of one idempotent transaction. */
  readonly onceResultBytesMax: number;

  // ---------------------------------------------------------------- requests that wait

  /** Maximum writes on this node that wait for their result. */
  readonly pendingWritesMax: number;
  /** Maximum bytes of the writes on this node that wait for their result. */
  readonly pendingWriteBytesMax: number;
  /** Maximum reads that wait on this node. */
  readonly pendingReadsMax: number;
  /** Maximum watchers on this node, including reads that wait for a change. */
  readonly watchersMax: number;
  /** Maximum changes that this node stores for watchers that reconnect. */
  readonly watchChangesMax: number;
  /** Maximum bytes of the changes that this node stores for watchers. */
  readonly watchBytesMax: number;
  /** Time between two `progress` messages to a watcher. */
  readonly watchProgressMs: number;
  /** Time between two comparisons of the members' data, while there are writes. `Infinity`: never. */
  readonly compareMs: number;
  /** Maximum time for which a read may wait for a change. */
  readonly changeWaitMsMax: number;
  /** Maximum time for which a read may wait until the node's data is recent enough. */
  readonly recencyWaitMsMax: number;

  // ---------------------------------------------------------------- replication

  /** Maximum bytes of entries in one message to a node. */
  readonly appendBytesMax: number;
  /**
   * Bytes of entries that followers that lag behind get in each tick, while there are writes. If clients
   * write a lot, the followers get more (`server/raft/catch-up.ts`).
   */
  readonly catchUpTickBytes: number;
  /** Maximum appends to one node that are not answered yet. */
  readonly inflightMessagesMax: number;
  /** Maximum bytes of the appends to one node that are not answered yet. */
  readonly inflightBytesMax: number;
  /** A leader rejects writes while it has this many bytes of uncommitted entries. */
  readonly uncommittedBytesMax: number;
  /** Maximum messages of other nodes that wait to be processed. Further messages are dropped. */
  readonly inboxMessagesMax: number;

  // ---------------------------------------------------------------- from the log to SQLite

  /** Maximum bytes of entries that are read from the log at once to apply them. */
  readonly applyBytesMax: number;
  /** Applied changes are flushed to SQLite after this many bytes of entries. */
  readonly flushBytes: number;
  /**
   * Applied changes are flushed at the latest after this time. After a crash they are applied again from
   * the log.
   */
  readonly flushMs: number;
  /**
   * Applied changes are flushed, and a checkpoint follows, after they concern this many database pages, if
   * the changed rows are scattered over the whole database. Then waiting for more changes saves no writes.
   */
  readonly flushPages: number;
  /**
   * Rows that are flushed at a time before other work gets a turn. If clients write a lot, more are
   * flushed.
   */
  readonly flushRows: number;
  /** Start a checkpoint before this many database bytes are unsynced. */
  readonly checkpointBytes: number;
  /** Start a checkpoint if no entry was applied for this time. */
  readonly checkpointIdleMs: number;
  /** Unused bytes of the database file that are released in a tick, if much of the file is unused. */
  readonly shrinkTickBytes: number;
  /** Start a checkpoint after this many bytes were released, because it makes the file shorter. */
  readonly shrinkBytes: number;

  // ---------------------------------------------------------------- disk space

  /**
   * If a voter has less free space than this, the cluster rejects writes that need space. At least the size
   * of the data, so that a snapshot fits, and at most an eighth of the disk.
   */
  readonly diskFreeBytesMin: number;
  /**
   * Size of the file that reserves space for writes that must be possible on a full disk. At most 1/32 of
   * the disk.
   */
  readonly diskReserveBytes: number;
  /** Time between two checks of the free space, and between two attempts to write to a full disk. */
  readonly diskCheckMs: number;

  // ---------------------------------------------------------------- log compaction and snapshots

  /** Maximum entries that stay in the log for followers that reconnect. */
  readonly logEntriesMax: number;
  /**
   * Bytes of these entries that always may stay in the log. More than this stays only up to half the size
   * of the data, because a snapshot is cheaper then.
   */
  readonly logTailBytesMin: number;
  /** Maximum bytes of the log that are kept for followers, or the size of the data if that is more. */
  readonly logBytesMax: number;
  /** Bytes of a snapshot in one message. */
  readonly snapshotChunkBytes: number;
  /** Maximum bytes of a snapshot to one follower that are not acknowledged yet. */
  readonly snapshotWindowBytes: number;
  /** Maximum bytes of snapshots that are sent in a tick, to all followers together. */
  readonly snapshotTickBytes: number;
  /** Maximum bytes of snapshots that are sent in a tick while clients write, if there is time. */
  readonly snapshotLeisureBytes: number;
  /** Maximum steps of work on snapshots in a tick. A step is 128 KiB or one row. */
  readonly snapshotTickSteps: number;
  /** If the steps take longer than this, the rest waits for the next tick. */
  readonly snapshotTickMs: number;
  /** Maximum followers that get a snapshot at the same time. */
  readonly snapshotTransfersMax: number;
  /** Parts of a snapshot that are not acknowledged after this time are sent again. */
  readonly snapshotRetryMs: number;
  /** A transfer of a snapshot is aborted if the follower does not answer for this time. */
  readonly snapshotTimeoutMs: number;
  /** Time for which a snapshot is kept after its last transfer. */
  readonly snapshotKeptMs: number;

  // ---------------------------------------------------------------- members

  /** Maximum entries that a learner may lack when it is promoted. */
  readonly caughtUpEntries: number;
  /** A node that asks to join counts as present for this time after its last request. */
  readonly knockKeptMs: number;
  /**
   * If a node returns with a new data directory, the old one is retired after the new one was present, and
   * the old one absent, for this time. The wait gives the operator time to notice a wrong directory,
   * because retiring is final.
   */
  readonly takeInMs: number;
}

const commandBytesMax = 4 << 20;

export const defaultLimits: Limits = {
  electionTimeoutMs: 1_000,
  firstElectionTimeoutMs: 250,
  heartbeatMs: 100,
  restHeartbeatMs: 200,
  tickMs: 25,
  requestDeadlineMs: 5_000,
  leaderlessHoldMs: 2_000,
  keyBytesMax,
  valueBytesMax,
  contentTypeBytesMax,
  listRowsMax: 10_000,
  listRowsDefault: 1_000,
  listBytesMax: 4 << 20,
  countRowsMax: 10_000,
  listGoneMax: 10_000,
  commandBytesMax,
  transactionBytesMax: 2 * commandBytesMax,
  conditionsMax,
  operationsMax,
  rangeRowsMax,
  resultBytesMax,
  batchOperationsMax: operationsMax,
  batchBytesMax: 1 << 20,
  batchReadBytesMax: 4 << 20,
  ttlMsMax,
  deadlinesMax,
  leaseKeysMax,
  leasedKeysMax,
  queueNameBytesMax,
  expiredPerEntry,
  requestKeyBytesMax,
  requestsMax,
  requestsBytesMax,
  requestKeptMs,
  onceResultBytesMax,
  pendingWritesMax: 16_384,
  pendingWriteBytesMax: 64 << 20,
  pendingReadsMax: 65_536,
  watchersMax: 1_250,
  watchChangesMax: 65_536,
  watchBytesMax: 8 << 20,
  watchProgressMs: 5_000,
  compareMs: 1_000,
  changeWaitMsMax: waitMsMax,
  recencyWaitMsMax: 60_000,
  appendBytesMax: 1 << 20,
  catchUpTickBytes: 128 << 10,
  inflightMessagesMax: 256,
  inflightBytesMax: 16 << 20,
  uncommittedBytesMax: 64 << 20,
  applyBytesMax: 2 << 20,
  flushBytes: 4 << 20,
  flushMs: 15_000,
  flushPages: 1_000,
  flushRows: 16,
  checkpointBytes: 24 << 20,
  diskFreeBytesMin: 64 << 20,
  diskReserveBytes: 4 << 20,
  diskCheckMs: 500,
  shrinkTickBytes: 256 << 10,
  shrinkBytes: 32 << 20,
  checkpointIdleMs: 5_000,
  logEntriesMax: 65_536,
  logTailBytesMin: 4 << 20,
  logBytesMax: 64 << 20,
  snapshotChunkBytes: 128 << 10,
  snapshotWindowBytes: 2 << 20,
  snapshotTickBytes: 512 << 10,
  snapshotLeisureBytes: 128 << 10,
  snapshotTickSteps: 8,
  snapshotTickMs: 4,
  snapshotTransfersMax: 2,
  snapshotRetryMs: 1_000,
  snapshotTimeoutMs: 10_000,
  snapshotKeptMs: 30_000,
  caughtUpEntries: 1_000,
  knockKeptMs: 6_000,
  takeInMs: 2_000,
  inboxMessagesMax: 100_000,
};

const goldenRatio = 0.618_034;

/**
 * The limits after which a node flushes to SQLite, a little different on each node.
 *
 * All nodes apply the same entries. With equal limits they would flush at the same time, and no majority
 * would have its disks free for new entries. Multiples of the golden ratio are far apart for any few
 * successive ids (Knuth, TAOCP 3, §6.4).
 */
export function flushLimitsOf(self: number): Pick<Limits, "flushBytes" | "flushPages"> {
  const part = 1 - ((self * goldenRatio) % 1) / 5;
  const { flushBytes, flushPages } = defaultLimits;
  return {
    flushBytes: Math.floor(part * flushBytes),
    flushPages: Math.floor(part * flushPages),
  };
}

/** The limits as `/v1/status` shows them. Programs may read names that earlier versions had, so these stay. */
export const shownLimits = (limits: Limits): Readonly<Record<string, number>> => ({
  ...limits,
  commitBytes: limits.flushBytes,
  commitMs: limits.flushMs,
  commitPages: limits.flushPages,
  commitRows: limits.flushRows,
});

/** The limits for the Raft core. It counts time in ticks. */
export const raftLimits = (limits: Limits) =>
  ({
    electionTicks: ticksIn(limits.electionTimeoutMs, limits),
    firstElectionTicks: ticksIn(limits.firstElectionTimeoutMs, limits),
    heartbeatTicks: ticksIn(limits.heartbeatMs, limits),
    restHeartbeatTicks: ticksIn(limits.restHeartbeatMs, limits),
    commitWaitTicks: 1,
    appendBytesMax: limits.appendBytesMax,
    catchUpTickBytes: limits.catchUpTickBytes,
    inflight: { messagesMax: limits.inflightMessagesMax, bytesMax: limits.inflightBytesMax },
    uncommittedBytesMax: limits.uncommittedBytesMax,
  }) satisfies Partial<RaftOptions>;

const ticksIn = (ms: number, { tickMs }: Limits): number => Math.round(ms / tickMs);
