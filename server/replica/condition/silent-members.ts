/**
 * Finds the members that accept the connection of this node, and send nothing. Each node dials the connection for its own messages,
 * so a member that cannot dial still looks connected. It stores nothing more, because the leader gets no response. It counts as down.
 *
 * A healthy member may have nothing to send: it may run a version without pulses, or not know this node yet. So this node asks a
 * quiet member for its report, and the member is silent only if it does not respond to that either.
 */

import type { ReplicaPorts } from "../../ports.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";

export interface SilentMembersOptions extends Pick<
  ReplicaPorts,
  "inform" | "limits" | "network" | "report" | "self"
> {
  readonly raft: Raft;
}

/** Time is counted in checks, so a pause of this process counts as one check. */
const checkMs = 1_000;
/** Longer than the time between two pulses, so that a healthy cluster needs no question. */
const quietChecks = 7;
const questionsMin = 5;

export const silenceText =
  "it accepts connections, but its messages do not arrive, so it counts as down; see in its log why it cannot connect, and check DNS and firewalls";

export class SilentMembers {
  readonly #options: SilentMembersOptions;
  readonly #silentChecks: number;
  /** The checks that have found each member connected since its last message. */
  #checks = new Map<NodeId, number>();
  #checkedMs = -Infinity;

  constructor(options: SilentMembersOptions) {
    this.#options = options;
    const questions = Math.ceil((4 * options.limits.electionTimeoutMs) / checkMs);
    this.#silentChecks = quietChecks + Math.max(questionsMin, questions);
  }

  has(id: NodeId): boolean {
    const checks = this.#checks.get(id) ?? 0;
    return checks >= this.#silentChecks && this.#options.network.isConnected(id);
  }

  heard(id: NodeId): void {
    this.#checks.set(id, 0);
  }

  /** Call it on each tick of the replica of group 0. */
  tick(nowMs: number): void {
    if (nowMs - this.#checkedMs < checkMs) return;
    this.#checkedMs = nowMs;
    const { raft, report, self } = this.#options;
    if (report === undefined) return;
    const others = raft.configuration.members.filter(({ id }) => id !== self);
    this.#checks = new Map(others.map(({ id }) => [id, this.#check(id)]));
  }

  /** Returns the new count. A broken connection keeps the count, so that a restart does not hide the silence. */
  #check(id: NodeId): number {
    const { inform, network } = this.#options;
    const before = this.#checks.get(id) ?? 0;
    if (!network.isConnected(id)) return before;
    const checks = before + 1;
    if (checks === this.#silentChecks) inform?.(`node ${id} is silent: ${silenceText}`);
    if (checks >= quietChecks && network.send(id, { type: "askReport" })) network.flush();
    return checks;
  }
}
