/** What one seed decides: the cluster, its limits, the load, and which faults there are. */

import { defaultLimits, type Limits } from "../../server/limits.ts";
import type { ProcessOptions } from "../../lab/process/options.ts";
import { Random } from "../raft/random.ts";
import { smallTree } from "../server/domains/series/state/drawn-series.ts";
import type { QuietOptions } from "./quiet.ts";
import type { Version } from "../../lab/state/versions.ts";

export const simFaults = [
  "kill",
  "powerLoss",
  "powerLossOfAll",
  "crashInDiskOperation",
  "pause",
  "partition",
  "oneWayPartition",
  "chainPartition",
  "lossyNetwork",
  "duplicates",
  "reordering",
  "slowLinks",
  "resets",
  "clockDrift",
  "wallClockJumps",
  "diskErrors",
  "fullDisk",
  "shortWrites",
  "slowSyncs",
  "hangingSyncs",
  "bitRot",
  "misdirectedWrites",
  "stateDamage",
  "wipe",
  "handOver",
  "isolatedLeaders",
  "lateAnswers",
  "otherAppends",
  "snapshotRot",
  "crashesAtNames",
  "logPutBack",
  // Only where somebody watches.
  "shutDown",
  // Only where replicas are compared.
  "silentChange",
] as const;

/** Faults that no plain seed draws (`aims.ts`). Each damages one write, and then the power fails. */
type LastWriteFault = "misdirectedVote" | "misdirectedRecord" | "rottenRecord";

/** No plain seed draws `interruptedSnapshot` either: a node loses its state, and ends while it receives a snapshot. */
export type SimFault = (typeof simFaults)[number] | LastWriteFault | "interruptedSnapshot";

/** Two of three clusters with upgrades begin with the older version. */
const firstVersions: readonly Version[] = ["older", "older", "newer"];

export interface SimOptions extends QuietOptions, ProcessOptions {
  readonly seed: number;
  /** The name of the aim that has changed these options (`aims.ts`). Missing in a plain run. */
  readonly aim?: string;
  /** As the cluster is formed. */
  readonly nodeCount: number;
  /** Machines with an empty directory that may become members. */
  readonly spareCount: number;
  /** Mean time between two things that the operator does; 0: nothing at all. */
  readonly operatorEveryMs: number;
  /** Mean time until another node gets another version of kv; 0: all keep the first one. */
  readonly upgradeEveryMs: number;
  readonly faults: ReadonlySet<SimFault>;
  /** Mean time between two faults. */
  readonly faultEveryMs: number;
  /** Simulated time under faults and load; the healing comes on top. */
  readonly durationMs: number;
  /** The load ends after so many calls, and the healing begins. */
  readonly callsMax: number;
  readonly clients: number;
  readonly keys: number;
  readonly thinkMs: number;
  readonly valueBytesMax: number;
  readonly latencyMs: number;
  /** Clients that hold locks and write what lasts for a time, and for how long that is. */
  readonly sessions: number;
  readonly leaseMs: number;
  /** Clients that watch, and how often a node has to forget; 0: never. */
  readonly watchers: number;
  readonly forgetEveryMs: number;
  /** Clients whose reads wait. */
  readonly waitingReaders: number;
  /** Clients that try every case of what a node can be asked, and whether the log's time leaps under them. */
  readonly callers: number;
  readonly leaps: boolean;
  /** Requests with idempotency keys are repeated during the upgrades. */
  readonly repeatsRequests: boolean;
  /** How much of what the clients do is in batches. */
  readonly batchShare: number;
  /** Machines lose their caches again and again, so that reads wait for prefetches. Default: no. */
  readonly dropsCaches?: boolean;
  /** Indexes of values are created, dropped and checked (`index-load.ts`). Default: no. */
  readonly hasIndexes?: boolean;
  /** Share of the syncs of the log that run in the background, and their mean duration. */
  readonly backgroundSyncShare: number;
  readonly backgroundSyncMs: number;
}

