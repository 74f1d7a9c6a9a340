/**
 * How long ago the cluster last removed the directory of a node.
 *
 * A removed node that is disconnected does not learn of its removal, and its replicas may be a majority of a shard. It stops serving
 * them `cutOffMs` after it has last known the newest state of group 0, which was before the removal. A restore of that shard
 * waits until then, so that two groups never serve one shard.
 */

import type { Clock } from "../../ports.ts";
import type { Configuration } from "../../raft/configuration.ts";

/** A node serves no keyspace if it has not known the newest state of group 0 for this long, or since its start. */
export const cutOffMs = 600_000;

/** Whether the node must not serve keyspaces. `ofCluster` is the status of its replica of group 0. */
export const mayBeRemoved = (ofCluster: { isOlderThan(ms: number): boolean }): boolean =>
  ofCluster.isOlderThan(cutOffMs);

export interface RemovalAge {
  /** The directory that was removed last. */
  readonly incarnation: string;
  /** At least this time has passed since the removal. */
  readonly ageMs: number;
}

export class LastRemoval {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #seen: { readonly incarnation: string; readonly atMs: number } | null = null;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /**
   * Call it with each committed configuration of group 0. The age counts from the first call with the removal, so a restart of
   * this node makes it lower, never higher. Null if no directory was ever removed.
   */
  observe({ retired }: Pick<Configuration, "retired">): RemovalAge | null {
    const [incarnation, nowMs] = [retired.at(-1), this.#clock.monotonicMs()];
    if (incarnation === undefined) return null;
    if (this.#seen?.incarnation !== incarnation) this.#seen = { incarnation, atMs: nowMs };
    return { incarnation, ageMs: Math.floor(nowMs - this.#seen.atMs) };
  }
}
