/**
 * Decides how much of the log may be dropped. The log of a node keeps:
 *
 *   - every entry that the state on disk does not include yet (`syncedIndex`)
 *   - a tail for followers that were away for a moment: at most `logEntriesMax` entries, and at most half the size
 *     of the state or `logTailBytesMin`. On a low disk, the tail is no larger than the free space that it leaves
 *   - for a follower that answers but lags: entries up to the size of the state, or `logBytesMax` if that is more.
 *     If the follower needs more than that, a snapshot is cheaper
 *   - while there is a snapshot: the entries after it. Their limit is higher by `logBytesMax`
 *   - for a follower on its return (`returns.ts`): `returnFactor` times the limit for a lagging follower, if the disk has room.
 *     Another snapshot would not help this follower, because as much would be written again meanwhile.
 *     The further entries take at most half of the free space above twice the threshold of a low disk
 */

import type { Limits } from "../../limits.ts";
import type { LogStore } from "../../ports.ts";
import { index, type Index } from "../../raft/entry.ts";

const returnFactor = 8;

export interface CompactionBounds {
  /** The state on disk includes every entry up to here. Later entries are never dropped. */
  readonly syncedIndex: Index;
  /** Last entry in the current snapshot. A follower that receives it continues after it. Null without a snapshot. */
  readonly pinnedIndex: Index | null;
  /** Every follower and standby that answers has the entries up to here. Null if this node sends entries to none. */
  readonly matchIndex: Index | null;
  /** Followers on their return need the entries after this one. Null if there are none. */
  readonly returnIndex: Index | null;
  /** Free space that the disk can spare. Negative if it lacks space. */
  readonly spareBytes: number;
  /** On a low disk: the size that the log should not exceed. Default: no limit. */
  readonly roomBytes?: number;
  /** Size of the state, without the space of deleted rows. */
  readonly stateBytes: number;
  readonly limits: Pick<Limits, "logEntriesMax" | "logTailBytesMin" | "logBytesMax">;
}

/** The last entry that should be dropped. The caller must not go beyond `syncedIndex`. */
export function compactionTarget(log: LogStore, bounds: CompactionBounds): Index {
  const { limits, matchIndex, pinnedIndex, roomBytes = Infinity, stateBytes } = bounds;
  const tailBytesMax = Math.max(limits.logTailBytesMin, stateBytes / 2);
  const behindTail = Math.max(
    log.lastIndex - limits.logEntriesMax,
    log.lastBeyond(Math.min(tailBytesMax, limits.logBytesMax, roomBytes)),
  );
  const fedBytes = fedBytesMax(bounds);
  const wanted = Math.max(Math.min(behindTail, matchIndex ?? Infinity), log.lastBeyond(fedBytes));
  const pinBytesMax = limits.logBytesMax + fedBytes;
  const usual = Math.max(Math.min(wanted, pinnedIndex ?? Infinity), log.lastBeyond(pinBytesMax));
  const { returnIndex } = bounds;
  if (returnIndex === null) return index(usual);
  return index(Math.max(Math.min(usual, returnIndex), log.lastBeyond(returnBytesMax(log, bounds))));
}

/** Maximum bytes of the log that are kept for a follower on its return. The log leaves half of the spare space to others. */
export function returnBytesMax(log: LogStore, bounds: CompactionBounds): number {
  const fedBytes = fedBytesMax(bounds);
  const roomBytes = Math.min(returnFactor * fedBytes, (log.bytes + bounds.spareBytes) / 2);
  return Math.max(bounds.limits.logBytesMax + fedBytes, roomBytes);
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
 * Whether to request a checkpoint, because the log is long only for lack of one. Usually a checkpoint follows from
 * every few megabytes of changes. All replicas have the same entries, so `flushPhase` lowers the limit by up to a fifth.
 */
export const isCheckpointDue = (
  target: Index,
  { syncedIndex, limits }: Pick<CompactionBounds, "syncedIndex" | "limits">,
  flushPhase = 0,
): boolean =>
  target - syncedIndex > Math.max(16, (1 - flushPhase / 5) * (limits.logEntriesMax / 2));
