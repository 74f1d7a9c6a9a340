/**
 * Decides how much of the log may be dropped. The log of a node keeps:
 *
 *   - every entry that the state on disk does not include yet (`syncedIndex`)
 *   - a tail for followers that were away for a moment: at most `logEntriesMax` entries, and at most half the size
 *     of the state or `logTailBytesMin`
 *   - for a follower that answers but lags: entries up to the size of the state, or `logBytesMax` if that is more.
 *     If the follower needs more than that, a snapshot is cheaper
 *   - for a follower that is sent a snapshot: the entries after the snapshot. Their limit is higher by `logBytesMax`
 *
 * If the limit for a lagging follower were lower than the size of the state, a follower that has just received a
 * large state could need the next snapshot before it has read the entries written meanwhile, and so on for ever.
 */

import type { Limits } from "../../limits.ts";
import type { LogStore } from "../../ports.ts";
import { index, type Index } from "../../raft/entry.ts";

export interface CompactionBounds {
  /** The state on disk includes every entry up to here. Later entries are never dropped. */
  readonly syncedIndex: Index;
  /** Last entry in the current snapshot. A follower that receives it continues after it. Null without a snapshot. */
  readonly pinnedIndex: Index | null;
  /** Every follower and standby that answers has the entries up to here. Null if this node sends entries to none. */
  readonly matchIndex: Index | null;
  /** Size of the state, without the space of deleted rows. */
  readonly stateBytes: number;
  readonly limits: Pick<Limits, "logEntriesMax" | "logTailBytesMin" | "logBytesMax">;
}

/** The last entry that should be dropped. The caller must not go beyond `syncedIndex`. */
export function compactionTarget(log: LogStore, bounds: CompactionBounds): Index {
  const { limits, matchIndex, pinnedIndex, stateBytes } = bounds;
  const tailBytesMax = Math.max(limits.logTailBytesMin, stateBytes / 2);
  const behindTail = Math.max(
    log.lastIndex - limits.logEntriesMax,
    log.lastBeyond(Math.min(tailBytesMax, limits.logBytesMax)),
  );
  const fedBytes = fedBytesMax(bounds);
  const wanted = Math.max(Math.min(behindTail, matchIndex ?? Infinity), log.lastBeyond(fedBytes));
  const pinBytesMax = limits.logBytesMax + fedBytes;
  return index(Math.max(Math.min(wanted, pinnedIndex ?? Infinity), log.lastBeyond(pinBytesMax)));
}

/** Maximum bytes of the log that are kept for a follower that lags behind. */
const fedBytesMax = ({
  limits,
  stateBytes,
}: Pick<CompactionBounds, "limits" | "stateBytes">): number =>
  Math.max(limits.logBytesMax, stateBytes);

/** Entries after this one are needed by a member, so an operator's request to compact the log spares them. */
export const neededFrom = ({
  matchIndex,
  pinnedIndex,
}: Pick<CompactionBounds, "matchIndex" | "pinnedIndex">): number =>
  Math.min(matchIndex ?? Infinity, pinnedIndex ?? Infinity);

/**
 * Whether a snapshot transfer is faster than the log grows. `gone` is the completed share of the transfer, from 0
 * to 1. The log after the snapshot must fill at most that share of `part` of its limit.
 */
export function isAheadOfLog(
  log: LogStore,
  { gone, part }: { gone: number; part: number },
  bounds: Pick<CompactionBounds, "pinnedIndex" | "stateBytes" | "limits">,
): boolean {
  const { pinnedIndex } = bounds;
  if (pinnedIndex === null) return true;
  return log.lastBeyond(gone * part * fedBytesMax(bounds)) < pinnedIndex;
}

/**
 * Whether to request a checkpoint, because the log is long only for lack of one. Usually a checkpoint follows from
 * every few megabytes of changes.
 */
export const isCheckpointDue = (
  target: Index,
  { syncedIndex, limits }: Pick<CompactionBounds, "syncedIndex" | "limits">,
): boolean => target - syncedIndex > Math.max(16, limits.logEntriesMax / 2);
