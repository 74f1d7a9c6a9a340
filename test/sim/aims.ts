/**
 * Aimed runs: `npm run sim -- nodes --aim NAME`. Some states need several rare events at once, so few plain seeds reach
 * them. An *aim* replaces some of the options that a seed has drawn, so that most seeds reach such a state. The cluster,
 * the faults and the checks are those of every other run.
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
    limits: { logEntriesMax: 2, logTailBytesMin: 500, logBytesMax: 1_000, checkpointBytes: 100 },
    logSizes: { segmentBytes: 300, preallocateBytes: 512, cacheBytes: 1_000 },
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
  /** The log time leaps by days, so that stored responses expire. */
  leaps: () => ({ ...manyCallers, faults: ["clockDrift"], leaps: true }),
  /** Reads wait for changes and revisions at nodes that lag behind, or that repair their state. */
  "waiting-reads": ({ limits }) => ({
    faults: ["slowLinks", "partition", "stateDamage"],
    watchers: 1,
    waitingReaders: 8,
    thinkMs: limits.electionTimeoutMs / 8,
  }),
  /** The members change all the time, and so do the leaders. */
  members: ({ limits }) => ({
    faults: ["isolatedLeaders", "wipe", "slowLinks"],
    spareCount: 2,
    operatorEveryMs: limits.electionTimeoutMs / 2,
    faultEveryMs: 4 * limits.electionTimeoutMs,
  }),
  /** The state of a node changes without an entry. */
  "silent-changes": ({ limits }) => ({
    faults: ["silentChange"],
    limits: { compareMs: limits.electionTimeoutMs },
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
