/** What the catalog alone says about keyspaces and their moves. */

import type { NodeId } from "../../../raft/entry.ts";
import {
  hasLostMajority,
  isSettled,
  mayStillCommit,
  shardsOf,
  type Catalog,
  type Keyspace,
  type RepairDecision,
  type Shard,
} from "../../../state/catalog/catalog.ts";
import type { KeyspaceInfo, PlannedMove } from "../../../store/keyspaces.ts";
import type { Topology } from "./placement.ts";

type OfCluster = Pick<Topology, "clusterId">;

/** The shards that are neither deleted nor missing. */
export const liveShards = ({ shards }: Catalog, { clusterId }: OfCluster): Shard[] =>
  shards.filter((shard) => !shard.isDeleted && shard.clusterId === clusterId);

export const nameOfShard = ({ keyspaces }: Catalog, shard: Shard): string =>
  keyspaces.find(({ id }) => id === shard.keyspace)?.name ?? "";

/** The fields that name a shard in a move. */
export function shardNames(catalog: Catalog, shard: Shard) {
  const { length: shardCount } = catalog.shards.filter(
    ({ keyspace, isDeleted }) => keyspace === shard.keyspace && !isDeleted,
  );
  const names = { keyspace: nameOfShard(catalog, shard), shard: shard.number };
  return shardCount > 1 ? { ...names, shardCount } : names;
}

/** A cluster that was restored, recovered or promoted has the catalog of another one, but not its nodes. */
export const decisionsIn = ({ head }: Catalog, { clusterId }: OfCluster): RepairDecision[] =>
  (head.repairs ?? []).filter((decision) => decision.clusterId === clusterId);

export const nodesInMaintenance = ({ nodes }: Catalog): NodeId[] =>
  nodes.filter(({ isInMaintenance }) => isInMaintenance).map(({ id }) => id);

/** The nodes with a directory that the shard has not retired. */
export const holdersOf = ({ replicas }: Shard): NodeId[] =>
  replicas.filter(({ isRetired }) => !isRetired).map(({ node }) => node);

/** Whether the wanted nodes vote, and no other has a replica. */
export const isInPlace = (shard: Shard): boolean =>
  isSettled(shard) && holdersOf(shard).every((id) => shard.wanted.includes(id));

/** The keyspace that has the name. A deleted one keeps it for as long as its replicas may commit. */
export const keyspaceNamed = (catalog: Catalog, cluster: OfCluster, name: string) =>
  catalog.keyspaces.find(
    (each) => each.name === name && keyspaceInfo(catalog, cluster, each).state !== "deleted",
  );

export function keyspaceInfo(
  catalog: Catalog,
  { clusterId }: OfCluster,
  keyspace: Keyspace,
): KeyspaceInfo {
  const { name, id, replicas, maxBytes, zones, shardDepth, createdMs, isDeleted } = keyspace;
  const all = shardsOf(catalog, keyspace);
  const shards = all.filter((shard) => !shard.isDeleted);
  const layout = shardDepth !== undefined &&
    !isDeleted && { shardCount: shards.length, shardDepth };
  const info = (state: KeyspaceInfo["state"], ids: readonly NodeId[]): KeyspaceInfo => {
    const nodes = [...new Set(ids)].sort((a, b) => a - b);
    return { name, id, state, ...layout, replicas, maxBytes, zones, nodes, createdMs };
  };
  if (isDeleted) {
    const formed = all.filter((shard) => shard.clusterId === clusterId && shard.founders !== null);
    const left = formed.filter(mayStillCommit).flatMap(holdersOf);
    return info(left.length === 0 ? "deleted" : "deleting", left);
  }
  if (shards.some((shard) => shard.clusterId !== clusterId)) return info("missing", []);
  const wanted = shards.flatMap((shard) => shard.wanted);
  const lostShards = shards.filter(hasLostMajority).map(({ number }) => number);
  // A missing keyspace needs a restore too, so lost shards have no state of their own.
  if (lostShards.length > 0)
    return { ...info("missing", wanted), lostShards: lostShards.sort((a, b) => a - b) };
  if (shards.some(({ revision }) => revision === 0)) return info("forming", wanted);
  return info(shards.every(isInPlace) ? "ready" : "moving", wanted);
}

export function movesBetween(before: Catalog, after: Catalog): PlannedMove[] {
  const earlier = new Map(before.shards.map(({ group, wanted }) => [group, wanted]));
  return after.shards.flatMap((shard) => {
    const { wanted } = shard;
    const old = earlier.get(shard.group) ?? [];
    const from = old.filter((id) => !wanted.includes(id));
    const to = wanted.filter((id) => !old.includes(id));
    const leader = wanted[0] === old[0] ? null : (wanted[0] ?? null);
    if (from.length + to.length === 0 && leader === null) return [];
    return [{ ...shardNames(after, shard), from, to, leader }];
  });
}
