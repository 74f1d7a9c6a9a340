/** The parts of a node that requests about jobs use, besides the store that checks their rights. */

import type { JobClocks } from "../state/job-rows.ts";
import { notApplied, type Failure } from "../../../store/failure.ts";
import type { Store } from "../../../store/store.ts";
import type { LocalReplica } from "../../../api/access/replica-access.ts";
import type { NodeFacts } from "../../../api/operations/http-options.ts";

/** The replica with the queues. It checks no rights, so it serves only for the hidden rows of jobs. */
export type JobReplica = LocalReplica;

export type JobSurroundings = Pick<NodeFacts, "replica" | "random"> & {
  /** Milliseconds since 1970. */
  readonly wallMs: () => number;
};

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
