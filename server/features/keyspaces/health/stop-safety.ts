/** Whether any one node may be stopped, or lose its disk, without the loss of a majority that could be avoided by waiting. */

import type { NodeId } from "../../../raft/entry.ts";
import type { Shard } from "../../../state/catalog/catalog.ts";
import { counted } from "../../../store/format/counted.ts";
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
