/**
 * # The catalog
 *
 * A *keyspace* is a named set of keys. It consists of *shards*, and each shard is a Raft group. A *replica* is a shard on
 * one node. The catalog lists them, in hidden rows of group 0, so every node has it on its disk:
 *
 * | key | JSON of |
 * |---|---|
 * | `\0catalog/head` | `CatalogHead` |
 * | `\0catalog/keyspace/ID` | `Keyspace` |
 * | `\0catalog/shard/GROUP` | `Shard` |
 * | `\0catalog/node/ID` | `CatalogNode` |
 *
 * The state machine only writes these rows if they are unchanged (`catalog-command.ts`). Every decision is a function from
 * one `Catalog` to the next, outside of the state machine, so a later version can decide differently. Such a function must
 * keep the fields that it does not know.
 *
 * The catalog says where replicas are wanted. Only the log of a shard decides which of them vote.
 * `server/replica/shards/replicas.ts` describes the life of a replica.
 *
 * The parts around the catalog:
 *
 * - Placement: an operator's command becomes a function from one catalog to the next
 *   (`server/domains/keyspaces/placement/decisions.ts`).
 * - Replicas: each node makes, starts and deletes its directories, and records them (`server/replica/shards/replicas.ts`).
 * - Leaders: in every group, the leader leaves a sick node, and stays away for a growing time
 *   (`server/replica/loop/leader-choice.ts`).
 * - Steering: the leader of a shard adds, promotes and removes replicas until it has the wanted ones
 *   (`server/replica/shards/steering.ts`).
 * - Health: one report of each replica, also of group 0, gives the findings, `/safez` and the alerts
 *   (`server/domains/keyspaces/health/health.ts`).
 * - Self-repair: the leader of group 0 wants other nodes for the replicas and the vote of a node that stays down
 *   (`server/domains/keyspaces/repair/self-repair.ts`).
 * - Requests: find the keyspace of a path, the shard of its keys, and a replica
 *   (`server/app/keyspaces/keyspace-requests.ts`).
 * - Standby: has one replica of each followed shard, which the catalog names only after a promotion
 *   (`server/domains/standby/followed-shards.ts`).
 */

import { revisionsOfShard } from "../../../client/wire/shard-key.ts";
import type { NodeId } from "../../raft/entry.ts";

/** The name of the data of group 0. It is not in the catalog. */
export const defaultKeyspace = "default";

export const keyspaceNameForm = /^[a-z0-9][a-z0-9_-]{0,62}$/;
export const keyspaceNameRule =
  "1 to 63 of a-z, 0-9, `-` and `_`, beginning with a letter or digit";

export const shardsMax = 64;
export const shardDepthMax = 8;

export interface CatalogHead {
  /** Numbers of groups are never used twice. */
  readonly nextGroup: number;
  /** The number of operators' changes. Each of them writes this row, so no two are based on the same plan. */
  readonly plans: number;
  /** The indexes of all deleted shards are less than this far ahead of the clock. A restored shard is ahead. Default: 0. */
  readonly indexLead?: number;
  /** A node that is down this long is repaired. Null: an operator has turned self-repair off. Default: it was never set. */
  readonly repairAfterMs?: number | null;
  /** The last decisions of self-repair, the oldest first. Default: none. */
  readonly repairs?: readonly RepairDecision[];
  /**
   * By the name of a keyspace that was created again: the place of the last token that was made for an earlier one. It is
   * not in `Keyspace`, because it must outlast a deletion and a restore. Default: none.
   */
  readonly formerTokens?: Readonly<Record<string, number>>;
}

export interface RepairDecision {
  readonly clusterId: string;
  /** The wall clock of the leader that has decided. */
  readonly atMs: number;
  /** The node that was down. */
  readonly node: NodeId;
  readonly text: string;
}

export interface Keyspace {
  /** The first group that it had. A keyspace that is created again has another id. */
  readonly id: number;
  readonly name: string;
  /** The wanted number of replicas of each shard. */
  readonly replicas: number;
  /** Null: no quota. */
  readonly maxBytes: number | null;
  /** The zones that may have its replicas. Null: all. */
  readonly zones: readonly string[] | null;
  /** The number of segments in a shard key. It is set if the keyspace has several shards. Neither number ever changes. */
  readonly shardDepth?: number;
  readonly createdMs: number;
  /** The row stays until all replicas are deleted. */
  readonly isDeleted: boolean;
}

