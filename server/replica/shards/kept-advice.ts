/** The advice for the directory of a replica that the cluster does not use. It may have the only copy. */

import type { NodeId } from "../../raft/entry.ts";
import { restoreCommandOf, subjectOfShard } from "../../state/catalog/shard-words.ts";
import { hasLostMajority, type Catalog } from "../../state/catalog/catalog.ts";

export interface KeptDirectory {
  readonly node: NodeId;
  readonly group: number;
  readonly path: string;
  /** The cluster that the directory names. */
  readonly clusterId: string;
}

/** `clusterId` names the cluster of this node. */
export function keptAdvice(catalog: Catalog, kept: KeptDirectory, clusterId: string): string {
  const { node, group, path } = kept;
  const isForeign = kept.clusterId !== clusterId;
  const shard = catalog.shards.find(
    (each) => each.group === group && each.clusterId === kept.clusterId && !each.isDeleted,
  );
  if (shard === undefined) {
    const origin = isForeign ? `belongs to cluster ${kept.clusterId}` : "is unknown to the cluster";
    return (
      `${path} ${origin}, and is kept; it may have writes that no other copy has; ` +
      "to end this warning, stop the node and move it out of the data directory"
    );
  }
  const has = `${path} has data of ${subjectOfShard(catalog, shard)}`;
  const command = restoreCommandOf(catalog, shard, node);
  if (isForeign)
    return `${has}, and belongs to cluster ${kept.clusterId}; keep it, and run ${command}; ${datesAdvice}`;
  if (hasLostMajority(shard))
    return `${has}, and may be the only or the newest copy; keep it, and run ${command} --force`;
  return (
    `${has}, but is no longer one of its replicas; keep it until kv health reports no problem of that keyspace, ` +
    "then stop the node and move it out of the data directory"
  );
}

/** For a node whose directory the cluster has removed. `groups` are the replicas in that directory. */
export function removedAdvice(catalog: Catalog, node: NodeId, groups: readonly number[]): string {
  if (groups.length === 0) return "move it to another place to join as a new member";
  const shardOf = (group: number) =>
    catalog.shards.find((each) => each.group === group && !each.isDeleted);
  const names = groups.map((group) => {
    const shard = shardOf(group);
    return `group-${group}${shard ? ` (${subjectOfShard(catalog, shard)})` : ""}`;
  });
  const commands = groups.flatMap((group) => {
    const shard = shardOf(group);
    return shard ? `${restoreCommandOf(catalog, shard, node)} --force` : [];
  });
  return (
    `keep ${names.join(", ")}, which may be the only or the newest copy; ` +
    "to join as a new member, move only identity and group-0 out of the directory, and start the node; " +
    `if kv health then reports a lost shard, run ${commands.join(", or ") || "kv keyspace restore"}`
  );
}

/** A recovery holds only the dates of `default`, so the restore of each other keyspace needs the flag again. */
export const datesAdvice = "that deletes keys past their date, unless you add --hold-dates";
