/**
 * All limits of a node: times, sizes and numbers. `/v1/status` shows them by name, so a name of the manual never
 * changes. `npm run reference` copies those that concern users, with their comments, into `docs/reference/limits.md`.
 */

import {
  conditionsMax,
  operationsMax,
  /** Maximum keys that a transaction deletes by ranges, and maximum keys that it reads by ranges. */
  rangeRowsMax,
  resultBytesMax,
  queueNameBytesMax,
  /** Maximum keys of all leases together. */
  leasedKeysMax,
  /** Maximum keys of one lease. */
  leaseKeysMax,
} from "./state/commands/transaction.ts";
import { requestKeyBytesMax, ttlMsMax, waitMsMax } from "./state/commands/command.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax } from "./state/commands/row.ts";
import { deadlinesMax } from "./state/earlier/deadline-limit.ts";
import { requestsMax } from "./state/earlier/earlier-requests.ts";
import { expiredPerEntry } from "./state/rows/deadlines.ts";
import { onceResultBytesMax, requestsBytesMax, smallResultBytesMax } from "./state/keys/once.ts";
import { requestKeptMs, shortRequestKeptMs } from "./state/port/stored-requests.ts";

import type { RaftOptions } from "./raft/raft.ts";

const commandBytesMax = 4 << 20;

