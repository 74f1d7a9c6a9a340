/**
 * Checks that a leader steps down if it does not hear from a majority of the voters (CheckQuorum, thesis
 * §6.2), and that an idle node wakes up in time to notice a silent leader. Time is measured in ticks of the node.
 */

import type { Limits } from "../../server/limits.ts";
import type { RoleStatus } from "../../server/replica/loop/leadership.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { majority } from "../../server/raft/quorum.ts";
import { claim } from "../world/trace.ts";

/**
 * Maximum number of election timeouts for which a node may lead without a majority. A leader checks once in
 * an election timeout whether a majority has answered since its last check, so it steps down within two.
 * One more is tolerated.
 */
const timeoutsMax = 3;

export class Contact {
  readonly #self: NodeId;
  readonly #ticksMax: number;
  /** The longest election timeout that a follower may draw. */
  readonly #restTicksMax: number;
  #ticks = 0;
  #isLeader = false;
  /** The longest grace so far. After slow syncs, a node adds its grace to each election timeout. */
  #graceTicks = 0;
  /**
   * Tick at which each node was last heard, by node id. When this node becomes leader, all voters count as
   * heard.
   */
  readonly #heardAt: number[] = [];
  #lastHeardAt = 0;

  constructor(self: NodeId, { electionTimeoutMs, tickMs }: Limits) {
    this.#self = self;
    this.#ticksMax = (timeoutsMax * electionTimeoutMs) / tickMs;
    this.#restTicksMax = (2 * electionTimeoutMs) / tickMs;
  }

  /** Called when a message from another node arrives, whatever its type. */
  heard(from: NodeId): void {
    this.#heardAt[from] = this.#ticks;
    if (from !== this.#self) this.#lastHeardAt = this.#ticks;
  }

  /**
   * Whether this node has heard from no other node for more than `timeoutsMax` election timeouts. A
   * follower drops a silent leader sooner.
   */
  get isCutOff(): boolean {
    return this.#lastHeardAt < this.#oldestTick;
  }

  /** A message before this tick no longer counts as contact. */
  get #oldestTick(): number {
    return this.#ticks - this.#ticksMax - 2 * this.#graceTicks;
  }

  /**
   * Called after each tick of the node. `count` is greater than 1 if an idle node has waited for several
   * ticks at once. Fails if the node still leads although it has not heard from a majority of the
   * voters for too long, or if it has waited beyond its election timeout.
   */
  ticked({ role }: RoleStatus, voters: readonly NodeId[], count: number, graceTicks: number): void {
    claim(
      count <= this.#restTicksMax,
      () => `node ${this.#self} has rested for ${count} ticks, longer than any election timeout`,
    );
    this.#ticks += count;
    this.#graceTicks = Math.max(this.#graceTicks, graceTicks);
    if (role !== "leader") {
      this.#isLeader = false;
      return;
    }
    if (!this.#isLeader) for (const id of voters) this.heard(id);
    this.#isLeader = true;
    this.heard(this.#self);
    const inTouch = voters.filter((id) => (this.#heardAt[id] ?? 0) >= this.#oldestTick);
    claim(
      inTouch.length >= majority(voters.length),
      () => `node ${this.#self} still leads, and has long heard of ${inTouch.join(",")} only`,
    );
  }
}
