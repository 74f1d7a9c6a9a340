/** The assumed costs of a node that has a core and a disk of its own, for simulations that count work. */

import type { GroupClusterOptions } from "../../../lab/groups/group-world.ts";
import { defaultLimits } from "../../../server/limits.ts";

export const assumed = {
  syncMs: 1,
  latencyMs: 0.1,
  appendMs: 0.05,
  entryMs: 0.014,
  requestMs: 0.02,
};

export const costedOptions = (blocksForSyncs: boolean): Omit<GroupClusterOptions, "nodeCount"> => ({
  ...{ ...assumed, limits: defaultLimits, costs: { ...assumed, blocksForSyncs } },
  logSizes: { segmentBytes: 1 << 20, preallocateBytes: 1 << 16, cacheBytes: 1 << 20 },
});