const defaults = {
  // ---------------------------------------------------------------- Raft

  /** A node starts an election if it hears from no leader for a random time, from this to 1.5 times this. */
  electionTimeoutMs: 1_000,
  /** Replaces `electionTimeoutMs` once after a start, and after the connection to the leader broke. */
  firstElectionTimeoutMs: 250,
  /** Time between two heartbeats of a leader. */
  heartbeatMs: 100,
  /** Time between two heartbeats while the cluster is idle. */
  restHeartbeatMs: 200,
  /** Time for which a leader's read lease holds after the leader has asked for it. Equal on all nodes. */
  readLeaseMs: 200,
  /** Unit of time of the Raft core. */
  tickMs: 25,
  /** A write without a result after this time is answered with the outcome `unknown`. */
  requestDeadlineMs: 5_000,
  /** A request is rejected if there is no leader for this time. */
  leaderlessHoldMs: 2_000,
  /** A node that has lost the leadership through a fault gets it back after this time without faults. */
  leaderQuietMs: 10_000,
  /** Each further loss doubles `leaderQuietMs`, up to this time. Losses are forgotten after twice this time. */
  leaderQuietMsMax: 320_000,

  // ---------------------------------------------------------------- rows, lists and transactions

  /** Maximum bytes of a key. */
  keyBytesMax,
  /** Maximum bytes of a value. */
  valueBytesMax,
  /** Maximum characters of a content type. */
  contentTypeBytesMax,
  /** Maximum keys in one response of a list. */
  listRowsMax: 10_000,
  /** Keys in one response of a list if the request names no limit. */
  listRowsDefault: 1_000,
  /** Maximum bytes of keys and values in one response of a list. One key is always returned. */
  listBytesMax: 4 << 20,
  /** Maximum rows that a count reads before other work gets a turn. */
  countRowsMax: 10_000,
  /** Maximum deleted rows that a list or a count skips before other work gets a turn. */
  listGoneMax: 10_000,
  /** Maximum bytes of a transaction, or of another command, in the log. */
  commandBytesMax,
  /**
   * Maximum bytes of a transaction as JSON, which is larger than in the log because of base64 and escapes.
   */
  transactionBytesMax: 2 * commandBytesMax,
  /** Maximum conditions in a transaction. */
  conditionsMax,
  /** Maximum operations in each of the two lists of a transaction. */
  operationsMax,
  /** Maximum rows that a transaction deletes by ranges, and maximum rows that it reads by ranges. */
  rangeRowsMax,
  /** Maximum bytes of values that a transaction reads into its results or appends to. */
  resultBytesMax,
  /** Maximum operations in a batch of writes, and maximum keys in a batch of reads. */
  batchOperationsMax: operationsMax,
  /** Maximum bytes of a batch as a request. */
  batchBytesMax: 1 << 20,
  /** Maximum bytes of values in the response to a batch of reads or queries. One result is always returned. */
  batchReadBytesMax: 4 << 20,
  /** Maximum jobs in a batch. */
  jobBatchMax: operationsMax,
  /** Maximum bytes of the values of the jobs that one batch takes. */
  jobBatchBytesMax: valueBytesMax,
  /** Maximum requests with `KV-Wait` that wait for a job, for each replica. Further requests do not wait. */
  heldTakesMax: 256,

  // ---------------------------------------------------------------- expiry, leases and idempotency keys

  /** Maximum time to live. */
  ttlMsMax,
  /** Maximum keys with a time to live, including leases, in the replay of entries of earlier releases. New writes have no maximum. */
  deadlinesMax,
  /** Maximum rows that are attached to one lease. */
  leaseKeysMax,
  /** Maximum rows that are attached to all leases together. */
  leasedKeysMax,
  /** Maximum bytes of the name of a lock or an election. */
  queueNameBytesMax,
  /** Rows that expire with one log entry. */
  expiredPerEntry,
  /** Maximum characters of an idempotency key. */
  requestKeyBytesMax,
  /** Maximum stored idempotency keys in the replay of entries of earlier releases. New writes have no maximum. */
  requestsMax,
  /** Maximum bytes of the large results of idempotent requests, for each of the two lives of a key. */
  requestsBytesMax,
  /** Time for which the result of an idempotent request is available. */
  requestKeptMs,
  /** Time for which an idempotency key with a short life is kept at least. */
  shortRequestKeptMs,
  /** Maximum bytes of a result that is kept for as long as its idempotency key. */
  smallResultBytesMax,
  /** Maximum bytes of the results of one idempotent transaction. */
  onceResultBytesMax,

  // ---------------------------------------------------------------- requests that wait

  /** Maximum writes on this node that wait for their result. */
  pendingWritesMax: 16_384,
  /** Maximum bytes of the writes on this node that wait for their result. */
  pendingWriteBytesMax: 64 << 20,
  /** Maximum reads that wait on this node. */
  pendingReadsMax: 65_536,
  /** Maximum bytes of the responses that this node builds, or that wait for a client or for a relaying node. */
  responseBytesMax: 128 << 20,
  /**
   * A read that finds no room for its response within this time is rejected. By default, a client waits a third of 10 s for each
   * of three nodes. After a longer wait it would report a timeout, and not the lack of memory.
   */
  responseWaitMs: 3_000,
  /** While reads wait for room, a client that reads nothing of its response for this time is disconnected. */
  responseStallMs: 5_000,
  /** Maximum watchers on this node, including reads that wait for a change. Readers of streams leave a fifth of the places free. */
  watchersMax: 8_000,
  /** Maximum time for which a long poll of a stream waits for a message. */
  streamPollMs: 15_000,
  /** Maximum bytes in one page of a stream. One append is always returned. */
  streamPageBytesMax: 1 << 20,
  /** Maximum changes that this node keeps in memory for watchers. */
  watchChangesMax: 65_536,
  /** Maximum bytes of the changes that this node keeps in memory for watchers. */
  watchBytesMax: 8 << 20,
  /** Time between two `progress` messages to a watcher. */
  watchProgressMs: 5_000,
  /** Time between two comparisons of the members' data, while there are writes. `Infinity`: never. */
  compareMs: 1_000,
  /** Maximum time for which a read, a lock or a `take` of a job may wait for a change. */
  changeWaitMsMax: waitMsMax,
  /** Maximum time for which a read may wait until the node's data is recent enough. */
  recencyWaitMsMax: 60_000,

  // ---------------------------------------------------------------- the history on disk

  /** Time for which this node stores changes and the values that they replaced. */
  historyMs: 86_400_000,
  /** Maximum bytes of the history. 0: the node stores none. */
  historyBytesMax: 1_000_000_000,
  /** Maximum part of the disk for the history. */
  historyDiskPercent: 10,
  /** Changes after which a file of the history is complete. Its index is in memory until then. */
  historySegmentChanges: 16_384,
  /** Keys of the index of a complete file that are sorted or stored before other work gets a turn. If clients write a lot, a slice has more. */
  historySealKeys: 512,
  /** Bytes of replaced rows that are copied into the history before other work gets a turn. */
  historyTurnBytes: 4 << 20,

  // ---------------------------------------------------------------- replication

  /** Maximum bytes of entries in one message to a node. */
  appendBytesMax: 1 << 20,
  /**
   * Bytes of entries that followers that lag behind get in each tick, while there are writes. If clients
   * write a lot, the followers get more (`server/raft/catch-up.ts`).
   */
  catchUpTickBytes: 128 << 10,
  /** Maximum appends to one node that are not answered yet. */
  inflightMessagesMax: 256,
  /** Maximum bytes of the appends to one node that are not answered yet. */
  inflightBytesMax: 16 << 20,
  /** A leader rejects writes while it has this many bytes of uncommitted entries. */
  uncommittedBytesMax: 64 << 20,

  // ---------------------------------------------------------------- from the log to SQLite

  /** Maximum bytes of entries that are read from the log at once to apply them. */
  applyBytesMax: 2 << 20,
  /** Applied changes are flushed to SQLite after this many bytes of entries. */
  flushBytes: 4 << 20,
  /** Applied changes are flushed after this many changes of rows. It bounds their memory, and the time to apply them again after a crash. */
  flushChanges: 40_000,
  /**
   * While the changed rows are small and the disk has plenty of space, `flushBytes`, `flushPages` and `checkpointBytes` count
   * this many times, so that more rows share a page. SQLite's cache grows by this factor too.
   */
  flushFactor: 3,
  /**
   * Applied changes are flushed at the latest after this time. After a crash they are applied again from
   * the log.
   */
  flushMs: 15_000,
  /**
   * Applied changes are flushed, and a checkpoint follows, after they concern this many database pages, if
   * the changed rows are scattered over the whole database. Then waiting for more changes saves no writes.
   */
  flushPages: 1_000,
  /**
   * Rows that are flushed at a time before other work gets a turn. If clients write a lot, more are
   * flushed.
   */
  flushRows: 16,
  /** Start a checkpoint before this many database bytes are unsynced. */
  checkpointBytes: 24 << 20,

  // ---------------------------------------------------------------- disk space and idle time

  /**
   * Unless a majority of the voters has this much free space, the cluster rejects writes that need space. At least the size
   * of the data, so that a snapshot fits, and at most an eighth of the disk.
   */
  diskFreeBytesMin: 64 << 20,
  /**
   * Space reserved for deletes on a full disk. The largest pending checkpoint is added. In total, at most 1/32 of
   * the disk.
   */
  diskReserveBytes: 4 << 20,
  /** Time between two checks of the free space, and between two attempts to write to a full disk. */
  diskCheckMs: 500,
  /** Maximum unused bytes of the database file that are released in a tick, if much of the file is unused. */
  shrinkTickBytes: 256 << 10,
  /** Start a checkpoint after this many bytes were released, because it makes the file shorter. */
  shrinkBytes: 32 << 20,
  /** Start a checkpoint if no entry was applied for this time. */
  checkpointIdleMs: 5_000,

  // ---------------------------------------------------------------- log compaction and snapshots

  /** Maximum entries that stay in the log for followers that reconnect. */
  logEntriesMax: 65_536,
  /** Bytes that may always stay in the log for followers. More stays only up to half the size of the data, because a snapshot is cheaper then. */
  logTailBytesMin: 4 << 20,
  /** Maximum bytes of the log that are kept for followers, or the size of the data if that is more. After a snapshot, up to 8 times that. */
  logBytesMax: 64 << 20,
  /** Bytes of a snapshot in one message. */
  snapshotChunkBytes: 128 << 10,
  /** Maximum bytes of a snapshot to one follower that are not acknowledged yet. Under heavy writes, up to four times that. */
  snapshotWindowBytes: 2 << 20,
  /** Bytes of snapshots that are sent in a tick while no client writes, to all followers together. */
  snapshotTickBytes: 512 << 10,
  /** Bytes of snapshots that are sent in a tick while clients write, or four times what they write if that is more. Rare writes that do not have to wait allow `snapshotTickBytes`. */
  snapshotLeisureBytes: 128 << 10,
  /** Maximum slices of work on snapshots in a tick. A slice is at most 128 KiB or one row. */
  snapshotTickSteps: 64,
  /** If a slice of making a snapshot takes longer than this, the next slices are smaller. */
  snapshotTickMs: 4,
  /** Maximum followers that get a snapshot at the same time. */
  snapshotTransfersMax: 2,
  /** Parts of a snapshot that are not acknowledged after this time are sent again. */
  snapshotRetryMs: 1_000,
  /** A transfer of a snapshot is aborted if the follower does not answer for this time. */
  snapshotTimeoutMs: 10_000,
  /** Time for which a snapshot is kept after its last transfer. */
  snapshotKeptMs: 30_000,
  /** The receiver of a snapshot makes its progress durable at this interval, or less often if its disk is slow. */
  snapshotSaveMs: 500,
  /** Time for which both sides keep what they have of an interrupted transfer, so that it can continue. */
  snapshotResumeMs: 600_000,

  // ---------------------------------------------------------------- members

  /** Maximum entries that a learner may lack when it is promoted. */
  caughtUpEntries: 1_000,
  /** A node that asks to join counts as present for this time after its last request. */
  knockKeptMs: 6_000,
  /**
   * If a node returns with a new data directory, the old one is retired after the new one was present, and
   * the old one absent, for this time. The wait gives the operator time to notice a wrong directory,
   * because retiring is final.
   */
  takeInMs: 2_000,
  /** Maximum messages of other nodes that wait to be processed. Further messages are dropped. */
  inboxMessagesMax: 100_000,
};

