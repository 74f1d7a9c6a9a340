/** The options that a seed draws for a simulation with keyspaces. */

import type { GroupClusterOptions } from "../../../lab/groups/group-world.ts";
import type { SeededRandom } from "../../../lab/world/random.ts";
import { defaultLimits, type Limits } from "../../../server/limits.ts";

export interface GroupRunOptions extends GroupClusterOptions {
  readonly durationMs: number;
  readonly faultEveryMs: number;
  readonly planEveryMs: number;
  readonly thinkMs: number;
}

export function drawGroupOptions(random: SeededRandom): GroupRunOptions {
  const limits: Limits = {
    ...defaultLimits,
    ...{ diskFreeBytesMin: 0, diskReserveBytes: 0 },
    flushBytes: random.pick([1, 500, 8 << 20]),
    flushFactor: 1,
    checkpointBytes: random.pick([100, 2_000, 24 << 20]),
    logEntriesMax: random.pick([2, 30, 65_536]),
    snapshotChunkBytes: random.pick([200, 128 << 10]),
    snapshotTimeoutMs: 3_000,
    leaderQuietMs: 2_000,
    leaderQuietMsMax: 8_000,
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
