/**
 * Makes the files of one node the start of a new cluster: for `kv recover`, and for the promotion of a standby.
 *
 *   1. The node's identity names the new cluster, and says that the work is under way.
 *   2. For a promotion: each followed replica becomes the only voter of its shard, in its directory and with its group.
 *   3. Group 0 gets the node as its only member, and a catalog that names these replicas.
 *   4. The identity says that the work is done.
 *
 * Steps 2 and 3 can be repeated, so after a crash the work continues there.
 */

import { clusterIdOf, type PlannedMember } from "../../server/replica/members/formation.ts";
import { configuration, type Member } from "../../server/raft/configuration.ts";
import { memberOfShard } from "../../server/replica/shards/steering.ts";
import {
  withEachShard,
  withFoundingReplicas,
  type Catalog,
  type ReplicaId,
  type ShardStart,
} from "../../server/state/catalog/catalog.ts";
import { recoverGroup } from "../../storage/directory/group-making.ts";
import { writeIdentity, type Identity } from "../../storage/directory/identity.ts";
import { groupDirectory, readReplica } from "../../storage/directory/replica-directories.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { systemClock } from "../process/system.ts";
import { groupIn, type DiskPlace } from "./group-directory.ts";
import { drawIncarnation } from "./node-directory.ts";

/** The last entry of the standby's group 0, and its other groups that have data. */
export type Promotion = Required<Pick<Identity, "promotedAt" | "promotedGroups">> &
  Pick<Identity, "holdsDates">;

/** `path` is the directory of the node. No process may use its files. */
export interface SurvivorOptions extends DiskPlace {
  readonly identity: Identity;
  /** The only member of the new cluster. */
  readonly own: PlannedMember;
  /** Default: that of the identity, if one was interrupted. */
  readonly promotion?: Promotion;
  /** Whether keys past their date stay until `kv dates resume`. An interrupted hold stays in any case. Default: false. */
  readonly holdsDates?: boolean;
}

/** Returns the new identity of the directory. If this is interrupted, call it again with the identity on the disk. */
export function becomeCluster(options: SurvivorOptions): Identity {
  const { disk, path, identity, own } = options;
  // An interrupted recovery continues. Some files may name the new owner already.
  const { formerOwner = groupIn(options, identity).owner, nodeId, clusterId: former } = identity;
  const isNew = identity.formerOwner === undefined;
  const incarnation = isNew ? drawIncarnation() : identity.incarnation;
  const promotedFrom = identity.standby === undefined ? identity.promotedFrom : former;
  const { promotedAt, promotedGroups, holdsDates: wasAsked } = options.promotion ?? identity;
  const holdsDates = options.holdsDates === true || wasAsked === true;
  const { id, raft, http } = own;
  const member: Member = { id, raft, http, role: "voter", incarnation };
  const clusterId = clusterIdOf([member]);
  const made: Identity = {
    nodeId,
    incarnation,
    clusterId,
    members: [member],
    ...(typeof promotedFrom === "string" && { promotedFrom }),
    ...(promotedAt !== undefined && { promotedAt }),
    ...(identity.asksForTokens === true && { asksForTokens: true }),
  };
  writeIdentity(disk, path, {
    ...made,
    formerOwner,
    ...(promotedGroups && { promotedGroups }),
    ...(holdsDates && { holdsDates }),
  });
  const shards = (promotedGroups ?? []).flatMap(
    (group) => promotedShard(options, { ...made, holdsDates }, group) ?? [],
  );
  const first = { members: configuration([member]), wallMs: systemClock.wallMs(), holdsDates };
  recoverGroup({ ...groupIn(options, { ...made, formerOwner }), ...first }, (catalog) =>
    promotedGroups === undefined ? catalog : withPromotedShards(catalog, shards, clusterId),
  );
  writeIdentity(disk, path, made);
  return made;
}

interface PromotedShard {
  readonly group: number;
  readonly founder: ReplicaId;
  readonly start: ShardStart;
}

/** Null if the replica is damaged. Its shard is then missing, and the promotion continues. */
function promotedShard(place: DiskPlace, node: Identity, group: number): PromotedShard | null {
  const { disk } = place;
  const { nodeId, clusterId, promotedFrom = null, holdsDates } = node;
  const path = groupDirectory(place.path, group);
  const old = readReplica(disk, path, nodeId);
  if (old.kind === "damaged") return null;
  // No other node has known the directory, so it keeps its incarnation.
  const founder = { node: nodeId, incarnation: old.incarnation };
  const members = configuration([memberOfShard(founder, "voter")]);
  const made = { nodeId, incarnation: old.incarnation, clusterId, members: members.members };
  const formerOwner = groupIn(place, { ...old, clusterId: promotedFrom }).owner;
  try {
    const files = groupIn(place, { ...made, formerOwner }, group);
    const start = recoverGroup({ ...files, members, wallMs: systemClock.wallMs(), holdsDates });
    writeIdentity(disk, path, made);
    return { group, founder, start };
  } catch (error) {
    if (error instanceof StateDamaged) return null;
    throw error;
  }
}

/** The rows of nodes are dropped: a drained node of the source may have had the id of this one. */
function withPromotedShards(
  catalog: Catalog,
  all: readonly PromotedShard[],
  clusterId: string,
): Catalog {
  return withEachShard({ ...catalog, nodes: [] }, (shard) => {
    const promoted = all.find(({ group }) => group === shard.group);
    if (promoted === undefined) return shard;
    const { founder, start } = promoted;
    const wanted = shard.isDeleted ? [] : [founder.node];
    return withFoundingReplicas({ ...shard, clusterId, start, wanted, revision: 0 }, [founder]);
  });
}
