/**
 * How long each member has been down, as this node has seen it. Every node counts, so a new leader of group 0 does not begin
 * at zero. A node that restarts does. A count is never too high, so a repair may come late, but never early.
 */

import type { NodeId } from "../../../raft/entry.ts";
import type { PlacementNode } from "../placement/placement.ts";

interface Absence {
  /** Null while the node is up. */
  readonly downMs: number | null;
  /** How much longer the node must stay up after a long absence. */
  readonly probationMs: number;
}

export class Absences {
  #nodes = new Map<NodeId, Absence>();

  /** `elapsedMs` is the time since the last call. `afterMs` is the time after which a node is repaired. */
  observe(
    nodes: readonly Pick<PlacementNode, "id" | "isUp">[],
    { elapsedMs, afterMs }: { readonly elapsedMs: number; readonly afterMs: number },
  ): void {
    const next = (id: NodeId, isUp: boolean): Absence => {
      const { downMs: before = null, probationMs = 0 } = this.#nodes.get(id) ?? {};
      if (isUp) {
        const upMs = before === null ? elapsedMs : 0;
        return { downMs: null, probationMs: Math.max(0, Math.min(probationMs, afterMs) - upMs) };
      }
      const downMs = before === null ? 0 : before + elapsedMs;
      return { downMs, probationMs: downMs >= afterMs || probationMs > 0 ? afterMs : 0 };
    };
    this.#nodes = new Map(nodes.map(({ id, isUp }) => [id, next(id, isUp)]));
  }

  clear(): void {
    this.#nodes.clear();
  }

  /** 0 if the node is up. */
  downMs(id: NodeId): number {
    return this.#nodes.get(id)?.downMs ?? 0;
  }

  /**
   * Whether the node was down long enough for a repair, and has not been up without a break for the same time since then. Such
   * a node gets no replicas, because they might have to move again.
   */
  isOnProbation(id: NodeId): boolean {
    return (this.#nodes.get(id)?.probationMs ?? 0) > 0;
  }
}
