/** Builds the answer to `GET /v1/status`, and decides `/readyz`. Programs read the names of the fields, so they never change. */

import { featuresByMember } from "../members/features.ts";
import type { PlannedMember } from "../members/formation.ts";
import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import type { Limits } from "../../limits.ts";
import type { Replica } from "../loop/replica.ts";
import { sourceId } from "../loop/leadership.ts";
import type { Clock } from "../../ports.ts";
import { memberOf, type Configuration, type MemberRole } from "../../raft/configuration.ts";
import { index, term, type NodeId } from "../../raft/entry.ts";
import { featuresOfRelease, type HeldRelease } from "../../state/features/known-features.ts";
import type { MemberInfo, MembersAnswer, ShownRole } from "../../store/cluster.ts";
import { staleFailure, type Failure } from "../../store/failure.ts";
import type { MemberStatus, Status } from "../../store/store.ts";
import { noLeader, readFailure, stalledFailure } from "./failures.ts";

export interface StatusOptions {
  readonly self: NodeId;
  readonly version: string;
  readonly gitCommit?: string | null;
  /** The node's `--features-of`. */
  readonly featuresOf?: HeldRelease | null;
  readonly limits: Limits;
  /** Limits of other parts of the process. The status shows them together with `limits`. */
  readonly otherLimits?: Readonly<Record<string, number>>;
  readonly clock: Clock;
  /** The members of the start list. The status shows them until the cluster has formed. */
  readonly plan: readonly PlannedMember[];
  /** Null if there is no connection to that peer. */
  readonly identityOf: (peer: NodeId) => PeerIdentity | null;
  /** Whether the disk is too full for any replica on this node. Default: only the replica of the status counts. */
  readonly isDiskLow?: () => boolean;
}

/** Stands for a hash that the node does not have, or does not show. */
export const noStateHash: string = "0".repeat(16);

/** The node of this process, and its cluster. */
export interface FormedReplica {
  readonly replica: Replica;
  readonly clusterId: string;
}

/** `formed` is null until the cluster has formed. `startMs` is the start of the process, by the monotonic clock. */
export function statusOf(
  formed: FormedReplica | null,
  options: StatusOptions,
  startMs: number,
): Status {
  const { self, version, gitCommit = null, limits, otherLimits, clock } = options;
  const uptimeSeconds = Math.floor((clock.monotonicMs() - startMs) / 1000);
  const shown = { ...limits, ...otherLimits };
  const common = {
    nodeId: self,
    version,
    gitCommit,
    uptimeSeconds,
    limits: shown,
    ...holdOf(self, options),
  };
  if (!formed) return { ...common, ...unformedStatus(options) };
  const { replica, clusterId } = formed;
  const { info, leadership } = replica;
  const { appliedIndex, stateHash } = replica.machine.digest();
  const isLow = options.isDiskLow?.() ?? info.disk.room !== "ok";
  return {
    ...common,
    clusterId,
    role: leadership.role,
    term: term(info.savedTerm),
    leaderId: leadership.leaderId === sourceId ? null : leadership.leaderId,
    commitIndex: info.commitIndex,
    appliedIndex,
    firstLogIndex: info.firstLogIndex,
    lastLogIndex: info.lastLogIndex,
    snapshotIndex: info.checkpointIndex,
    stateHash,
    mending: info.repairs && { ...info.repairs, state: withoutKey(info.repairs.state) },
    differing: info.differing,
    members: membersOf(replica, options),
    features: replica.configurations.committed.features ?? [],
    disk: { freeBytes: info.disk.freeBytes, state: isLow ? "low" : "ok" },
  };
}

/** Every token may read the status, so it names no key. The log of the node does. */
export const withoutKey = (damage: string | null): string | null =>
  damage?.replace(/ of key "(?:[^"\\]|\\.)*"/, " of a key") ?? null;

