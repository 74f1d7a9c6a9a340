/**
 * Aimed runs: `npm run sim -- nodes --aim NAME`. Some states need several rare events at once, so few plain seeds reach
 * them. An *aim* replaces some of the options that a seed has drawn, so that most seeds reach such a state. The cluster,
 * the faults and the checks are those of every other run.
 *
 * The tests run each aim without a bug, until it has reached its states. A planted bug may name the aim that finds it.
 * `test/lab/client/aims.ts` has the aims for the client library.
 */

import { defaultLimits } from "../../server/limits.ts";
import { drawOptions, type SimFault, type SimOptions } from "./options.ts";

type Aimed = Partial<Omit<SimOptions, "faults" | "limits">> & {
  readonly faults: readonly SimFault[];
  readonly limits?: Partial<SimOptions["limits"]>;
};

/** Three nodes and a few plain clients. Other load would take most of the processor time. */
const small = ({ limits }: SimOptions) =>
  ({
    nodeCount: 3,
    spareCount: 0,
    operatorEveryMs: 0,
    upgradeEveryMs: 0,
    repeatsRequests: false,
    sessions: 0,
    watchers: 0,
    waitingReaders: 0,
    callers: 0,
    leaps: false,
    clients: 3,
    thinkMs: limits.electionTimeoutMs / 4,
    quietMs: 0,
    faultEveryMs: 2 * limits.electionTimeoutMs,
    durationMs: 40 * limits.electionTimeoutMs,
    callsMax: 1_000,
  }) satisfies Partial<SimOptions>;

/** Callers need a watcher, because their answers are compared with the recorded changes. */
const manyCallers = { watchers: 1, callers: 6, clients: 1 } as const;

/** With these limits, a node that was disconnected soon needs a snapshot. */
const shortLog = {
  logEntriesMax: 2,
  logTailBytesMin: 500,
  logBytesMax: 1_000,
  checkpointBytes: 100,
};
const smallSegments = { segmentBytes: 300, preallocateBytes: 512, cacheBytes: 1_000 };

/** All features are in force from the start. */
const newerVersion = { firstVersion: "newer", historyVersions: ["newer"] } as const;

