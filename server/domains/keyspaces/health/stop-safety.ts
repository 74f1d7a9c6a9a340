/**
 * Whether any one node may be stopped, or lose its disk, without the loss of a majority that could be avoided by waiting.
 * The question about a host or zone is stricter: no shard may lose its majority, even if waiting does not help.
 */

import type { NodeId } from "../../../raft/entry.ts";
import type { Shard } from "../../../state/catalog/catalog.ts";
import { counted } from "../../../store/format/counted.ts";
import { invalidValue, staleFailure, type Result } from "../../../store/failure.ts";
import type { FailureDomain } from "../../../store/keyspaces.ts";
import { nodesPhrase } from "../placement/phrases.ts";
import { isFullCopy, keptOn, separatedVoters, type ShardSurvey } from "./shard-survey.ts";

export const fragileShards = (survey: ShardSurvey, self: NodeId): Shard[] =>
  survey.catalog.shards.filter((shard) => !shard.isDeleted && isFragile(survey, shard, self));

/** The text of `/safez` if `count` shards are fragile. It needs no token, so it has only numbers. */
export function stopObstacleOf(ofDefault: ShardSurvey, count: number): string {
  const { catalog } = ofDefault;
  const voters = catalog.shards[0]?.wanted.length ?? 0;
  const missing = (catalog.keyspaces[0]?.replicas ?? 0) - voters;
  return missing > 0
    ? `the cluster has only ${counted(voters, "voter", "voters")}, so do not stop a node now; give ${counted(missing, "learner", "learners")} the vote with kv member promote, and see kv health`
    : `${counted(count, "shard lacks", "shards lack")} a working copy, so do not stop a node now; see kv health`;
}

/** The text of `/safez` if one of `nodes` lacks inodes. Such a node may fail to start again, unlike a node that lacks bytes. */
export const inodeObstacleOf = (
  { reports }: ShardSurvey,
  nodes: readonly NodeId[],
): string | null =>
  nodes.some((id) => reports.get(id)?.ofDefault?.conditions?.includes("inodes_low"))
    ? "a disk has too few free inodes, so do not stop a node now; see kv health"
    : null;

function isFragile(survey: ShardSurvey, shard: Shard, self: NodeId): boolean {
  const { voters, wanted } = shard;
  // A node may keep the only copy of a missing shard.
  if (shard.clusterId !== survey.topology.clusterId)
    return [...survey.reports.keys()].some((id) => keptOn(survey, shard, id));
  if (separatedVoters(survey, shard).length > 0) return true;
  const copies = voters.filter(({ node }) => isFullCopy(survey, shard, node)).length;
  // Otherwise a rolling restart would leave one replica after the other behind.
  if (copies < wanted.length && wanted.includes(self) && !isFullCopy(survey, shard, self))
    return true;
  if (2 * (copies - 1) > voters.length) return false;
  // A shard with one or two replicas never survives a stop, so it must not hold up a restart for ever.
  const { replicas = 0 } = survey.catalog.keyspaces.find(({ id }) => id === shard.keyspace) ?? {};
  return copies < Math.max(voters.length, Math.min(replicas, survey.topology.nodes.length));
}

/** Returns the nodes of the domain if they may stop together. The question needs no token, so a failure names no keyspace. */
export function stoppableNodes(
  surveys: readonly ShardSurvey[],
  { kind, name }: FailureDomain,
): Result<{ readonly nodes: readonly NodeId[] }> {
  const [ofDefault] = surveys;
  if (ofDefault === undefined)
    return staleFailure("this node is no member of a cluster; ask a member");
  const place = kind === "host" ? name.toLowerCase().replace(/^\[(.*)\]$/, "$1") : name;
  const members = ofDefault.topology.nodes;
  const named = members.filter((node) => node[kind] === place).map(({ id }) => id);
  // A node whose zone is not known may be in any zone.
  const unplaced = members.filter((node) => node[kind] === null);
  const doubt = `; the zone of ${nodesPhrase(unplaced.map(({ id }) => id))} is not known, and may be ${name}`;
  if (named.length === 0)
    return unplaced.some(({ isUp }) => !isUp)
      ? staleFailure(`no running node has that zone${doubt}`)
      : invalidValue(kind, name, validNames[kind]);
  const nodes = [...named, ...unplaced.filter(({ isUp }) => isUp).map(({ id }) => id)];
  const inodeObstacle = inodeObstacleOf(surveys.at(-1) ?? ofDefault, nodes);
  if (inodeObstacle !== null) return staleFailure(inodeObstacle);
  const risks = surveys.flatMap((survey) =>
    survey.catalog.shards.flatMap((shard) => riskOf(survey, shard, nodes) ?? []),
  );
  if (risks.length === 0) return { ok: true, nodes: named };
  if (nodes.length > named.length)
    return staleFailure(`do not stop zone ${name} now${doubt}; start each node with --zone`);
  const crowded = risks.filter((risk) => risk === "placement").length;
  return staleFailure(
    crowded > 0
      ? `${kind} ${name} has too many of the votes of ${counted(crowded, "shard", "shards")}, so do not stop it; spread them with kv rebalance --votes, or add replicas elsewhere`
      : `${counted(risks.length, "shard lacks", "shards lack")} a working copy elsewhere, so do not stop ${kind} ${name} now; see kv health`,
  );
}

const validNames = {
  host: "the host of a peer address in kv member list, without the port",
  zone: "the zone of a member",
};

/** Why the shard would have no majority without the nodes. Null if it would have one. */
function riskOf(
  survey: ShardSurvey,
  shard: Shard,
  stopped: readonly NodeId[],
): "placement" | "copies" | null {
  if (shard.isDeleted) return null;
  if (shard.clusterId !== survey.topology.clusterId)
    return stopped.some((id) => keptOn(survey, shard, id)) ? "copies" : null;
  // A move may end before the nodes stop, so the wanted voters count too.
  const { wanted } = shard;
  if (2 * wanted.filter((id) => stopped.includes(id)).length >= wanted.length) return "placement";
  const voters = shard.voters.filter(
    ({ node }) => !stopped.includes(node) && isFullCopy(survey, shard, node),
  );
  // One direction is enough, because the other end needs some seconds to notice the silence.
  const linked = voters.filter(({ node }) =>
    voters.every((other) => !survey.reports.get(node)?.unreachable?.includes(other.node)),
  );
  return 2 * linked.length > shard.voters.length ? null : "copies";
}
