/**
 * Says whether this node runs the due calls of a lane. The leader of the shard does. But the leader may be a plain node, or have
 * older code. So if one call stays first and overdue for some seconds, another node *stands in*. The nodes wait for different
 * times, and a backlog that moves wakes none of them.
 */

import type { ReplicaView } from "./runner-shard.ts";

const patienceMs = 2_000;
const rankStepMs = 1_000;
/** A node without a replica waits longer than the voters of a shard usually do. */
const remoteRank = 5;

export type DutyView = Pick<ReplicaView, "isLeader" | "leaderId" | "rank">;

export class Duty {
  #isStandIn = false;
  #leaderId: number | null = null;
  /** The first due key, and the monotonic time since which it has been that. */
  #first: { readonly key: string; readonly sinceMs: number } | null = null;

  get isStandIn(): boolean {
    return this.#isStandIn;
  }

  /** `key` is the first due key. `replica` is null if this node has none. */
  has(key: string, replica: DutyView | null, monotonicMs: number): boolean {
    if (replica !== null && replica.leaderId !== this.#leaderId) {
      this.#leaderId = replica.leaderId;
      this.resign();
    }
    if (replica?.leaderId === null) return false;
    if (replica?.isLeader === true || this.#isStandIn) return true;
    if (this.#first?.key !== key) this.#first = { key, sinceMs: monotonicMs };
    const waitMs = patienceMs + (replica?.rank ?? remoteRank) * rankStepMs;
    this.#isStandIn = monotonicMs - this.#first.sinceMs >= waitMs;
    return this.#isStandIn;
  }

  /** Call it when another node has run a call first. */
  resign(): void {
    this.#isStandIn = false;
    this.#first = null;
  }
}