const aims = {
  /** Nodes lose their peers while the cluster is idle. */
  rests: ({ limits }) => ({
    faults: ["partition", "isolatedLeaders"],
    busyMs: limits.electionTimeoutMs,
    quietMs: 12 * limits.electionTimeoutMs,
    watchers: 3,
  }),
  /** Files are damaged or replaced, and the node starts with them. */
  damage: () => ({ faults: ["bitRot", "logPutBack", "kill", "crashesAtNames"] }),
  /** A log is replaced by a shorter one that still has all entries of the saved state. */
  "old-logs": ({ limits }) => ({
    faults: ["logPutBack"],
    faultEveryMs: limits.electionTimeoutMs,
    limits: {
      flushMs: 3 * limits.electionTimeoutMs,
      flushRows: defaultLimits.flushRows,
      flushBytes: defaultLimits.flushBytes,
      checkpointBytes: defaultLimits.checkpointBytes,
    },
  }),
  /** The power fails right after the disk has damaged the newest write, before other files record that write. */
  "last-writes": ({ limits }) => ({
    faults: ["misdirectedVote", "misdirectedRecord", "rottenRecord", "handOver"],
    faultEveryMs: limits.electionTimeoutMs,
  }),
  /** Leaders are isolated with entries that the next leader replaces, and nodes crash meanwhile. */
  conflicts: () => ({ faults: ["isolatedLeaders", "crashesAtNames", "crashInDiskOperation"] }),
  /** Leaders fail while disks are full. */
  "full-disks": ({ limits }) => ({
    faults: ["fullDisk", "isolatedLeaders", "kill"],
    faultEveryMs: limits.electionTimeoutMs,
    limits: { diskFreeBytesMin: 0, diskReserveBytes: 0 },
  }),
  /** Nodes fall behind a short log, and their snapshots are damaged. */
  snapshots: () => ({
    faults: ["snapshotRot", "partition", "kill"],
    limits: shortLog,
    logSizes: smallSegments,
  }),
  /** Snapshots take long, and their receivers restart meanwhile. The log keeps the entries after a snapshot. */
  "slow-snapshots": ({ limits }) => ({
    faults: ["interruptedSnapshot"],
    faultEveryMs: 12 * limits.electionTimeoutMs,
    clients: 1,
    keys: 5,
    valueBytesMax: 600,
    limits: {
      ...shortLog,
      logBytesMax: defaultLimits.logBytesMax,
      snapshotChunkBytes: 40,
      snapshotWindowBytes: 50,
      snapshotTickBytes: 40,
      snapshotTimeoutMs: 2 * limits.electionTimeoutMs,
    },
    logSizes: smallSegments,
  }),
  /** Disk operations fail, and logs are synced in the background. */
  "failed-syncs": ({ limits }) => ({
    faults: ["diskErrors"],
    faultEveryMs: limits.electionTimeoutMs,
    backgroundSyncShare: 1,
  }),
  /** Syncs take several ticks. Meanwhile other nodes commit and compact, and the power fails. */
  "pending-syncs": ({ limits }) => ({
    faults: ["powerLoss", "slowSyncs", "hangingSyncs", "partition", "handOver"],
    thinkMs: limits.tickMs,
    callsMax: 500,
    backgroundSyncShare: 1,
    backgroundSyncMs: 2 * limits.tickMs,
    limits: shortLog,
    logSizes: smallSegments,
  }),
  /** Syncs take so long that another leader sends conflicting entries meanwhile. */
  "syncs-across-terms": ({ limits }) => ({
    faults: ["isolatedLeaders", "handOver", "powerLoss"],
    nodeCount: 5,
    faultEveryMs: limits.electionTimeoutMs,
    backgroundSyncShare: 0.5,
    backgroundSyncMs: limits.electionTimeoutMs,
  }),
  /** Nodes have no cache of their log, so they find a damaged record while they run. */
  "uncached-logs": ({ limits }) => ({
    faults: ["misdirectedWrites"],
    faultEveryMs: limits.electionTimeoutMs,
    logSizes: { ...smallSegments, cacheBytes: 0 },
  }),
  /** Clients wait for locks with leases that expire during an election. */
  "short-leases": ({ limits }) => ({
    faults: ["isolatedLeaders"],
    faultEveryMs: 6 * limits.electionTimeoutMs,
    clients: 1,
    sessions: 5,
    leaseMs: 0.3 * limits.electionTimeoutMs,
  }),
  /** Nodes lose their history by snapshots and damage, and copy it from each other. */
  "history-copies": ({ limits }) => ({
    faults: ["wipe", "partition", "kill", "powerLoss", "bitRot", "lossyNetwork", "fullDisk"],
    copiesHistory: true,
    watchers: 3,
    limits: {
      logEntriesMax: 30,
      logTailBytesMin: 500,
      logBytesMax: 20_000,
      checkpointBytes: 2_000,
      historyBytesMax: limits.historyBytesMax || 50_000,
    },
    logSizes: { segmentBytes: 1_000, preallocateBytes: 512, cacheBytes: 1_000 },
  }),
  /** A deposed leader still gets reads, and old messages of its followers. */
  "late-answers": ({ limits }) => ({
    faults: ["lateAnswers"],
    faultEveryMs: 4 * limits.electionTimeoutMs,
    clients: 10,
    keys: 1,
  }),
  /** Many clients try the cases of transactions, listings, leases and elections, with few faults. */
  cases: ({ limits }) => ({
    ...manyCallers,
    faults: ["handOver"],
    leaseMs: 3 * limits.electionTimeoutMs,
  }),
  /** Listings and counts take several steps, at nodes that lag behind. */
  pages: () => ({
    ...manyCallers,
    faults: ["slowLinks"],
    valueBytesMax: 600,
    limits: { countRowsMax: 2, listBytesMax: 400 },
  }),
  /** Wall clocks jump while keys and leases wait for their expiry. */
  "wall-clocks": () => ({ faults: ["wallClockJumps", "handOver"], sessions: 3, watchers: 1 }),
  /** The log time leaps by days, so that stored responses expire. */
  leaps: () => ({ ...manyCallers, ...newerVersion, faults: ["clockDrift"], leaps: true }),
  /** Reads wait for changes and revisions at nodes that lag behind. */
  "waiting-reads": ({ limits }) => ({
    faults: ["slowLinks", "partition", "stateDamage"],
    watchers: 1,
    waitingReaders: 8,
    thinkMs: limits.electionTimeoutMs / 8,
  }),
  /** Followers are always behind, watchers get one change at a time, and the history is often compacted. */
  "slow-network": ({ limits }) => ({
    faults: ["partition"],
    faultEveryMs: 8 * limits.electionTimeoutMs,
    latencyMs: limits.electionTimeoutMs / 8,
    keys: 1,
    watchers: 12,
    waitingReaders: 24,
    forgetEveryMs: 4 * limits.electionTimeoutMs,
    watcherLimits: { queuedMax: 1_024, batchBytesMax: 1, scanMax: 50 },
    limits: { watchersMax: 1_000, watchProgressMs: limits.electionTimeoutMs / 5 },
  }),
  /** Reads arrive while a node waits for the snapshot that replaces its damaged state. */
  repairs: () => ({
    faults: ["stateDamage"],
    watchers: 1,
    waitingReaders: 12,
    limits: { ...shortLog, snapshotChunkBytes: 40, snapshotTickBytes: 200 },
    logSizes: smallSegments,
  }),
  /** The members change all the time, and so do the leaders. */
  members: ({ limits }) => ({
    faults: ["isolatedLeaders", "wipe", "slowLinks"],
    spareCount: 2,
    operatorEveryMs: limits.electionTimeoutMs / 2,
    faultEveryMs: 4 * limits.electionTimeoutMs,
  }),
  /** The operator asks for the next change of the members while the last one is being replicated. */
  "quick-changes": ({ limits }) => ({
    faults: ["slowLinks"],
    spareCount: 2,
    latencyMs: limits.electionTimeoutMs / 10,
    operatorEveryMs: limits.electionTimeoutMs / 20,
  }),
  /** Messages of a deleted directory arrive while the new directory catches up slowly. */
  wipes: ({ limits }) => ({
    faults: ["wipe"],
    faultEveryMs: 4 * limits.electionTimeoutMs,
    latencyMs: limits.electionTimeoutMs / 30,
    limits: { appendBytesMax: 1, inflightMessagesMax: 1 },
  }),
  /** The state of a node changes without an entry. */
  "silent-changes": ({ limits }) => ({
    faults: ["silentChange"],
    limits: { compareMs: limits.electionTimeoutMs },
  }),
  /** Only the faults of the read lease strike, and the lease is long. */
  "read-leases": ({ limits }) => ({
    faults: ["clockDrift"],
    ...newerVersion,
    faultEveryMs: 20 * limits.electionTimeoutMs,
    durationMs: 80 * limits.electionTimeoutMs,
    limits: {
      readLeaseMs: 1.2 * limits.electionTimeoutMs,
      firstElectionTimeoutMs: Math.max(
        limits.heartbeatMs + limits.tickMs,
        limits.electionTimeoutMs / 4,
      ),
    },
  }),
  /** Requests with idempotency keys are repeated while the nodes are upgraded, and large results are dropped. */
  upgrades: ({ limits }) => ({
    faults: ["handOver"],
    firstVersion: "older",
    historyVersions: ["newer"],
    upgradeEveryMs: 2 * limits.electionTimeoutMs,
    repeatsRequests: true,
    limits: { smallResultBytesMax: 400, requestsBytesMax: 1_000 },
  }),
  /** Watchers lose their connections and their nodes, and some nodes need snapshots. */
  watches: () => ({
    faults: ["partition", "kill", "shutDown"],
    watchers: 6,
    callers: 1,
    limits: { ...shortLog, watchersMax: 1_000 },
    logSizes: smallSegments,
  }),
  /** The history in memory is so short that watchers read the files, and the oldest files are soon deleted. */
  "history-files": ({ limits }) => ({
    ...newerVersion,
    faults: ["partition"],
    watchers: 12,
    callers: 1,
    valueBytesMax: 8,
    forgetEveryMs: 0,
    watcherLimits: { queuedMax: 4, batchBytesMax: 1, scanMax: 50 },
    limits: {
      watchersMax: 1_000,
      watchChangesMax: 4,
      historyMs: 12 * limits.electionTimeoutMs,
      historyBytesMax: 20_000,
      historySegmentChanges: 3,
    },
  }),
  /** A file of the history is sealed in many slices, while it is read and copied, and nodes crash. */
  "history-seals": ({ limits }) => ({
    ...newerVersion,
    faults: ["kill", "crashInDiskOperation", "powerLoss", "fullDisk", "wipe"],
    faultEveryMs: limits.electionTimeoutMs,
    thinkMs: limits.electionTimeoutMs / 16,
    copiesHistory: true,
    watchers: 3,
    callers: 1,
    limits: {
      watchChangesMax: 4,
      historyBytesMax: limits.historyBytesMax || 50_000,
      historySegmentChanges: 3,
      historySealKeys: 1,
    },
  }),
  /** Indexes of values are built, swept and cleared, while nodes crash and need snapshots of thousands of rows. */
  indexes: ({ limits }) => ({
    ...newerVersion,
    faults: ["partition", "stateDamage", "handOver", "powerLossOfAll", "crashInDiskOperation"],
    faultEveryMs: 4 * limits.electionTimeoutMs,
    durationMs: 20 * limits.electionTimeoutMs,
    hasIndexes: true,
    clients: 1,
    thinkMs: limits.electionTimeoutMs,
    limits: {
      ...shortLog,
      pendingWritesMax: 64,
      flushRows: 200,
      snapshotChunkBytes: defaultLimits.snapshotChunkBytes,
      snapshotWindowBytes: defaultLimits.snapshotWindowBytes,
      snapshotTickBytes: defaultLimits.snapshotTickBytes,
      snapshotLeisureBytes: defaultLimits.snapshotLeisureBytes,
    },
    logSizes: smallSegments,
  }),
} satisfies Record<string, (drawn: SimOptions) => Aimed>;

export type Aim = keyof typeof aims;

export const aimNames = Object.keys(aims) as Aim[];

/** A seed, and the aim of its run. No aim: a plain run. */
export interface AimedSeed {
  readonly seed: number;
  readonly aim?: Aim | undefined;
}

/** Like `drawOptions`, with the changes of the aim. */
export function aimedOptions(
  { seed, aim }: AimedSeed,
  without: ReadonlySet<SimFault> = new Set(),
): SimOptions {
  const drawn = drawOptions(seed, without);
  if (aim === undefined) return drawn;
  const aimed: Aimed = aims[aim](drawn);
  return {
    ...drawn,
    ...small(drawn),
    ...aimed,
    aim,
    faults: new Set(aimed.faults.filter((kind) => !without.has(kind))),
    limits: { ...drawn.limits, readLeaseMs: 0, ...aimed.limits },
  };
}
