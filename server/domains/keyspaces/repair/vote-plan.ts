/**
 * Decides which votes in `default` a rebalance hands over, by the measure of `placement.ts`. The operator has chosen the voters,
 * so votes move only if that ends the majority of a zone or a host. Their number stays.
 */

import { memberOf } from "../../../raft/configuration.ts";
import type { NodeId } from "../../../raft/entry.ts";
import { wantedVoters, type VoteHandover } from "../../../replica/members/member-change.ts";
import { nodesInMaintenance } from "../placement/catalog-views.ts";
import type { ClusterSurvey } from "../health/default-survey.ts";
import type { ShardSurvey } from "../health/shard-survey.ts";
import { reasonsText } from "../placement/phrases.ts";
import { crowding, leastCrowded, majorityIn, type PlacementNode } from "../placement/placement.ts";
import { isOnOneHost } from "../placement/topology.ts";

type Nodes = readonly PlacementNode[];

export interface VotePlan {
  /** Each must end before the next begins. */
  readonly handovers: readonly VoteHandover[];
  readonly notes: readonly string[];
}

export function planVotes({ shards, configuration }: ClusterSurvey): VotePlan {
  const { topology, catalog } = shards;
  if (isOnOneHost(topology)) return { handovers: [], notes: [] };
  const ids = wantedVoters(configuration);
  const voters = topology.nodes.filter(({ id }) => ids.includes(id));
  const learners = topology.nodes.filter(({ id, isDrained }) => !ids.includes(id) && !isDrained);
  const obstacleOf = ({ id }: PlacementNode): string | null => {
    if (nodesInMaintenance(catalog).includes(id)) return "under maintenance";
    if (ids.includes(id) && memberOf(configuration, id)?.role !== "voter") return "being promoted";
    return copyObstacle(shards, id);
  };
  const isFit = (node: PlacementNode): boolean => obstacleOf(node) === null;
  // During a handover the group has one voter less, so it needs the others.
  const handovers = voters.every(isFit) ? handoversAmong(voters, learners.filter(isFit)) : [];
  if (handovers.length > 0 || handoversAmong(voters, learners).length === 0)
    return { handovers, notes: [] };
  const unfit = [...voters, ...learners].filter((node) => !isFit(node));
  const reasons = reasonsText(unfit, (node) => obstacleOf(node) ?? "");
  return { handovers, notes: [`the votes in default stay in place, because ${reasons}`] };
}

/** Why `default` cannot rely on the copy of a node, to follow "node 1 is". Null if it can. */
export function copyObstacle({ reports }: ShardSurvey, id: NodeId): string | null {
  const report = reports.get(id);
  if (report === undefined) return "down";
  if (report.ofDefault === undefined) return "without a current copy";
  const { isCaughtUp, role, conditions = [], differing = [] } = report.ofDefault;
  // The other conditions of a leader are about the whole keyspace, such as its quota.
  const isHurt = conditions.includes("disk_low") || conditions.includes("repairing");
  const isCurrent = role === "leader" ? !isHurt : isCaughtUp && conditions.length === 0;
  return isCurrent && !differing.includes(id) ? null : "without a current copy";
}

/** The majority of a zone counts more than the majority of a host. */
function riskOf(voters: Nodes): number {
  const has = (kind: "zone" | "host") => Number(majorityIn(kind, voters).length > 0);
  return 2 * has("zone") + has("host");
}

/** Spreads the voters step by step, and returns the steps up to the last one that lowers the risk. */
function handoversAmong(voters: Nodes, learners: Nodes, risk = riskOf(voters)): VoteHandover[] {
  const steps = voters.flatMap((from) => {
    const staying = voters.filter((node) => node !== from);
    const to = leastCrowded(learners, staying);
    return to ? { from, to, staying, gain: crowding(from, staying) - crowding(to, staying) } : [];
  });
  const best = steps.sort((a, b) => a.gain - b.gain).at(-1);
  if (best === undefined || best.gain <= 0) return [];
  const next = [...best.staying, best.to];
  const left = learners.filter((node) => node !== best.to);
  const later = handoversAmong(next, left, Math.min(risk, riskOf(next)));
  if (later.length === 0 && riskOf(next) >= risk) return [];
  return [{ kind: "handOver", id: best.from.id, to: best.to.id }, ...later];
}