/** One directory of a shard. A node that gets the shard again has another incarnation. */
export interface ReplicaId {
  readonly node: NodeId;
  readonly incarnation: string;
}

export interface ReplicaRecord extends ReplicaId {
  /** The shard has committed the removal of this replica, so its node deletes it. */
  readonly isRetired: boolean;
}

/** The entry after which the log of a shard begins. It is equal on all founders. */
export interface ShardStart {
  readonly index: number;
  readonly timeMs: number;
  readonly features: readonly string[];
  /** Set if the shard has no rows at `index`. A restored one has some. */
  readonly isEmpty?: true;
}

export interface Shard {
  readonly group: number;
  /** The id of its keyspace. */
  readonly keyspace: number;
  /** Its place in the keyspace, from 0. */
  readonly number: number;
  /** The cluster that has the replicas. A cluster that continues only group 0 has another id, and lacks the shard. */
  readonly clusterId: string;
  readonly start: ShardStart;
  /** The nodes that should have a replica. The first should lead. Empty after a deletion. */
  readonly wanted: readonly NodeId[];
  /** The directories that exist, at most one on each node. */
  readonly replicas: readonly ReplicaRecord[];
  /** The first voters. Null until every wanted node has a directory. It never changes afterwards. */
  readonly founders: readonly ReplicaId[] | null;
  /** The voters that a leader of the shard has reported last. */
  readonly voters: readonly ReplicaId[];
  /** The revision of the configuration with `voters`. 0 until the shard has had a leader. */
  readonly revision: number;
  readonly isDeleted: boolean;
}

export interface CatalogNode {
  readonly id: NodeId;
  readonly zone: string | null;
  /** The node gets no replicas. */
  readonly isDrained: boolean;
  /** The incarnation that `member replace` ends. The node counts as drained while it has this one. */
  readonly replaced?: string | undefined;
  /** Self-repair neither replaces the node nor gives it replicas. Default: false. */
  readonly isInMaintenance?: boolean;
  /** Leaders stay off the node. It counts only during maintenance, because a stored catalog may have kept this field afterwards. */
  readonly evictsLeaders?: true | undefined;
}

/** Each list is sorted by the number in the keys of its rows. */
export interface Catalog {
  readonly head: CatalogHead;
  readonly keyspaces: readonly Keyspace[];
  readonly shards: readonly Shard[];
  readonly nodes: readonly CatalogNode[];
}

export const emptyCatalog: Catalog = {
  head: { nextGroup: 1, plans: 0 },
  keyspaces: [],
  shards: [],
  nodes: [],
};

export const evictedNodes = ({ nodes }: Catalog): NodeId[] =>
  nodes.filter((node) => node.isInMaintenance && node.evictsLeaders).map(({ id }) => id);

export const shardsOf = ({ shards }: Catalog, { id }: Keyspace): Shard[] =>
  shards.filter(({ keyspace }) => keyspace === id);

export const recordOn = ({ replicas }: Shard, id: NodeId): ReplicaRecord | undefined =>
  replicas.find(({ node }) => node === id);

export const isSameReplica = (a: ReplicaId, b: ReplicaId): boolean =>
  a.node === b.node && a.incarnation === b.incarnation;

/** Whether the present directory of the node is among the reported voters. */
export function votesOn(shard: Shard, id: NodeId): boolean {
  const record = recordOn(shard, id);
  return record !== undefined && shard.voters.some((voter) => isSameReplica(voter, record));
}

/** Whether at most half of the reported voters have their directories. */
export const hasLostMajority = (shard: Shard): boolean =>
  shard.founders !== null &&
  2 * shard.voters.filter(({ node }) => votesOn(shard, node)).length <= shard.voters.length;

/** Whether the shard has had a leader, and exactly the wanted nodes vote. */
export const isSettled = (shard: Shard): boolean =>
  shard.revision > 0 &&
  shard.voters.length === shard.wanted.length &&
  shard.wanted.every((id) => votesOn(shard, id));

/**
 * Whether the replicas that are left of a deleted shard may be enough to commit. Until then, its name must not be given to
 * another keyspace. The voters may be one fewer than reported, because a removal is reported after it is committed.
 */
export function mayStillCommit({ replicas, voters }: Shard): boolean {
  const fewestVoters = Math.max(1, voters.length - 1);
  return replicas.filter(({ isRetired }) => !isRetired).length > fewestVoters / 2;
}

