/**
 * Changes the members, on the leader. It handles the requests of operators, one at a time, and makes the automatic steps
 * that follow from them, from wiped nodes, and from features that all members know.
 *
 * The members are in the *configuration*, which is replicated by the log like a write. For example, to add a node:
 *
 *   1. An operator asks any node, and that node asks the leader (`cluster-requests.ts`).
 *   2. `handle` computes the next configuration (`member-change.ts`) and proposes it as an entry.
 *   3. The answer follows when the entry is committed. All members then accept connections of the new node
 *      (`roster.ts`).
 *
 * Other files of this folder: `formation.ts` decides when empty nodes form a new cluster, `moves.ts` follows members to
 * new addresses, and `features.ts` makes rolling upgrades safe.
 */

import { conflict, type Failure, type Result } from "../../store/failure.ts";
import type { HistoryExchange } from "../history/history-exchange.ts";
import {
  featureSurvey,
  membersLacking,
  withAddedFeatures,
  withAgreedFeatures,
  withBaseline,
} from "./features.ts";
import {
  changed,
  nextStep,
  relocate,
  type ConfigurationChange,
  type JoinRequest,
  type Newcomer,
  type LeaderView,
} from "./member-change.ts";
import { exchangeWith, haveSameAddresses } from "./moves.ts";
import { memberOf, membersMax, voters, type Configuration } from "../../raft/configuration.ts";
import type { Index, NodeId, Term } from "../../raft/entry.ts";
import { majority } from "../../raft/quorum.ts";
import type { Raft } from "../../raft/raft.ts";
import {
  featuresForMembers,
  hasBaseline,
  isActive,
  membersWithoutKeyspacesMax,
  type Feature,
} from "../../state/features/known-features.ts";
import type { LeaderPlan } from "../../state/catalog/catalog-table.ts";
import { setNewest } from "../../base/newest-entries.ts";
import type { PeerActivity } from "../condition/peer-activity.ts";
import type { ReplicaPorts } from "../../ports.ts";

/** A change applies only to the configuration with that revision. If the members have changed since, it fails. */
export type ClusterRequest =
  | { readonly kind: "change"; readonly change: ConfigurationChange; readonly revision: number }
  | { readonly kind: "transfer"; readonly to: NodeId }
  /** Brings a feature into force that waits for a request. */
  | { readonly kind: "enable"; readonly feature: Feature };

export type ClusterAnswer = Result<{ readonly configuration: Configuration }>;

/**
 * Result of a request:
 *
 * - `answered`: the request has an answer. If `mayPass`, the reason may be gone soon: retry for a moment.
 * - `proposed`: the change is in the log at that index. It is done when the entry is committed.
 * - `later`: another change is pending; retry.
 * - `moved`: another node leads, or will lead soon. Ask that node.
 */
export type Verdict =
  | { readonly kind: "answered"; readonly answer: ClusterAnswer; readonly mayPass?: boolean }
  | { readonly kind: "proposed"; readonly index: Index; readonly term: Term }
  | { readonly kind: "later" }
  | { readonly kind: "moved" };

/** The leader's knowledge about the other members. */
export interface MemberView extends Pick<LeaderView, "isConnected" | "isCaughtUp"> {
  /** The member has answered within an election timeout. */
  isAnswering(id: NodeId): boolean;
  /** The member still copies the history from before its snapshot. */
  isCopyingHistory(id: NodeId): boolean;
  /** See `../loop/leader-choice.ts`. */
  isFitToLead(id: NodeId): boolean;
}

/** A transfer that is not urgent waits until it has been asked for during an election timeout. */
export type SteeringStep =
  | { readonly kind: "propose"; readonly next: Configuration }
  | { readonly kind: "transfer"; readonly to: NodeId; readonly isUrgent: boolean };

/** Decides the next step of a leader whose configuration is committed. Null: there is none. */
export type Steer = (current: Configuration, view: MemberView) => SteeringStep | null;

export interface MembershipOptions extends Pick<
  ReplicaPorts,
  "clock" | "features" | "limits" | "network" | "self" | "warn"
> {
  readonly raft: Raft;
  /** For a shard: decides its members, its features and its leader. */
  readonly steer?: Steer;
  readonly leaderPlan?: LeaderPlan;
  readonly isFitToLead: (id: NodeId) => boolean;
  readonly activity: PeerActivity;
  /** Transfers the leadership to another voter, and returns it. Null if none is available. */
  readonly transferLeadership: () => NodeId | null;
  /** The nodes have different data, and no majority can tell which is right. */
  readonly isDoubted: () => boolean;
  /** Default: no member copies history. */
  readonly historyExchange?: Pick<HistoryExchange, "isCopying" | "dependentOn"> | null;
}

