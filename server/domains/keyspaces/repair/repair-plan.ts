/**
 * Decides what self-repair does about the nodes that are down. It is a function of one survey, without I/O, so the leader acts
 * by the same reasons that every node shows. It only changes which nodes are wanted. The shards then move their replicas as they
 * do for a drain (`steering.ts`), so a repair cannot delete a copy that a shard needs.
 */

import type { NodeId } from "../../../raft/entry.ts";
import { wantedVoters, type VoteHandover } from "../../../replica/members/member-change.ts";
import type { Catalog, Shard } from "../../../state/catalog/catalog.ts";
import type { Absences } from "./absences.ts";
import { liveShards, nameOfShard, nodesInMaintenance } from "../placement/catalog-views.ts";
import type { ClusterSurvey } from "../health/default-survey.ts";
import { keyspacesPhrase, nodesPhrase, reasonsText } from "../placement/phrases.ts";
import {
  crowding,
  leastCrowded,
  mayHold,
  replicasOnNodeMax,
  withNodeReplaced,
  type PlacementNode,
} from "../placement/placement.ts";
import { hasMajority, type ShardSurvey } from "../health/shard-survey.ts";
import { nodeIn, nodesLeftBehind, withNodesDown } from "../placement/topology.ts";
import { copyObstacle } from "./vote-plan.ts";
import { stepText } from "../../../store/format/duration.ts";

export interface RepairSources extends ClusterSurvey {
  readonly absences: Pick<Absences, "downMs" | "isOnProbation">;
  /** The leader of group 0. */
  readonly leaderId: NodeId | null;
  /** For how long the plans of this node have had `hasLaggingLearner`. */
  readonly laggedMs: number;
}

/** Why a node that is down is not repaired, or not in full. */
export interface RepairWait {
  readonly node: NodeId;
  /** True if the operator has asked for this wait. Otherwise a copy or a vote stays missing until something changes. */
  readonly isIntended: boolean;
  /** It does not name the node. It stays equal while the reason does. */
  readonly text: string;
}

export interface RepairPlan {
  /** It is the catalog of the survey if no replica is to move. */
  readonly catalog: Catalog;
  /** Group 0 changes one member at a time, so a plan has at most one handover. */
  readonly handover: VoteHandover | null;
  /** The learner with the best place for a vote lags. */
  readonly hasLaggingLearner: boolean;
  readonly waits: readonly RepairWait[];
}

/** A vote waits at most this long for a learner that lags, because a vote in a crowded zone is better than a missing vote. */
const laggedMsMax = 60_000;

/** The nodes that are down, and that should have a replica or a vote in `default`. */
export function missedNodes({
  shards: { catalog, topology },
  configuration,
}: Pick<ClusterSurvey, "configuration"> & {
  readonly shards: Pick<ShardSurvey, "catalog" | "topology">;
}): NodeId[] {
  const down = topology.nodes.filter(({ isUp }) => !isUp).map(({ id }) => id);
  if (down.length === 0) return [];
  const holders = liveShards(catalog, topology).flatMap(({ wanted }) => wanted);
  const needed = new Set([...wantedVoters(configuration), ...holders]);
  return down.filter((id) => needed.has(id));
}

/** A node that is left behind stores nothing new, so it is repaired like a node that is down. */
export function planRepair(sources: RepairSources): RepairPlan {
  const behind = nodesLeftBehind(sources.shards.reports);
  const topology = withNodesDown(sources.shards.topology, behind);
  const missed = missedNodes({ ...sources, shards: { ...sources.shards, topology } });
  let { catalog } = sources.shards;
  let handover: VoteHandover | null = null;
  let hasLaggingLearner = false;
  const waits: RepairWait[] = [];
  const { repairAfterMs: afterMs = null } = catalog.head;
  if (afterMs === null) return { catalog, handover, hasLaggingLearner, waits };
  for (const node of missed) {
    const intended = intendedWait(sources, node, afterMs);
    const obstacle = intended ?? clusterObstacle(sources, node);
    if (obstacle !== null) {
      waits.push({ node, isIntended: intended !== null, text: `its repair waits ${obstacle}` });
      continue;
    }
    const replicas = planReplicas({ ...sources, shards: { ...sources.shards, catalog } }, node);
    const vote = planVote(sources, node);
    catalog = replicas.catalog;
    handover ??= vote.handover;
    hasLaggingLearner ||= vote.hasLaggingLearner === true;
    const texts = [...replicas.waits, ...vote.waits];
    waits.push(...texts.map((text) => ({ node, isIntended: false, text })));
  }
  return { catalog, handover, hasLaggingLearner, waits };
}

function intendedWait(sources: RepairSources, id: NodeId, afterMs: number): string | null {
  if (nodesInMaintenance(sources.shards.catalog).includes(id)) return "until its maintenance ends";
  // Without a leader no node counts, so the time would never pass.
  if (sources.leaderId === null || sources.absences.downMs(id) >= afterMs) return null;
  const state = nodeIn(sources.shards.topology, id)?.isUp ? "left behind" : "down";
  return `until it has been ${state} for ${stepText(afterMs)}`;
}

