/**
 * The memory of the choice of leaders (`leader-choice.ts`). A node that loses the leadership through a fault gets a *penalty*.
 * The penalty ends after a *quiet time* without faults. Each further loss doubles that time.
 */

import type { Limits } from "../../limits.ts";
import type { NodeId } from "../../raft/entry.ts";

type QuietLimits = Pick<Limits, "leaderQuietMs" | "leaderQuietMsMax">;

interface Penalty {
  readonly quietMs: number;
  /** The monotonic time of the last fault. */
  faultMs: number;
}

export class LeaderPenalties {
  readonly #limits: QuietLimits;
  /** It includes penalties that have ended, because they decide the next quiet time. */
  readonly #penalties = new Map<NodeId, Penalty>();

  constructor(limits: QuietLimits) {
    this.#limits = limits;
  }

  has(id: NodeId, nowMs: number): boolean {
    const penalty = this.#penalties.get(id);
    return penalty !== undefined && nowMs < penalty.faultMs + penalty.quietMs;
  }

  /** Returns the quiet time. It is 0 after a first disconnection, because one crash says little about the next process. */
  add(id: NodeId, cause: "fault" | "disconnection", nowMs: number): number {
    const { leaderQuietMs, leaderQuietMsMax } = this.#limits;
    const last = this.#penalties.get(id);
    const isRepeated = last !== undefined && nowMs - last.faultMs < 2 * leaderQuietMsMax;
    const firstMs = cause === "fault" ? leaderQuietMs : 0;
    const grownMs = isRepeated ? Math.max(leaderQuietMs, 2 * last.quietMs) : firstMs;
    const quietMs = Math.min(grownMs, leaderQuietMsMax);
    this.#penalties.set(id, { quietMs, faultMs: nowMs });
    return quietMs;
  }

  /** Restarts the quiet time of each penalized node that has a fault now. */
  prolong(hasFault: (id: NodeId) => boolean, nowMs: number): void {
    for (const [id, penalty] of this.#penalties) {
      if (this.has(id, nowMs) && hasFault(id)) penalty.faultMs = nowMs;
    }
  }

  forget(id: NodeId): void {
    this.#penalties.delete(id);
  }
}