/** A leader accepts no writes during a transfer, so a failed one is repeated only after this time. */
const transferPauseMs = 5_000;

/** Gives the entry the time stamp of the entry before it, because the time of the log never goes back. */
const sameTime = 0;

/** Remembered requests to join. If there are more, the oldest is forgotten. */
const newcomersMax = membersMax;

interface Remembered {
  readonly request: Omit<JoinRequest, "hasWaited">;
  /** Time of the last request. */
  readonly atMs: number;
  /** The node has asked repeatedly since then, while the member with its id was not connected. */
  readonly sinceMs: number;
}

export class Membership implements LeaderView, MemberView {
  readonly #options: MembershipOptions;
  readonly #joinRequests = new Map<NodeId, Remembered>();
  /** The commit index at `atMs`, and an election timeout before. A member that has caught up has the earlier one. */
  #commits = { atMs: -Infinity, newer: 0, older: 0 };
  /** The transfer that `steer` asks for, and when it may begin. */
  #transfer: { readonly to: NodeId; readonly dueMs: number } | null = null;

  constructor(options: MembershipOptions) {
    this.#options = options;
  }

  /** A data directory that the configuration does not name asks to join. Its node repeats this with every connection. */
  joinRequested(newcomer: Newcomer): void {
    const { id, incarnation } = newcomer;
    const atMs = this.#nowMs();
    const insteadOf = memberOf(this.#options.raft.configuration, id)?.incarnation ?? null;
    const before = this.#joinRequests.get(id);
    const isSame =
      before?.request.incarnation === incarnation && before.request.insteadOf === insteadOf;
    const isFresh = isSame && atMs - before.atMs <= this.#options.limits.knockKeptMs;
    const hasStayed = isFresh && !this.isConnected(id);
    const sinceMs = hasStayed ? before.sinceMs : atMs;
    const request = { ...newcomer, insteadOf };
    setNewest(this.#joinRequests, [id, { request, atMs, sinceMs }], newcomersMax);
  }

  /** A leader whose configuration lacks the baseline proposes it before anything else. */
  addBaseline(): void {
    const { raft, steer } = this.#options;
    const { current } = raft.configurations.newest;
    if (hasBaseline(current) || raft.role.kind !== "leader") return;
    // A shard gets its other features from group 0.
    const agreed = steer ? null : withAgreedFeatures(current, featureSurvey(this.#options));
    const next = withBaseline(current, agreed);
    if (next !== null) raft.proposeConfiguration(next, sameTime);
  }

  /** Makes the next automatic step, if there is one. */
  tick(): void {
    const { raft, limits, steer } = this.#options;
    const { atMs, newer } = this.#commits;
    if (this.#nowMs() - atMs >= limits.electionTimeoutMs)
      this.#commits = { atMs: this.#nowMs(), newer: raft.log.commitIndex, older: newer };
    this.addBaseline();
    const { current, committed } = raft.configurations.newest;
    if (raft.role.kind !== "leader") this.#transfer = null;
    if (raft.role.kind !== "leader" || current !== committed) return;
    if (steer !== undefined) return this.#steer(current, steer);
    for (const { id, incarnation } of current.members) {
      // The directory has joined. If the member is removed now, this request must not bring the directory back.
      if (this.#joinRequests.get(id)?.request.incarnation === incarnation) {
        this.#joinRequests.delete(id);
      }
    }
    const next =
      nextStep(current, this) ?? withAgreedFeatures(current, featureSurvey(this.#options));
    if (next === null || !raft.proposeConfiguration(next, sameTime).ok) return;
    for (const { id, incarnation } of current.members) {
      if (next.retired.includes(incarnation)) {
        this.#options.warn(
          `node ${id} came back without its data directory: the old one is removed for good, the new one joins`,
        );
      }
    }
  }

  #steer(current: Configuration, steer: Steer): void {
    const { raft, limits } = this.#options;
    const promotion = nextStep(current, this);
    const step = promotion === null ? steer(current, this) : null;
    if (step?.kind !== "transfer") {
      const next = promotion ?? step?.next;
      this.#transfer = null;
      if (next !== undefined) raft.proposeConfiguration(next, sameTime);
      return;
    }
    const { to, isUrgent } = step;
    const nowMs = this.#nowMs();
    if (this.#transfer?.to !== to) {
      this.#transfer = { to, dueMs: nowMs + (isUrgent ? 0 : limits.electionTimeoutMs) };
    }
    if (nowMs < this.#transfer.dueMs || !raft.transferLeadership(to)) return;
    this.#transfer = { to, dueMs: nowMs + transferPauseMs };
  }

  /** Handles the request of an operator. */
  handle(request: ClusterRequest): Verdict {
    const raft = this.#options.raft;
    if (raft.role.kind !== "leader") return { kind: "moved" };
    if (request.kind === "transfer") return this.#startTransfer(raft, request);
    if (raft.role.transfer !== null) return { kind: "later" };
    return request.kind === "change" ? this.#change(raft, request) : this.#enable(request.feature);
  }

  /** Why the feature cannot come into force, as far as this node knows. Null if it can, or is in force. */
  obstacleTo(feature: Feature): Failure | null {
    const { configuration } = this.#options.raft;
    if (isActive(configuration, feature)) return null;
    const nodes = membersLacking(feature, configuration, featureSurvey(this.#options)).join(", ");
    if (nodes === "") return null;
    return conflict(
      `these nodes do not run, or run a version that does not know ${feature}: ${nodes}; start or update them first`,
    );
  }

  #enable(feature: Feature): Verdict {
    const { raft } = this.#options;
    const { current, committed } = raft.configurations.newest;
    if (isActive(committed, feature)) return answered({ ok: true, configuration: committed });
    if (isActive(current, feature)) return { kind: "later" };
    const obstacle = this.obstacleTo(feature);
    if (obstacle !== null) return { ...answered(obstacle), mayPass: true };
    return this.#propose(raft, withAddedFeatures(current, [feature]));
  }

  #change(raft: Raft, { change, revision }: ClusterRequest & { kind: "change" }): Verdict {
    const { current, committed } = raft.configurations.newest;
    if (current.revision !== revision) return answered(stale(current.revision));
    if (current !== committed) return { kind: "later" };
    // A promotion completes by itself. The next change is checked against its result.
    if (current.members.some(({ role }) => role === "promoted")) return { kind: "later" };
    const { id, kind } = change;
    const isLeaving = kind === "remove" || kind === "replace" || kind === "handOver";
    const member = memberOf(current, id);
    if (kind === "update" && member && haveSameAddresses(member, change)) {
      return answered({ ok: true, configuration: current });
    }
    const needed = kind === "add" ? featuresForMembers(current.members.length + 1) : [];
    const added = needed.filter((feature) => !isActive(current, feature));
    const before = added.length === 0 ? current : withAddedFeatures(current, added);
    const saidBy = (peer: NodeId) =>
      this.#options.network.identityOf(peer)?.members.find((each) => each.id === peer);
    const ring = kind === "update" ? exchangeWith(change, before, saidBy) : null;
    const step = ring
      ? relocate(before, ring)
      : changed(before, change, this.joinRequests.find((join) => join.id === id) ?? null);
    if (!step.ok) return answered(conflict(step.detail));
    const problem =
      this.#growthProblem(added) ?? this.#availabilityProblem(current, change, step.next);
    if (problem) return { ...answered(problem), mayPass: true };
    const copying = isLeaving ? this.#historyProblem(id) : null;
    if (copying) return { ...answered(copying), mayPass: true };
    if (isLeaving && id === this.#options.self) {
      return this.#options.transferLeadership() === null ? { kind: "later" } : { kind: "moved" };
    }
    return this.#propose(raft, step.next);
  }

  /** Returns why the cluster would lose history with the member; null if it would not. */
  #historyProblem(id: NodeId): Failure | null {
    const dependent = this.#options.historyExchange?.dependentOn(id) ?? null;
    if (dependent === null || !this.isAnswering(id)) return null;
    return conflict(
      `node ${dependent} still copies history that only node ${id} has; try again in a moment`,
    );
  }

  /** Returns why a feature that one more member needs cannot come into force; null if all can. */
  #growthProblem(features: readonly Feature[]): Failure | null {
    const obstacle = features
      .map((feature) => this.obstacleTo(feature))
      .find((one) => one !== null);
    if (obstacle === undefined) return null;
    return conflict(
      `more than ${membersWithoutKeyspacesMax} members need a feature, but ${obstacle.detail}`,
    );
  }

  /** Returns why the change would leave the cluster without an available majority; null if it would not. */
  #availabilityProblem(
    before: Configuration,
    { kind, id }: ConfigurationChange,
    after: Configuration,
  ): Failure | null {
    if (kind === "promote" && !this.isCaughtUp(id)) return this.#lagging(id);
    const left = voters(after);
    if (left.includes(id) || memberOf(before, id)?.role !== "voter") return null;
    if (!this.isMajorityThere(left)) {
      return conflict(
        `without node ${id}, a majority of the voters ${left.join(", ")} must answer, and does not; start them first`,
      );
    }
    // To remove the node that is wrong is how a person ends the doubt, and until then no node catches up.
    if (this.#options.isDoubted()) return null;
    // A node that answers but lacks entries, perhaps for want of disk space, cannot confirm writes.
    const behind = left.filter((other) => other !== this.#options.self && !this.isCaughtUp(other));
    if (left.length - behind.length >= majority(left.length)) return null;
    return conflict(
      `without node ${id}, a majority of the voters ${left.join(", ")} must have caught up, and node ` +
        `${behind.join(", ")} has not; see its log, and try again`,
    );
  }

  #lagging(id: NodeId): Failure {
    const { role, log } = this.#options.raft;
    const match = role.kind === "leader" ? (role.progress.get(id)?.match ?? 0) : 0;
    // Indexes jump when a standby is promoted, so only a difference within the log is a number of entries.
    const lacks =
      match < log.firstIndex - 1
        ? "it needs a copy of all data"
        : `it lacks ${Math.max(0, log.commitIndex - match)} of the committed entries`;
    const reason = this.isAnswering(id) ? lacks : "it does not answer";
    return conflict(`node ${id} has not caught up: ${reason}; check that it runs, and try again`);
  }

  #propose(raft: Raft, next: Configuration): Verdict {
    const proposed = raft.proposeConfiguration(next, sameTime);
    if (!proposed.ok) return { kind: proposed.error === "notLeader" ? "moved" : "later" };
    return { kind: "proposed", index: proposed.firstIndex, term: proposed.term };
  }

  #startTransfer(raft: Raft, { to }: ClusterRequest & { kind: "transfer" }): Verdict {
    const done: Verdict = answered({ ok: true, configuration: raft.configuration });
    if (to === this.#options.self) return done;
    const member = memberOf(raft.configuration, to);
    if (!member) return answered(conflict(`node ${to} is not a member`));
    if (member.role !== "voter")
      return answered(conflict(`node ${to} is a learner; promote it first`));
    if (this.#options.leaderPlan?.isEvicted(to)) {
      const advice = `run kv member maintenance ${to} --undo first`;
      return answered(conflict(`leaders are kept off node ${to}; ${advice}`));
    }
    if (!this.isAnswering(to)) {
      return {
        ...answered(conflict(`node ${to} does not answer; check that it runs`)),
        mayPass: true,
      };
    }
    // The leader accepts no writes while it waits for the new one.
    if (!this.isCaughtUp(to)) return { ...answered(this.#lagging(to)), mayPass: true };
    return raft.transferLeadership(to) ? done : { kind: "later" };
  }

  // ------------------------------------------------------------------ what the leader knows

  get joinRequests(): readonly JoinRequest[] {
    if (this.#joinRequests.size === 0) return [];
    const { knockKeptMs, takeInMs } = this.#options.limits;
    const nowMs = this.#nowMs();
    const fresh = [...this.#joinRequests.values()].filter(
      ({ atMs }) => nowMs - atMs <= knockKeptMs,
    );
    return fresh.map(({ request, sinceMs }) => {
      return { ...request, hasWaited: nowMs - sinceMs >= takeInMs };
    });
  }

  /** The node has come back with another data directory, and the configuration still names the old one. */
  isWiped(id: NodeId): boolean {
    const member = memberOf(this.#options.raft.configuration, id);
    return this.joinRequests.some(
      (join) => join.id === id && join.hasWaited && join.insteadOf === member?.incarnation,
    );
  }

  isConnected(id: NodeId): boolean {
    return this.#options.network.isConnected(id);
  }

  isCaughtUp(id: NodeId): boolean {
    const { role, log } = this.#options.raft;
    const progress = role.kind === "leader" ? role.progress.get(id) : undefined;
    if (progress?.flow.kind !== "replicate" || !this.isAnswering(id)) return false;
    if (progress.isSuspended) return false;
    // A count of entries alone would not do, because a few hundred large ones take many seconds.
    if (progress.match < this.#commits.older) return false;
    return progress.match + this.#options.limits.caughtUpEntries >= log.commitIndex;
  }

  isCopyingHistory(id: NodeId): boolean {
    return this.#options.historyExchange?.isCopying(id) ?? false;
  }

  isFitToLead(id: NodeId): boolean {
    return this.#options.isFitToLead(id);
  }

  isMajorityThere(ids: readonly NodeId[]): boolean {
    return ids.filter((id) => this.isAnswering(id)).length >= majority(ids.length);
  }

  isAnswering(id: NodeId): boolean {
    return this.#options.activity.isResponding(id, "milliseconds");
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}

const answered = (answer: ClusterAnswer): Verdict & { kind: "answered" } => ({
  kind: "answered",
  answer,
});

const stale = (revision: number): Failure => ({
  ok: false,
  code: "condition_failed",
  detail:
    "the members have changed since they were listed; list them again, and repeat the change if it still applies",
  outcome: "not_applied",
  revision,
});
