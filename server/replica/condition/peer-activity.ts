/**
 * Records when each member has last responded to this replica as its leader: to a heartbeat, or by accepting entries.
 *
 * Six words describe a peer that does not keep up. This file measures only silence.
 *
 *   down          The node has no connection to this node (`../peers/transport.ts`).
 *   silent        The peer has not responded for some time, although it may be connected. Each decision has its own limit.
 *                 After a long silence, the node counts as down (`./silent-members.ts`).
 *   late          A heartbeat or a pulse was delayed (`./node-conditions.ts`), or a connected node has not sent
 *                 its report in time (`../members/node-reports.ts`).
 *   sick          The node does far worse than most other nodes (`./sickness.ts`).
 *   behind        The replica has not caught up. The leader judges that by its log (`../members/membership.ts`), and the
 *                 replica by the age of its state (`../loop/freshness.ts`).
 *   left behind   The replica is behind because its disk had no room, so other nodes serve its requests (`../loop/space/group-space.ts`).
 *
 * Silence has two measures. Milliseconds include a stall of this process, and a member is silent until its first response.
 * Ticks leave out such a stall, and begin at zero when this replica becomes the leader.
 *
 * The Raft core, the relay and the pulses wait for other messages, so they count silence themselves.
 */

import type { NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { ReplicaPorts } from "../../ports.ts";

export interface PeerActivityOptions extends Pick<
  ReplicaPorts,
  "clock" | "limits" | "network" | "self"
> {
  readonly raft: Raft;
}

export class PeerActivity {
  readonly #options: PeerActivityOptions;
  /** Monotonic time of the last response of each member. It outlasts the leadership. */
  readonly #respondedMs = new Map<NodeId, number>();
  /** On the leader: ticks since the last response of each member. */
  readonly #silentTicks = new Map<NodeId, number>();

  constructor(options: PeerActivityOptions) {
    this.#options = options;
  }

  responded(id: NodeId): void {
    this.#respondedMs.set(id, this.#options.clock.monotonicMs());
    this.#silentTicks.set(id, 0);
  }

  tick(count: number): void {
    const { role } = this.#options.raft;
    if (role.kind !== "leader") return this.#silentTicks.clear();
    for (const id of role.progress.keys())
      this.#silentTicks.set(id, (this.#silentTicks.get(id) ?? 0) + count);
  }

  /** The time from the last response of the member until `nowMs`. Infinity if it has never responded. */
  silentMs(id: NodeId, nowMs: number): number {
    return nowMs - (this.#respondedMs.get(id) ?? -Infinity);
  }

  /** Whether the member is neither down nor silent for more than an election timeout. True for this replica. */
  isResponding(id: NodeId, measure: "milliseconds" | "ticks"): boolean {
    const { clock, limits, network, self } = this.#options;
    if (id === self) return true;
    if (!network.isConnected(id)) return false;
    const silentMs =
      measure === "ticks"
        ? (this.#silentTicks.get(id) ?? 0) * limits.tickMs
        : this.silentMs(id, clock.monotonicMs());
    return silentMs <= limits.electionTimeoutMs;
  }
}
