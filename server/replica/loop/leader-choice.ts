/**
 * Keeps the leader of a group away from nodes that would lead badly. `default` and all shards use it. Each node has a *rank*:
 *
 *   fit       none of the following
 *   penalized it has lost the leadership through a fault, and its quiet time has not passed (`leader-penalties.ts`)
 *   evicted   an operator keeps leaders off it
 *   sick      it does far worse than its peers (`../condition/node-conditions.ts`)
 *   full      it cannot write, while a majority can (`./space/group-space.ts`)
 *
 * 1. A leader that is evicted, sick or full hands over to a voter of a better rank that has caught up.
 * 2. The leadership of a shard returns to the planned node only if that node is fit (`../shards/steering.ts`).
 * 3. In an election, a node lets voters of a better rank campaign first.
 *
 * No rule takes away a vote or forbids a campaign. So a node of any rank leads if no other can, and safety does not depend on
 * ranks. Every replica sees each change of the leader, so penalties need neither messages nor the disk.
 */

import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { NodeId } from "../../raft/entry.ts";
import { sicknessText } from "../condition/sickness.ts";
import type { ReplicaParts } from "./replica-options.ts";
import { LeaderPenalties } from "./leader-penalties.ts";
import type { MemberView } from "../members/membership.ts";

export interface LeaderChoiceOptions extends Pick<
  ReplicaParts,
  | "activity"
  | "conditions"
  | "groupSpace"
  | "inform"
  | "leaderPlan"
  | "limits"
  | "network"
  | "nowMs"
  | "raft"
  | "self"
> {
  readonly members: () => Pick<MemberView, "isAnswering" | "isCaughtUp">;
}

const ranks = { fit: 0, penalized: 1, evicted: 2, sick: 3, full: 4 } as const;

interface KnownLeader {
  readonly id: NodeId;
  readonly term: number;
  hasHandedOver: boolean;
  wasDisconnected: boolean;
}

/** The longest pause between two attempts to leave, in election timeouts. */
const pauseTimeoutsMax = 64;

export class LeaderChoice {
  readonly #options: LeaderChoiceOptions;
  readonly #penalties: LeaderPenalties;
  /** The leader, or the node that led last. */
  #leader: KnownLeader | null = null;
  /** The node that has just handed over. */
  #former: { readonly id: NodeId; readonly sinceMs: number } | null = null;
  #planned: NodeId | null = null;
  /** The last attempt to leave. Null while this node has no reason to leave. */
  #attempt: { readonly atMs: number; readonly pauseMs: number } | null = null;

  constructor(options: LeaderChoiceOptions) {
    this.#options = options;
    this.#penalties = new LeaderPenalties(options.limits);
  }

  isFit(id: NodeId): boolean {
    return this.#rankOf(id) === ranks.fit;
  }

  /** Whether a connected voter has a better rank than this node. The leader that is being replaced does not count. */
  get yieldsCampaign(): boolean {
    return this.#connectedVoters.some((id) => id !== this.#leader?.id && this.#isBetter(id));
  }

  /** On the leader: the best of these voters to lead next. A voter that has not responded lately may hang, so it is the last choice. */
  successor(among: readonly NodeId[] = this.#connectedVoters): NodeId | null {
    const { activity, limits, members, raft } = this.#options;
    const { role } = raft;
    if (role.kind !== "leader") return null;
    const nowMs = this.#options.nowMs();
    const fresh = (id: NodeId): number =>
      Number(activity.silentMs(id, nowMs) <= 2 * limits.restHeartbeatMs);
    const caughtUp = (id: NodeId): number => Number(members().isCaughtUp(id));
    const match = (id: NodeId): number => role.progress.get(id)?.match ?? 0;
    const [best = null] = among.toSorted(
      (a, b) =>
        fresh(b) - fresh(a) ||
        caughtUp(b) - caughtUp(a) ||
        this.#rankOf(a) - this.#rankOf(b) ||
        match(b) - match(a),
    );
    return best;
  }

