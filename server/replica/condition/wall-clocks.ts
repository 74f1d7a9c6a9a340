/**
 * The time of day on which most members agree. Each pulse has the wall clock of its sender, and the monotonic clock of this
 * node carries that time forward. The median of these clocks is right as long as most of them are.
 */

import type { NodeId } from "../../raft/entry.ts";

/** A pulse takes time to arrive. So a node prefers its own clock if that is this close to the median. */
const toleranceMs = 1_000;

export class WallClocks {
  /** The wall clock of each peer, minus the monotonic clock of this node. It stays true while the peer is down. */
  readonly #offsetsMs = new Map<NodeId, number>();

  heard(from: NodeId, wallMs: number, monotonicMs: number): void {
    this.#offsetsMs.set(from, wallMs - monotonicMs);
  }

  /** If the number of clocks is even, the earlier of the two middle clocks counts, so that nothing happens early. */
  agreedMs(
    members: readonly { readonly id: NodeId }[],
    wallMs: number,
    monotonicMs: number,
  ): number {
    const times = [wallMs];
    for (const { id } of members) {
      const offsetMs = this.#offsetsMs.get(id);
      if (offsetMs !== undefined) times.push(monotonicMs + offsetMs);
    }
    const medianMs = times.sort((a, b) => a - b)[(times.length - 1) >> 1] ?? wallMs;
    return Math.abs(medianMs - wallMs) <= toleranceMs ? wallMs : medianMs;
  }
}
