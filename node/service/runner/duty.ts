/**
 * Says whether this node runs the due calls of a kind runner. The leader of the shard does. But the leader may be a plain node, or have
 * older code. So if one call stays first and overdue for some seconds, another node *stands in*. The nodes wait for different
 * times, and a backlog that moves wakes none of them.
 *
 * The node that had the duty before may have died of a call. So the first calls that it may have begun are *doubted*
 * (`guard/trials.ts`).
 */

import type { ReplicaView } from "./runner-shard.ts";

const patienceMs = 2_000;
const rankStepMs = 1_000;
/** A node without a replica waits longer than the voters of a shard usually do. */
const remoteRank = 5;
/** An election takes longer, so a call that was less late at the start of the duty has ended no other node. */
const doubtedLateMs = 50;
/** Maximum calls of a kind runner that have begun and not ended. */
export const begunMax = 256;

interface Takeover {
  readonly monotonicMs: number;
  /** The index keys of the doubted calls that are not settled. */
  readonly doubted: Set<string>;
  doubtedCount: number;
}

export type DutyView = Pick<ReplicaView, "isLeader" | "leaderId" | "rank">;

export class Duty {
  #isStandIn = false;
  #leaderId: number | null = null;
  /** The first due key, and the monotonic time since which it has been that. */
  #first: { readonly key: string; readonly sinceMs: number } | null = null;
  /** Null while this node does not have the duty. */
  #takeover: Takeover | null = null;

  get isStandIn(): boolean {
    return this.#isStandIn;
  }

  /** `key` is the first due key. `replica` is null if this node has none. */
  has(key: string, replica: DutyView | null, monotonicMs: number): boolean {
    this.notice(replica, monotonicMs);
    if (this.#has(key, replica, monotonicMs)) this.#takeOver(monotonicMs);
    else this.#takeover = null;
    return this.#takeover !== null;
  }

  /** Call it also while no call is due, so that a leader doubts no call that falls due later. */
  notice(replica: DutyView | null, monotonicMs: number): void {
    if (replica === null || replica.leaderId === this.#leaderId) return;
    this.#leaderId = replica.leaderId;
    this.#takeover = null;
    this.resign();
    if (replica.isLeader) this.#takeOver(monotonicMs);
  }

  #takeOver(monotonicMs: number): void {
    this.#takeover ??= { monotonicMs, doubted: new Set(), doubtedCount: 0 };
  }

  /** Call it when a call begins. `dueMs` is the monotonic time at which the call fell due. */
  doubts(key: string, dueMs: number): boolean {
    const takeover = this.#takeover;
    if (takeover === null || dueMs > takeover.monotonicMs - doubtedLateMs) return false;
    if (takeover.doubted.has(key)) return true;
    if (takeover.doubtedCount === begunMax) return false;
    takeover.doubtedCount++;
    takeover.doubted.add(key);
    return true;
  }

  /** Call it when a try has ended, unless the call was postponed. */
  settled(key: string): void {
    this.#takeover?.doubted.delete(key);
  }

  #has(key: string, replica: DutyView | null, monotonicMs: number): boolean {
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
