/** The surroundings that the machines of a simulation with keyspaces share, and the options that a seed draws. */

import type { SimNetwork } from "../../../lab/world/network.ts";
import type { SeededRandom } from "../../../lab/world/random.ts";
import type { SimTime } from "../../../lab/world/time.ts";
import type { Coverage, Trace } from "../../../lab/world/trace.ts";
import { defaultLimits, type Limits } from "../../../server/limits.ts";
import type { Configuration } from "../../../server/raft/configuration.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import type { LogSizes } from "../../../storage/directory/group-files.ts";
import type { GroupChecks } from "./group-checks.ts";

export interface GroupRunOptions {
  readonly nodeCount: number;
  readonly limits: Limits;
  readonly durationMs: number;
  readonly faultEveryMs: number;
  readonly planEveryMs: number;
  readonly syncMs: number;
  readonly thinkMs: number;
  readonly latencyMs: number;
  readonly logSizes: LogSizes;
  /** Default: work takes no time, and the time of a sync varies. */
  readonly costs?: AssumedCosts;
}

/** The time that the one thread of a node needs for its work. With these, each sync takes `syncMs`. */
export interface AssumedCosts {
  /** To send or to receive an append. */
  readonly appendMs: number;
  /** To store and apply an entry. */
  readonly entryMs: number;
  /** Syncs block the thread, as they do on a node without keyspaces. */
  readonly blocksForSyncs: boolean;
}

export function drawGroupOptions(random: SeededRandom): GroupRunOptions {
  const limits: Limits = {
    ...defaultLimits,
    ...{ diskFreeBytesMin: 0, diskReserveBytes: 0 },
    flushBytes: random.pick([1, 500, 8 << 20]),
    checkpointBytes: random.pick([100, 2_000, 24 << 20]),
    logEntriesMax: random.pick([2, 30, 65_536]),
    snapshotChunkBytes: random.pick([200, 128 << 10]),
    snapshotTimeoutMs: 3_000,
  };
  return {
    limits,
    nodeCount: random.pick([3, 4, 5, 6]),
    durationMs: random.pick([8_000, 16_000]),
    faultEveryMs: random.pick([500, 1_000, 3_000]),
    planEveryMs: random.pick([300, 1_000, 3_000]),
    syncMs: random.pick([0.2, 2, 15]),
    thinkMs: random.pick([100, 400]),
    latencyMs: random.pick([0.2, 3]),
    logSizes: { segmentBytes: 2_000, preallocateBytes: 512, cacheBytes: 1_000 },
  };
}

export interface GroupWorld {
  readonly options: GroupRunOptions;
  readonly time: SimTime;
  readonly random: SeededRandom;
  readonly network: SimNetwork;
  readonly trace: Trace;
  readonly coverage: Coverage;
  readonly checks: GroupChecks;
  readonly clusterId: string;
  /** The members of group 0. They do not change. */
  readonly members: Configuration;
  isUp(id: NodeId): boolean;
  /** For a while, messages of group 0 do not reach the node. */
  ageCatalog(id: NodeId): void;
  /** Called when the process of a node has ended. */
  died(id: NodeId): void;
  /** Ends the simulation with an error that a promise has caught. */
  fail(error: unknown): void;
}