/** The catalog with `change` applied to each shard. It is the same object if no shard changes. */
export function withEachShard(catalog: Catalog, change: (shard: Shard) => Shard): Catalog {
  const shards = catalog.shards.map(change);
  const isSame = shards.every((shard, at) => shard === catalog.shards[at]);
  return isSame ? catalog : { ...catalog, shards };
}

/** The catalog with this row of a node, in place of an earlier one. */
export const withCatalogNode = (catalog: Catalog, node: CatalogNode): Catalog => ({
  ...catalog,
  nodes: [...catalog.nodes.filter(({ id }) => id !== node.id), node].sort((a, b) => a.id - b.id),
});

/** Each shard of a keyspace has its own range of indexes, so that a revision or a lease names its shard. */
export const indexesOfShard: number = revisionsOfShard;

export interface NewShard extends Pick<
  Shard,
  "group" | "keyspace" | "number" | "clusterId" | "wanted"
> {
  readonly wallMs: number;
  /** The features in force in group 0. */
  readonly features: readonly string[];
  /** The value in the head of the catalog. */
  readonly indexLead?: number | undefined;
}

/** A wrong clock must not use up the range of a shard. */
const shardIndexByClock = (wallMs: number): number =>
  Math.min(Math.max(1, indexByClock(wallMs)), indexesOfShard / 2);

/** No log begins later in the range of its shard, unless its data requires that. */
export const shardStartMax = 0.75 * indexesOfShard;

/** The first index follows from the clock and from the deleted shards, so a keyspace that is created again repeats no revision. */
export const firstIndexOfShard = (number: number, wallMs: number, indexLead = 0): number =>
  number * indexesOfShard + Math.min(shardIndexByClock(wallMs) + indexLead, shardStartMax);

export function newShard({ wallMs, features, indexLead, ...place }: NewShard): Shard {
  const index = firstIndexOfShard(place.number, wallMs, indexLead);
  const start: ShardStart = { index, timeMs: wallMs, features, isEmpty: true };
  const empty = { replicas: [], founders: null, voters: [], revision: 0, isDeleted: false };
  return { ...place, start, ...empty };
}

/** The shard whose first voters are these directories, which have its data already. */
export const withFoundingReplicas = (shard: Shard, founders: readonly ReplicaId[]): Shard => ({
  ...shard,
  founders,
  voters: founders,
  replicas: founders.map((each) => ({ ...each, isRetired: false })).sort((a, b) => a.node - b.node),
});

/** The features that must be in force before a node writes this catalog. A version that knows the first knows all. */
export const featuresOfCatalog = ({ keyspaces }: Catalog): ("shards" | "keyspaces")[] =>
  keyspaces.some(({ shardDepth }) => shardDepth !== undefined)
    ? ["shards", "keyspaces"]
    : ["keyspaces"];

/** The names of the keyspaces that are not deleted. */
export const keyspaceNames = ({ keyspaces }: Catalog): string[] =>
  keyspaces.filter(({ isDeleted }) => !isDeleted).map(({ name }) => name);

/** A group writes fewer entries than this in a second, on average. */
export const entriesPerSecondMax = 2 ** 16;

/** An index that no log has reached at this time. It is negative if the clock is before 2026. */
export const indexByClock = (wallMs: number): number =>
  Math.floor((wallMs - Date.UTC(2026)) / 1000) * entriesPerSecondMax;

/** The catalog in which the keyspace is deleted. Each node then deletes its replicas. */
export function withoutKeyspace(catalog: Catalog, id: number): Catalog {
  const keyspaces = catalog.keyspaces.map((each) =>
    each.id === id ? { ...each, isDeleted: true } : each,
  );
  return withoutShards({ ...catalog, keyspaces }, ({ keyspace }) => keyspace === id);
}

/** The index of the clock changes once a second, and the clocks of two nodes may differ by some seconds. */
const clockErrorEntries = 16 * entriesPerSecondMax;

/** The catalog in which the selected shards are deleted. It remembers how far their indexes may be ahead of the clock. */
export function withoutShards(catalog: Catalog, selects: (shard: Shard) => boolean): Catalog {
  const leads = catalog.shards.filter(selects).map(({ start }) => {
    return (start.index % indexesOfShard) - shardIndexByClock(start.timeMs) + clockErrorEntries;
  });
  const indexLead = Math.max(catalog.head.indexLead ?? 0, ...leads);
  return withEachShard({ ...catalog, head: { ...catalog.head, indexLead } }, (shard) =>
    selects(shard) ? { ...shard, wanted: [], isDeleted: true } : shard,
  );
}
