/**
 * Input that arrives while a turn waits for a background sync, and that has no queue of its own. Its size is limited,
 * however long the sync takes.
 */

import type { NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";

export class Postponed {
  /** Another turn was requested. */
  wantsTurn = false;
  /** The voter that shall become the leader. Null if no transfer was requested. */
  successor: NodeId | null = null;
  /** Peers whose connection broke. */
  readonly unreachable = new Set<NodeId>();
  #ticks = 0;

  /**
   * Several calls count as one, as after a blocking sync. Otherwise a follower with a slow disk would start an election
   * right after it has read the heartbeats of its leader.
   */
  tick(count: number): void {
    this.#ticks = Math.max(this.#ticks, count);
  }

  /** Returns the ticks to make up for. 0 if there are none. */
  takeTicks(): number {
    const ticks = this.#ticks;
    this.#ticks = 0;
    return ticks;
  }

  /** Call it after the queued messages, because a message from before a broken connection is no sign of life. */
  passTo(raft: Raft): void {
    if (this.unreachable.size > 0) {
      for (const peer of this.unreachable) raft.unreachable(peer);
      this.unreachable.clear();
    }
    if (this.successor !== null) raft.transferLeadership(this.successor);
    this.successor = null;
  }
}
