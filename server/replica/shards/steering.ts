/**
 * On the leader of a shard: the next step towards the replicas that the catalog wants. A replica is added before another one
 * is removed, so a move never lowers the number of copies:
 *
 *     recorded ─► learner ─► promoted ─► voter ─► retired
 *                    └────────── not wanted ──────────┘
 *
 * Only a voter that does not answer is removed first, as soon as its successor has caught up. Otherwise the shard would need a
 * larger majority for a while, and would stop if the successor failed too.
 *
 * A recorded replica that is no longer wanted is added too, and removed at once. So each directory ends by an entry in the
 * log of its shard. Each step is a single change of Raft, so an old catalog can cost a replica's copy, but no write.
 */

import {
  configuration,
  memberOf,
  voters,
  type Configuration,
  type Member,
} from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { majority } from "../../raft/quorum.ts";
import { recordOn, type ReplicaId, type Shard } from "../../state/catalog/catalog.ts";
import { withAddedFeatures } from "../members/features.ts";
import { promote, retire, type Changed } from "../members/member-change.ts";
import type { MemberView, SteeringStep } from "../members/membership.ts";

export interface SteeringGoal {
  readonly self: NodeId;
  readonly shard: Shard;
  /** The features in force in group 0. All nodes know them. */
  readonly features: readonly string[];
}

type SteeringState = SteeringGoal & { readonly current: Configuration };

/** A member of a shard has no addresses of its own, because it uses the connections of group 0. */
export const memberOfShard = ({ node, incarnation }: ReplicaId, role: Member["role"]): Member => ({
  id: node,
  role,
  raft: "",
  http: "",
  incarnation,
});

/** Null if nothing is to do, or if the next step is not due yet. */
export function steeringStep(
  current: Configuration,
  goal: SteeringGoal,
  view: MemberView,
): SteeringStep | null {
  if (goal.shard.isDeleted) return null;
  const next =
    withFeatures(current, goal) ??
    withLearnerSettled(current, goal, view) ??
    withRecordedReplica(current, goal, view);
  return next === null ? stepOfVoters(current, goal, view) : { kind: "propose", next };
}

const nextOf = (step: Changed): Configuration | null => (step.ok ? step.next : null);

const isWanted = ({ id, incarnation }: Member, shard: Shard): boolean =>
  shard.wanted.includes(id) && recordOn(shard, id)?.incarnation === incarnation;

function withFeatures(current: Configuration, { features }: SteeringGoal): Configuration | null {
  const { features: own = [] } = current;
  const added = features.filter((name) => !own.includes(name));
  return added.length === 0 ? null : withAddedFeatures(current, added);
}

function withLearnerSettled(
  current: Configuration,
  goal: SteeringGoal,
  view: MemberView,
): Configuration | null {
  const { shard } = goal;
  for (const member of current.members) {
    if (member.role !== "learner") continue;
    if (!isWanted(member, shard)) return nextOf(retire(current, member.id, null));
    if (!view.isCaughtUp(member.id)) continue;
    const silent = silentSurplus(current, goal, view);
    if (silent === undefined) return nextOf(promote(current, member.id));
    if (isSpare(silent, { ...goal, current }, view)) return nextOf(retire(current, silent, null));
  }
  return null;
}

/** A voter that does not answer, and whose place a learner is to take. The other voters must be able to commit without it. */
function silentSurplus(
  current: Configuration,
  goal: SteeringGoal,
  view: MemberView,
): NodeId | undefined {
  const { wanted } = goal.shard;
  const all = voters(current);
  if (all.length < wanted.length) return undefined;
  return all.find(
    (id) =>
      !wanted.includes(id) &&
      !view.isAnswering(id) &&
      commitsWithout(id, { ...goal, current }, view),
  );
}

/** Adds a recorded replica. If its node has lost a directory that votes, that one is removed first. */
function withRecordedReplica(
  current: Configuration,
  goal: SteeringGoal,
  view: MemberView,
): Configuration | null {
  const { shard } = goal;
  const { members, retired } = current;
  const records = shard.replicas.filter(({ incarnation }) => !retired.includes(incarnation));
  const absent = records.find(({ node, isRetired }) => !isRetired && !memberOf(current, node));
  if (absent) return configuration([...members, memberOfShard(absent, "learner")], current);
  const lost = records.find(({ node, incarnation }) => {
    const isOther = (memberOf(current, node)?.incarnation ?? incarnation) !== incarnation;
    return isOther && !view.isAnswering(node) && isSpare(node, { ...goal, current }, view);
  });
  return lost ? nextOf(retire(current, lost.node, null)) : null;
}

/** Whether a voter may be removed now, and the others can commit without it. */
function isSpare(id: NodeId, state: SteeringState, view: MemberView): boolean {
  // `mayStillCommit` relies on it that the voters are at most one fewer than the catalog says.
  return state.shard.revision >= state.current.revision && commitsWithout(id, state, view);
}

function commitsWithout(id: NodeId, { self, current }: SteeringState, view: MemberView): boolean {
  const left = voters(current).filter((voter) => voter !== id);
  const ready = left.filter((voter) => voter === self || view.isCaughtUp(voter));
  return ready.length >= majority(left.length);
}

/** When all wanted replicas vote: removes the others, and hands the leadership to the planned node if that is fit. */
function stepOfVoters(
  current: Configuration,
  goal: SteeringGoal,
  view: MemberView,
): SteeringStep | null {
  const { self, shard } = goal;
  const voting = current.members.filter(({ role }) => role === "voter");
  const kept = voting.filter((member) => isWanted(member, shard)).map(({ id }) => id);
  const [planned] = shard.wanted;
  if (planned === undefined || kept.length < shard.wanted.length) return null;
  const surplus = voting.map(({ id }) => id).filter((id) => !kept.includes(id));
  if (surplus.includes(self)) {
    const able = shard.wanted.filter((id) => view.isCaughtUp(id));
    const to = able.find((id) => view.isFitToLead(id)) ?? able[0];
    return to === undefined ? null : { kind: "transfer", to, isUrgent: true };
  }
  // A replica that works stays for as long as a wanted one is down, or copies the history.
  const areKeptUp = kept.every((id) => view.isAnswering(id) && !view.isCopyingHistory(id));
  const leaving = surplus.find(
    (id) => (areKeptUp || !view.isAnswering(id)) && isSpare(id, { ...goal, current }, view),
  );
  const next = leaving === undefined ? null : nextOf(retire(current, leaving, null));
  if (next !== null) return { kind: "propose", next };
  const mayReturn = planned !== self && view.isCaughtUp(planned) && view.isFitToLead(planned);
  return mayReturn ? { kind: "transfer", to: planned, isUrgent: false } : null;
}
