/** The facts that a node writes into the catalog: its zone, its directories, and the voters of the shards that it leads. */

import type { Configuration } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import {
  recordOn,
  withCatalogNode,
  withEachShard,
  type Catalog,
  type Shard,
} from "../../state/catalog/catalog.ts";

/** What a node has of one shard. */
export interface OwnReplica {
  /** Null if the directory cannot be read. */
  readonly incarnation: string | null;
  /** False until the directory has the files of the group. */
  readonly isFormed: boolean;
  /** The committed configuration, if the replica leads. */
  readonly led: Configuration | null;
}

export interface NodeFindings {
  readonly self: NodeId;
  readonly clusterId: string;
  readonly zone: string | null;
  /** Null if the node has no directory of the group. */
  readonly replicaOf: (group: number) => OwnReplica | null;
  /** The committed configuration of group 0, if this node leads it. */
  readonly cluster: Configuration | null;
}

/** Returns `catalog` itself if it has all findings. */
export function withFindings(catalog: Catalog, findings: NodeFindings): Catalog {
  const { self, clusterId, zone, replicaOf, cluster } = findings;
  const recorded = withEachShard(catalog, (shard) => {
    if (shard.clusterId !== clusterId) return shard;
    const own = replicaOf(shard.group);
    const known = withFounders(withOwnRecord(shard, self, own));
    return own?.led ? withVoters(known, own.led) : known;
  });
  const row = catalog.nodes.find(({ id }) => id === self);
  const zoned =
    (row?.zone ?? null) === zone
      ? recorded
      : withCatalogNode(recorded, { id: self, isDrained: false, ...row, zone });
  return cluster === null ? zoned : withoutRemains(zoned, cluster, clusterId);
}

function withOwnRecord(shard: Shard, self: NodeId, own: OwnReplica | null): Shard {
  const record = recordOn(shard, self);
  if (own?.incarnation === null || record?.incarnation === own?.incarnation) return shard;
  const others = shard.replicas.filter(({ node }) => node !== self);
  // A directory with data that the catalog does not name may be an old copy. It must not join.
  if (own !== null && !own.isFormed && shard.wanted.includes(self)) {
    const added = { node: self, incarnation: own.incarnation, isRetired: false };
    return { ...shard, replicas: [...others, added].sort((a, b) => a.node - b.node) };
  }
  return record === undefined ? shard : { ...shard, replicas: others };
}

/** The last directory fixes the first voters. */
function withFounders(shard: Shard): Shard {
  if (shard.founders !== null || shard.isDeleted) return shard;
  const founders = shard.replicas
    .filter(({ node }) => shard.wanted.includes(node))
    .map(({ node, incarnation }) => ({ node, incarnation }));
  return founders.length < shard.wanted.length ? shard : { ...shard, founders, voters: founders };
}

function withVoters(shard: Shard, { members, retired, revision }: Configuration): Shard {
  if (revision <= shard.revision) return shard;
  const voters = members
    .filter(({ role }) => role === "voter")
    .map(({ id, incarnation }) => ({ node: id, incarnation }));
  const replicas = shard.replicas.map((record) =>
    retired.includes(record.incarnation) ? { ...record, isRetired: true } : record,
  );
  return { ...shard, voters, revision, replicas };
}

/** Forgets the nodes that have left the cluster, and deleted keyspaces of which no replica is left. */
function withoutRemains(catalog: Catalog, cluster: Configuration, clusterId: string): Catalog {
  const ids = new Set([...cluster.members, ...cluster.successors].map(({ id }) => id));
  const present = withEachShard(catalog, (shard) => {
    const replicas = shard.replicas.filter(({ node }) => ids.has(node));
    const isKept = shard.clusterId !== clusterId || replicas.length === shard.replicas.length;
    return isKept ? shard : { ...shard, replicas };
  });
  const shards = present.shards.filter(
    (shard) => !shard.isDeleted || (shard.replicas.length > 0 && shard.clusterId === clusterId),
  );
  const keyspaces = present.keyspaces.filter(
    ({ id, isDeleted }) => !isDeleted || shards.some(({ keyspace }) => keyspace === id),
  );
  const nodes = present.nodes.filter(({ id }) => ids.has(id));
  const isSame =
    shards.length === present.shards.length &&
    keyspaces.length === present.keyspaces.length &&
    nodes.length === present.nodes.length;
  return isSame ? present : { ...present, shards, keyspaces, nodes };
}