  /** Call it for each message of a peer. */
  heard(message: PeerMessage): void {
    const isHandOver =
      message.type === "timeoutNow" || (message.type === "vote" && message.transfer);
    if (isHandOver && this.#leader !== null && message.term >= this.#leader.term)
      this.#leader.hasHandedOver = true;
  }

  disconnected(peer: NodeId): void {
    if (this.#leader?.id === peer) this.#leader.wasDisconnected = true;
    if (this.#former?.id === peer) this.#former = null;
  }

  /** Call it when the term or the leader has changed. */
  leadershipChanged(): void {
    const { nowMs, raft } = this.#options;
    const [before, { leaderId: id, term }] = [this.#leader, raft];
    if (id === null) return;
    this.#leader = { id, term, hasHandedOver: false, wasDisconnected: false };
    if (before === null || before.id === id) return;
    if (!before.hasHandedOver)
      this.#penalize(before.id, before.wasDisconnected ? "disconnection" : "fault");
    else if (!before.wasDisconnected) this.#former = { id: before.id, sinceMs: nowMs() };
  }

  tick(): void {
    const nowMs = this.#options.nowMs();
    this.#followPlan();
    this.#judgeFormer(nowMs);
    this.#penalties.prolong(this.#hasFault, nowMs);
    this.#leave();
  }

  /** Call it before new commands are proposed. On a starved node, waiting for the next tick may take a second. */
  beforeProposals(): void {
    if (this.#isSick(this.#options.self)) this.#leave();
  }

  /** A new plan outranks a penalty, because a command waits for the planned leader. */
  #followPlan(): void {
    const planned = this.#options.leaderPlan?.planned() ?? null;
    if (planned !== null && planned !== this.#planned) this.#penalties.forget(planned);
    this.#planned = planned;
  }

  /** A hand-over was no orderly one if, within an election timeout, the node is found sick or has not responded once. */
  #judgeFormer(nowMs: number): void {
    if (this.#former === null) return;
    const { activity, limits, raft } = this.#options;
    const { id, sinceMs } = this.#former;
    if (!this.#isSick(id) && nowMs - sinceMs < limits.electionTimeoutMs) return;
    this.#former = null;
    const isSilent = raft.role.kind === "leader" && activity.silentMs(id, nowMs) > nowMs - sinceMs;
    if (isSilent || this.#isSick(id)) this.#penalize(id, "fault");
  }

  #penalize(id: NodeId, cause: "fault" | "disconnection"): void {
    const { inform, nowMs, raft } = this.#options;
    const quietMs = this.#penalties.add(id, cause, nowMs());
    if (quietMs > 0 && id === this.#planned && raft.role.kind === "leader")
      inform?.(`the leadership returns to node ${id} after ${quietMs / 1_000} s without a fault`);
  }

  readonly #hasFault = (id: NodeId): boolean => {
    const { members, raft } = this.#options;
    return this.#isSick(id) || (raft.role.kind === "leader" && !members().isAnswering(id));
  };

  /** A leader accepts no writes during a transfer, so the pause between two attempts grows. */
  #leave(): void {
    const { conditions, inform, limits, members, raft, self } = this.#options;
    if (this.#rankOf(self) < ranks.evicted) {
      this.#attempt = null;
      return;
    }
    if (raft.role.kind !== "leader" || raft.role.transfer !== null) return;
    const nowMs = this.#options.nowMs();
    const { atMs = -Infinity, pauseMs = limits.electionTimeoutMs } = this.#attempt ?? {};
    if (nowMs < atMs + pauseMs) return;
    const able = this.#connectedVoters.filter((id) => members().isCaughtUp(id));
    const to = this.successor(able.filter((id) => this.#isBetter(id)));
    if (to === null || !raft.transferLeadership(to)) return;
    const pauseMsMax = pauseTimeoutsMax * limits.electionTimeoutMs;
    this.#attempt = { atMs: nowMs, pauseMs: Math.min(2 * pauseMs, pauseMsMax) };
    const sickness = this.#rankOf(self) === ranks.full ? "disk_low" : conditions.sicknessOf(self);
    const reason = sickness === null ? "it is under maintenance" : sicknessText(sickness);
    inform?.(`this node hands the leadership to node ${to}, because ${reason}`);
  }

  get #connectedVoters(): NodeId[] {
    const { network, raft, self } = this.#options;
    return raft.voters.filter((id) => id !== self && network.isConnected(id));
  }

  #isSick(id: NodeId): boolean {
    return this.#options.conditions.sicknessOf(id) !== null;
  }

  #isBetter(id: NodeId): boolean {
    return this.#rankOf(id) < this.#rankOf(this.#options.self);
  }

  #rankOf(id: NodeId): number {
    const { groupSpace, leaderPlan, nowMs } = this.#options;
    if (groupSpace.isOutOfRoom(id)) return ranks.full;
    if (this.#isSick(id)) return ranks.sick;
    if (leaderPlan?.isEvicted(id)) return ranks.evicted;
    return this.#penalties.has(id, nowMs()) ? ranks.penalized : ranks.fit;
  }
}