export type Limits = Readonly<typeof defaults>;
export const defaultLimits: Limits = defaults;

const goldenRatio = 0.618_034;

/** A number from 0 to less than 1. Multiples of the golden ratio are far apart for any few successive ids (Knuth, TAOCP 3, §6.4). */
export const scattered = (id: number): number => (id * goldenRatio) % 1;

/**
 * The limits after which a node flushes to SQLite, a little different on each node.
 *
 * All nodes apply the same entries. With equal limits they would flush at the same time, and no majority
 * would have its disks free for new entries. `server/replica/loop/flush-times.ts` keeps the flushes after `flushMs` apart.
 */
export function flushLimitsOf(
  self: number,
): Pick<Limits, "flushBytes" | "flushChanges" | "flushPages"> {
  const part = 1 - scattered(self) / 5;
  const { flushBytes, flushChanges, flushPages } = defaultLimits;
  return {
    flushBytes: Math.floor(part * flushBytes),
    flushChanges: Math.floor(part * flushChanges),
    flushPages: Math.floor(part * flushPages),
  };
}

/** The limits for the Raft core. It counts time in ticks. */
export const raftLimits = (limits: Limits) =>
  ({
    electionTicks: ticksIn(limits.electionTimeoutMs, limits),
    firstElectionTicks: ticksIn(limits.firstElectionTimeoutMs, limits),
    silenceTicksMax: ticksIn(1.5 * limits.electionTimeoutMs, limits),
    heartbeatTicks: ticksIn(limits.heartbeatMs, limits),
    restHeartbeatTicks: ticksIn(limits.restHeartbeatMs, limits),
    commitWaitTicks: 1,
    appendBytesMax: limits.appendBytesMax,
    catchUpTickBytes: limits.catchUpTickBytes,
    inflight: { messagesMax: limits.inflightMessagesMax, bytesMax: limits.inflightBytesMax },
    uncommittedBytesMax: limits.uncommittedBytesMax,
  }) satisfies Partial<RaftOptions>;

const ticksIn = (ms: number, { tickMs }: Limits): number => Math.round(ms / tickMs);
