/** The parts of a node that requests about jobs use, besides the store that checks their rights. */

import type { JobClocks } from "../state/job-rows.ts";
import type { QueueListeners } from "../state/queue-news.ts";
import { notApplied, type Failure } from "../../../store/failure.ts";
import type { Store } from "../../../store/store.ts";

/** A take that waits in a node for a job (`server/domains/jobs/store/waiting-takes.ts`). */
export interface WaitingTake {
  /** Resolves to whether a job is on its way. */
  readonly ended: Promise<boolean>;
  /** Aborts after the end, once the replica has sent its entries. An abort is slow, and then overlaps with their sync. */
  readonly signal: AbortSignal;
  /** Further calls do nothing. */
  readonly end: (hasJob: boolean) => void;
}

/** The replica with the queues. It checks no rights, so it serves only for the hidden rows of jobs. */
export interface JobReplica extends Pick<Store, "get" | "getMany" | "list" | "transact"> {
  readonly waitingTakes: { add(queue: string, waitMs: number): WaitingTake | null };
  /** Missing until the replica has a state. */
  readonly queueListeners?: QueueListeners | undefined;
  /** If the time is not `isRecent`, this node may be behind. */
  readonly logTime: { readonly ms: number; readonly isRecent: boolean };
  /** Whether the feature `release-3` is in force, so that all nodes know patches and later signals. */
  readonly hasNewSteps: boolean;
  /** The time of day on which most members agree. `ownMs` is the wall clock of this node. */
  agreedWallMs(ownMs: number): number;
  /** Whether this node has yet to hear the clocks of the other members. Default: false. */
  readonly awaitsClocks?: boolean;
}

export interface JobSurroundings {
  readonly replica: JobReplica;
  /** Milliseconds since 1970. */
  readonly wallMs: () => number;
  /** For the ids of jobs. */
  readonly random: { bytes(count: number): Uint8Array };
}

export const clocksOf = ({ replica, wallMs }: Omit<JobSurroundings, "random">): JobClocks => ({
  logMs: replica.logTime.ms,
  wallMs: Math.floor(replica.agreedWallMs(wallMs())),
});

/**
 * The clocks, or why the time of the log is unknown. After a start or a pause, this node may be behind the others. Then it
 * writes an entry without operations, because the leader stamps every entry with the time.
 */
export async function recentClocks(
  store: Pick<Store, "transact">,
  node: JobSurroundings,
): Promise<JobClocks | Failure> {
  if (!node.replica.logTime.isRecent) {
    const nothing = { conditions: [], then: [], otherwise: [] };
    const answer = await store.transact({ op: "transaction", ...nothing });
    if (!answer.ok) return notApplied(answer);
  }
  return clocksOf(node);
}
