/** Settings of the simulated processes. They stay the same for a whole simulation. */

import { defaultLimits, type Limits } from "../../server/limits.ts";
import type { WatcherLimits } from "../../server/replica/watch/watcher.ts";
import { defaultWatcherLimits } from "../../server/replica/watch/watches.ts";
import type { TreeLimits } from "../../server/domains/series/state/pending-values.ts";
import type { Version } from "../state/versions.ts";

export interface ProcessOptions {
  readonly limits: Limits;
  readonly logSizes: { segmentBytes: number; preallocateBytes: number; cacheBytes: number };
  /** Limits for each watcher. */
  readonly watcherLimits: WatcherLimits;
  /** Limits for the tree of pending values of series. Default: those of a real node. */
  readonly seriesTree?: TreeLimits;
  /** The version of kv that all nodes run at first. */
  readonly firstVersion: Version;
  /** The versions that keep a history on disk. */
  readonly historyVersions: readonly Version[];
  /** Whether those versions copy the history that they lack from the other members. Default: no. */
  readonly copiesHistory?: boolean;
}

/** The settings for stories. They are close to those of a real node. */
export const labOptions: ProcessOptions = {
  limits: { ...defaultLimits, diskFreeBytesMin: 0, diskReserveBytes: 0 },
  logSizes: { segmentBytes: 1 << 20, preallocateBytes: 1 << 12, cacheBytes: 1 << 20 },
  watcherLimits: defaultWatcherLimits,
  firstVersion: "newer",
  historyVersions: ["newer"],
};