function unformedStatus(
  options: StatusOptions,
): Omit<Status, "nodeId" | "version" | "gitCommit" | "uptimeSeconds" | "limits"> {
  const zero = index(0);
  return {
    clusterId: null,
    role: "follower",
    term: term(0),
    leaderId: null,
    commitIndex: zero,
    appliedIndex: zero,
    firstLogIndex: index(1),
    lastLogIndex: zero,
    snapshotIndex: zero,
    stateHash: noStateHash,
    disk: { freeBytes: 0, state: "ok" },
    mending: null,
    differing: [],
    members: options.plan.map(({ id, raft, http }) => ({
      id,
      role: "voter" as const,
      raft,
      http,
      ...reachable(id, options),
    })),
    features: [],
  };
}

function membersOf(
  { configuration, info, silentMembers }: Replica,
  options: StatusOptions,
): MemberStatus[] {
  const { self, identityOf } = options;
  const known = featuresOfRelease(options.featuresOf);
  const features = featuresByMember(configuration, { self, known, identityOf });
  return configuration.members.map(({ id, role, raft, http }) => {
    const match = info.matchIndex(id);
    return {
      id,
      role: shownRole(role),
      raft,
      http,
      ...(match === null ? {} : { match }),
      ...reachable(id, options),
      ...(silentMembers.has(id) && { reachable: false }),
      ...features.get(id),
      ...holdOf(id, options),
    };
  });
}

function holdOf(id: NodeId, options: StatusOptions): Pick<MemberStatus, "featuresOf"> {
  const featuresOf = (id === options.self ? options : options.identityOf(id))?.featuresOf;
  return featuresOf ? { featuresOf } : {};
}

const reachable = (
  id: NodeId,
  { self, identityOf }: StatusOptions,
): Pick<MemberStatus, "reachable"> => (id === self ? {} : { reachable: identityOf(id) !== null });

const shownRole = (role: MemberRole): ShownRole => (role === "voter" ? "voter" : "learner");

export const memberInfos = ({ members }: Configuration): MemberInfo[] =>
  members.map(({ id, role, raft, http, incarnation }) => ({
    id,
    role: shownRole(role),
    raft,
    http,
    incarnation: incarnation === "" ? null : incarnation,
  }));

export const membersAnswer = (configuration: Configuration): MembersAnswer => ({
  ok: true,
  members: memberInfos(configuration),
  revision: configuration.revision,
});

const repairing = staleFailure("this node is being repaired");

const noCopy: Failure = {
  ok: false,
  code: "no_leader",
  detail: "this standby has no data of its source yet; see kv standby",
};

/**
 * The answer to `GET /readyz`. A load balancer sends requests to a ready node, and an operator stops the next node
 * when this one is ready. So a ready member can answer reads, confirm writes and vote, all without a delay.
 * Why a node is not ready; null if it is. `node` is null until the cluster has formed.
 */
export function whyNotReady(
  replica: Replica | null,
  { self, isStandby }: { readonly self: NodeId; readonly isStandby: boolean },
): Failure | null {
  if (replica === null || replica.leadership.leaderId === null) return noLeader(replica);
  const { info } = replica;
  if (info.hasStalled) return stalledFailure;
  if (info.isDoubted) return readFailure({ ok: false, error: "doubted" }, replica);
  if (isStandby && replica.appliedIndex === 0) return noCopy;
  if (info.repairs?.state) return repairing;
  // A standby serves the data that it has, even if its source is gone.
  if (isStandby) return null;
  if (info.repairs !== null) return repairing;
  if (info.isLeftBehind) return readFailure({ ok: false, error: "leftBehind" }, replica);
  if (!info.isCaughtUp) return replica.leadership.role === "leader" ? slowLeader : behindLeader;
  return awaitsVote(replica, self)
    ? staleFailure("this node has caught up, and waits for its vote")
    : null;
}

const behindLeader = staleFailure("this node has not caught up with the leader");
const slowLeader = staleFailure(
  "this node leads, but a majority has not confirmed that in time; check the load of the nodes",
);

/** Whether the node replaces a voter, or is being promoted. Until it votes, the cluster survives one failure less. */
function awaitsVote({ configurations: { committed } }: Replica, self: NodeId): boolean {
  const role = memberOf(committed, self)?.role;
  if (role === "voter") return false;
  const isSuccessor = committed.successors.some(
    ({ id, role: to }) => id === self && to === "voter",
  );
  return isSuccessor || role === "promoted";
}