/** Why nothing at all is done about the node. */
function clusterObstacle({ shards, leaderId }: RepairSources, id: NodeId): string | null {
  const { topology, reports } = shards;
  if (leaderId === null) return "for a leader of the keyspace default";
  // If many nodes are down, an outage is more likely than a loss, and their copies could overload the other nodes.
  const down = topology.nodes.filter(({ isUp }) => !isUp).map((node) => node.id);
  if (3 * down.length > topology.nodes.length) {
    const advice = "start them, or drain and remove those that are lost";
    return `because more than a third of the nodes are down (${nodesPhrase(down)}); ${advice}`;
  }
  if (nodesLeftBehind(reports).includes(id)) return null;
  // If another node still reaches the node, the network has failed, and the node works.
  const reaching = [...reports].filter(
    ([, { unreachable }]) => unreachable?.includes(id) === false,
  );
  if (reaching.length === 0) return null;
  return `because it is still connected to ${nodesPhrase(reaching.map(([from]) => from))}; check the network`;
}

/** Why a node gets nothing from a repair, to follow "node 1 is". Null if it may. */
function unfitness({ shards, absences }: RepairSources, node: PlacementNode): string | null {
  const { id, isUp, isDrained, spareBytes } = node;
  if (!isUp || !shards.reports.has(id)) return "down";
  if (isDrained) return "drained";
  if (nodesInMaintenance(shards.catalog).includes(id)) return "under maintenance";
  if (absences.isOnProbation(id)) return "back only for a short time";
  return spareBytes === 0 ? noSpace : null;
}

const noSpace = "short of disk space";

function planReplicas(
  sources: RepairSources,
  id: NodeId,
): { readonly catalog: Catalog; readonly waits: readonly string[] } {
  const { shards: survey } = sources;
  const { topology } = survey;
  // Without a majority, any remaining copy may lack acknowledged writes.
  const hasOwnMajority = (shard: Shard) => shard.revision > 0 && hasMajority(survey, shard);
  const nodes = topology.nodes.map((node) =>
    unfitness(sources, node) === null ? node : { ...node, spareBytes: 0 },
  );
  const selects = (shard: Shard) => shard.wanted.includes(id) && hasOwnMajority(shard);
  const catalog = withNodeReplaced(survey.catalog, { ...topology, nodes }, { id, selects });
  const left = liveShards(catalog, topology).filter(({ wanted }) => wanted.includes(id));
  const byReason = Map.groupBy(left, (shard) =>
    hasOwnMajority(shard)
      ? lackOfNodes({ ...sources, shards: { ...survey, catalog } }, shard)
      : "only a shard with a majority is repaired",
  );
  const waits = [...byReason].map(([reason, own]) => {
    const names = keyspacesPhrase(own.map((shard) => nameOfShard(catalog, shard)));
    return `the repair of ${names} waits, because ${reason}`;
  });
  return { catalog, waits };
}

function lackOfNodes(sources: RepairSources, shard: Shard): string {
  const { catalog, topology } = sources.shards;
  const keyspace = catalog.keyspaces.find(({ id }) => id === shard.keyspace);
  const others = topology.nodes.filter(({ id }) => !shard.wanted.includes(id));
  if (others.length === 0) return "no node is free; add one";
  const shards = liveShards(catalog, topology);
  const reasons = reasonsText(others, (node) => {
    const unfit = unfitness(sources, node);
    if (unfit !== null) return unfit;
    if (keyspace !== undefined && !mayHold(node, keyspace)) return "outside its zones";
    const count = shards.filter(({ wanted }) => wanted.includes(node.id)).length;
    return count >= replicasOnNodeMax ? `at the limit of ${replicasOnNodeMax} replicas` : noSpace;
  });
  return `no node can take a replica: ${reasons}`;
}

/** Whether the node has no fault, but its copy of `default` or its report is late. */
function onlyLags(sources: RepairSources, node: PlacementNode): boolean {
  const report = sources.shards.reports.get(node.id);
  if (report === undefined) return node.isUp && !node.isDrained;
  const { isCaughtUp = true, conditions = [] } = report.ofDefault ?? {};
  return !isCaughtUp && conditions.length === 0 && unfitness(sources, node) === null;
}

/** The vote goes to a learner in the zone and on the host with the fewest other voters. It stays there, so a short lag must not decide. */
function planVote(
  sources: RepairSources,
  id: NodeId,
): {
  readonly handover: VoteHandover | null;
  readonly hasLaggingLearner?: boolean;
  readonly waits: readonly string[];
} {
  const { topology } = sources.shards;
  const voters = wantedVoters(sources.configuration);
  if (!voters.includes(id)) return { handover: null, waits: [] };
  const learners = topology.nodes.filter((node) => !voters.includes(node.id));
  const obstacleOf = (node: PlacementNode): string | null =>
    unfitness(sources, node) ?? copyObstacle(sources.shards, node.id);
  const staying = voters.flatMap((each) => (each === id ? [] : (nodeIn(topology, each) ?? [])));
  const fit = learners.filter((node) => obstacleOf(node) === null);
  const best = leastCrowded(fit, staying);
  if (best !== undefined) {
    const better = learners
      .filter(
        (node) => crowding(node, staying) < crowding(best, staying) && onlyLags(sources, node),
      )
      .map((node) => node.id);
    const hasLaggingLearner = better.length > 0;
    if (!hasLaggingLearner || sources.laggedMs >= laggedMsMax)
      return { handover: { kind: "handOver", id, to: best.id }, hasLaggingLearner, waits: [] };
    const text = `the handover of its vote in default waits at most ${stepText(laggedMsMax)} for ${nodesPhrase(better)} to catch up, so that the voters stay spread`;
    return { handover: null, hasLaggingLearner, waits: [text] };
  }
  const reasons = reasonsText(learners, (node) => obstacleOf(node) ?? "");
  const reason =
    reasons === "" ? "there is no learner; add one" : `no learner can take it: ${reasons}`;
  return {
    handover: null,
    waits: [`the handover of its vote in default waits, because ${reason}`],
  };
}