/** Every draw is made whether or not it is used, so that leaving a fault out changes nothing else. */
export function drawOptions(seed: number, without: ReadonlySet<SimFault> = new Set()): SimOptions {
  const random = new Random(seed);
  const other = random.stream("other");
  const members = random.stream("members");
  const likelihood = random.pick([0.1, 0.25, 0.5, 0.8]);
  const faults = new Set<SimFault>();
  const lasting = random.stream("lasting");
  const paced = random.stream("paced");
  const watching = random.stream("watching");
  const watchers = watching.pick([0, 0, 0, 3, 6]);
  const resting = random.stream("resting");
  const isQuiet = resting.pick([false, false, false, true]);
  const restFactor = random.stream("heartbeats").pick([1, 1, 1, 2]);
  const waiting = random.stream("waiting");
  const calling = random.stream("calling");
  const callers = watchers === 0 ? 0 : calling.pick([0, 2, 4]);
  const listBytesMax = calling.pick([400, defaultLimits.listBytesMax]);
  const countRowsMax = calling.pick([2, defaultLimits.countRowsMax]);
  const mayLeap = calling.float() < 0.6;
  const comparing = random.stream("comparing");
  const areCompared = comparing.float() < 0.3;
  const upgrading = random.stream("upgrading");
  const upgradeTimeouts = upgrading.pick([0, 0, 0, 0, 1, 4]);
  const repeatsRequests = upgradeTimeouts > 0 && random.stream("repeating").below(3) > 0;
  const leasing = random.stream("leasing");
  const hasReadLease = leasing.pick([false, false, false, false, true]);
  const onlyVersion = hasReadLease ? "newer" : "older";
  const firstVersion = upgradeTimeouts === 0 ? onlyVersion : upgrading.pick(firstVersions);
  const batchShare = random.stream("batching").pick([0, 0, 0, 0.3]);
  const remembering = random.stream("remembering");
  const syncing = random.stream("syncing");
  const backgroundSyncShare = syncing.pick([0, 0, 1, 1, 0.5, 1]);
  for (const kind of simFaults) {
    if (kind === "silentChange") {
      if (areCompared && comparing.float() < 0.7 && !without.has(kind)) faults.add(kind);
      continue;
    }
    if (kind === "shutDown" && watchers === 0) continue;
    if (random.stream(kind).float() < likelihood && !without.has(kind)) faults.add(kind);
  }
  if (hasReadLease && leasing.float() < 0.6 && !without.has("clockDrift")) faults.add("clockDrift");
  const tickMs = random.pick([10, 25, 50]);
  const heartbeatMs = tickMs * random.pick([1, 2, 4]);
  const electionTimeoutMs = heartbeatMs * random.pick([3, 5, 10]);
  const firstElectionFactor = Math.max(random.pick([1, 4]), hasReadLease ? 4 : 1);
  const limits: Limits = {
    ...defaultLimits,
    tickMs,
    heartbeatMs,
    // In time for the followers' patience still, as in the product.
    restHeartbeatMs: heartbeatMs * (electionTimeoutMs < 10 * heartbeatMs ? 1 : restFactor),
    electionTimeoutMs,
    firstElectionTimeoutMs: Math.max(heartbeatMs + tickMs, electionTimeoutMs / firstElectionFactor),
    // A lease that is longer than in the product shows mistakes that the election timeout would hide.
    readLeaseMs: hasReadLease ? electionTimeoutMs * leasing.pick([0.2, 0.8, 0.8, 1.2]) : 0,
    leaderlessHoldMs: electionTimeoutMs * 2,
    requestDeadlineMs: electionTimeoutMs * random.pick([2, 5, 10]),
    pendingWritesMax: random.pick([4, 64, 16_384]),
    pendingReadsMax: random.pick([4, 64, 65_536]),
    appendBytesMax: random.pick([1, 200, 1_000, 1 << 20]),
    inflightMessagesMax: random.pick([1, 2, 8, 256]),
    inflightBytesMax: random.pick([1, 500, 16 << 20]),
    uncommittedBytesMax: random.pick([500, 4_000, 64 << 20]),
    applyBytesMax: random.pick([1, 300, 2 << 20]),
    flushBytes: random.pick([1, 500, 8 << 20]),
    flushFactor: 1,
    checkpointBytes: random.pick([100, 2_000, 24 << 20]),
    checkpointIdleMs: electionTimeoutMs * Math.min(random.pick([0.5, 5]), isQuiet ? 0.5 : Infinity),
    logEntriesMax: random.pick([2, 30, 65_536]),
    logTailBytesMin: random.pick([500, 4 << 20]),
    logBytesMax: random.pick([1_000, 20_000, 64 << 20]),
    snapshotChunkBytes: random.pick([40, 1_000, 128 << 10]),
    snapshotWindowBytes: random.pick([50, 2_000, 2 << 20]),
    snapshotTickBytes: random.pick([200, 5_000, 1 << 20]),
    snapshotTickSteps: random.pick([1, 8]),
    snapshotTickMs: random.pick([0, 4]),
    snapshotTransfersMax: random.pick([1, 2]),
    snapshotRetryMs: heartbeatMs * 2,
    snapshotTimeoutMs: electionTimeoutMs * random.pick([2, 10]),
    // At least until whoever needs it has been heard of again.
    snapshotKeptMs: Math.max(4 * heartbeatMs, electionTimeoutMs * random.pick([0.1, 3])),
    snapshotSaveMs: tickMs,
    snapshotResumeMs: 20 * electionTimeoutMs,
    inboxMessagesMax: random.pick([20, 100_000]),
    diskCheckMs: tickMs * other.pick([1, 4]),
    diskFreeBytesMin: other.pick([0, 3_000]),
    diskReserveBytes: other.pick([0, 1_000]),
    flushMs: electionTimeoutMs * other.pick([0, 0.1, 3]),
    flushRows: other.pick([1, 3, defaultLimits.flushRows]),
    caughtUpEntries: members.pick([0, 20, defaultLimits.caughtUpEntries]),
    knockKeptMs: electionTimeoutMs * members.pick([2, 6]),
    takeInMs: electionTimeoutMs,
    catchUpTickBytes: paced.pick([1, 300, defaultLimits.catchUpTickBytes]),
    snapshotLeisureBytes: paced.pick([40, 1_000, defaultLimits.snapshotLeisureBytes]),
    watchersMax: watching.pick([2, 1_000]),
    watchChangesMax: watching.pick([4, 40, 65_536, 65_536]),
    watchBytesMax: watching.pick([30_000, 8 << 20, 8 << 20]),
    watchProgressMs: electionTimeoutMs * watching.pick([0.2, 3]),
    historyMs: electionTimeoutMs * remembering.pick([12, 100_000]),
    historyBytesMax: remembering.pick([0, 20_000, 200_000, 1e9, 1e9]),
    historySegmentChanges: remembering.pick([3, 50, defaultLimits.historySegmentChanges]),
    historyTurnBytes: remembering.pick([1, 1, defaultLimits.historyTurnBytes]),
    compareMs: areCompared ? electionTimeoutMs : Infinity,
    ...(callers > 0 && { listBytesMax, countRowsMax }),
    // The callers expect every result again.
    ...(repeatsRequests && callers === 0 && { smallResultBytesMax: 400, requestsBytesMax: 1_000 }),
  };
  return {
    seed,
    nodeCount: random.pick([1, 3, 3, 3, 3, 3, 5, 5]),
    spareCount: members.pick([0, 0, 1, 2]),
    operatorEveryMs: electionTimeoutMs * members.pick([0, 0, 1, 5]),
    seriesTree: smallTree,
    firstVersion,
    historyVersions: upgradeTimeouts === 0 ? [onlyVersion] : ["newer"],
    upgradeEveryMs: electionTimeoutMs * upgradeTimeouts,
    faults,
    // A read lease has faults of its own, and they need a leader.
    faultEveryMs: electionTimeoutMs * random.pick([0.5, 2, 5]) * (hasReadLease ? 3 : 1),
    durationMs: electionTimeoutMs * random.pick([20, 40, 60]),
    limits,
    logSizes: {
      segmentBytes: random.pick([300, 1_000, 5_000, 1 << 16]),
      preallocateBytes: random.pick([512, 1_024, 4_096]),
      cacheBytes: random.pick([0, 200, 1_000, 1 << 20]),
    },
    callsMax: random.pick([200, 1_000, 3_000]),
    clients: random.pick([1, 3, 6, 10]),
    keys: random.pick([1, 2, 5]),
    thinkMs: random.pick([1, 10, 50]),
    busyMs: electionTimeoutMs * resting.pick([1, 4]),
    quietMs: isQuiet ? electionTimeoutMs * resting.pick([5, 12]) : 0,
    valueBytesMax: random.pick([8, 600, 3_000]),
    latencyMs: random.pick([0.1, 1, 5]),
    sessions: lasting.pick([0, 0, 2, 5]),
    leaseMs: electionTimeoutMs * lasting.pick([0.3, 1, 3, 10]),
    watchers,
    watcherLimits: {
      queuedMax: watching.pick([1, 4, 1_024]),
      batchBytesMax: watching.pick([1, 2_000, 256 << 10]),
      scanMax: watching.pick([3, 50, 4_096]),
    },
    forgetEveryMs: electionTimeoutMs * watching.pick([0, 0, 10]),
    waitingReaders: watchers === 0 ? 0 : waiting.pick([0, 2, 5]),
    callers,
    // Where clocks run apart, nobody's time is held against another's. A read lease allows no leap.
    leaps: callers > 0 && mayLeap && !hasReadLease && faults.has("clockDrift"),
    batchShare,
    backgroundSyncShare,
    backgroundSyncMs: tickMs * syncing.pick([0.01, 0.1, 0.5]),
    repeatsRequests,
  };
}

/** One line, for a report. */
export function describeOptions(options: SimOptions): string {
  const { faults, limits, logSizes, ...plain } = options;
  const own = Object.entries(limits).filter(
    ([name, value]) => defaultLimits[name as keyof Limits] !== value,
  );
  return JSON.stringify({
    ...plain,
    faults: [...faults],
    limits: Object.fromEntries(own),
    logSizes,
  });
}
