/**
 * The decisions of `kv keyspace restore`. A restored shard is always a new group, so no replica of the old one can take part
 * in it. A shard may be restored in three cases:
 *
 * | The shard | Because | It needs |
 * |---|---|---|
 * | is *missing* | the cluster was recovered or promoted, and has only group 0 | a backup, or a replica of the old cluster |
 * | is *lost* | most of its voters were removed, or have lost their directories | a backup or a replica, and `force` |
 * | does not exist | its keyspace was deleted | a backup |
 *
 * With `force`, a missing or lost shard can also start empty. `copies.ts` has the checks that need the reports of the nodes.
 *
 * Shards are restored one by one. The first shard of a deleted keyspace creates all the others, as missing ones.
 * A shard that may get another instant than the others needs `acceptsLoss`, because of the messages between shards.
 */

import type { NodeId } from "../../../raft/entry.ts";
import {
  mayStillCommit,
  newShard,
  shardsOf,
  votesOn,
  withEachShard,
  withFoundingReplicas,
  withoutShards,
  type Catalog,
  type Keyspace,
  type ReplicaId,
  type Shard,
  type ShardStart,
} from "../../../state/catalog/catalog.ts";
import { subjectOfShard } from "../../../state/catalog/shard-words.ts";
import type { RestoreRequest } from "../../../store/backup.ts";
import { badRequest, type Failure, type Result } from "../../../store/failure.ts";
import { keyspaceNamed } from "./catalog-views.ts";
import { layoutPhrase, nodesPhrase, shardsPhrase } from "./phrases.ts";
import { withReplicasPlaced, type Topology } from "./placement.ts";
import { nothingToRestoreText } from "../../../store/failure-reason.ts";

/** Null if the keyspace does not exist. */
export type ReplacedShard = { readonly keyspace: Keyspace; readonly shard: Shard } | null;

export const restoreConflict = (detail: string): Failure => ({
  ok: false,
  code: "conflict",
  detail,
});

/** The shard needs no restore. `isIntact` tells this failure from others. */
export const intactShard = (detail: string): Failure => ({
  ...restoreConflict(detail),
  field: "shard",
});

export const isIntact = ({ code, field }: Failure): boolean =>
  code === "conflict" && field === "shard";

/** Why the keys of the backup would lie on the wrong shards. */
function layoutObstacle(
  { name, layout }: RestoreRequest,
  shards: number,
  depth?: number,
): Failure | null {
  if (layout === undefined || (layout.shards === shards && layout.depth === depth)) return null;
  const own = layoutPhrase(depth === undefined ? null : { shards, depth });
  return restoreConflict(
    `keyspace ${name} has ${own}, but the backup has ${layoutPhrase(layout)}; restore it under another name, with --from-keyspace`,
  );
}

export interface RestoringCluster {
  readonly clusterId: string;
  /** The voters of the shard whose replicas do not run. */
  readonly silentIn: (shard: Shard) => readonly NodeId[];
}

/** The shard that the request replaces, or why it must not. */
export function replacedShard(
  catalog: Catalog,
  asked: RestoreRequest,
  { clusterId, silentIn }: RestoringCluster,
): Result<{ readonly old: ReplacedShard }> {
  const { name, isForced, isEmpty = false } = asked;
  const named = keyspaceNamed(catalog, { clusterId }, name);
  const keyspace = named?.isDeleted === false ? named : undefined;
  const shards = keyspace ? shardsOf(catalog, keyspace).filter((each) => !each.isDeleted) : [];
  const shard = shards.find(({ number }) => number === asked.shard);
  const obstacle = keyspace && layoutObstacle(asked, shards.length, keyspace.shardDepth);
  if (obstacle) return obstacle;
  const count = keyspace ? shards.length : (asked.layout?.shards ?? 1);
  if (asked.shard >= count) {
    const advice = count === 1 ? "the first one is 0" : `use 0 to ${count - 1}`;
    return badRequest(`keyspace ${name} has no shard ${asked.shard}; ${advice}`, "shard");
  }
  if (keyspace === undefined || shard === undefined) {
    if (asked.fromNode !== null || isEmpty) {
      const detail = `there is no keyspace ${name}; only a backup restores a deleted one (--file)`;
      return { ok: false, code: "no_keyspace", detail };
    }
    if (named === undefined) return { ok: true, old: null };
    return restoreConflict(
      `keyspace ${name} is still being deleted; start or remove the nodes that have its replicas, and try again`,
    );
  }
  const old = { keyspace, shard };
  const subject = subjectOfShard(catalog, shard);
  const unforcedEmpty = restoreConflict(
    `${subject} would lose all its data for good; add --force to start it empty`,
  );
  if (shard.clusterId !== clusterId)
    return isEmpty && !isForced ? unforcedEmpty : { ok: true, old };
  const left = shard.voters.map(({ node }) => node).filter((id) => votesOn(shard, id));
  // The voters may be one fewer than reported. The replica that is the source ends with the restore.
  const others = shard.replicas.filter(
    ({ node }) => left.includes(node) && node !== asked.fromNode,
  );
  const isAlive =
    left.length > shard.voters.length / 2 || mayStillCommit({ ...shard, replicas: others });
  if (shard.founders === null) return notLost(asked, old, { left: shard.wanted, silent: [] });
  if (isAlive) return notLost(asked, old, { left, silent: silentIn(shard) });
  if (isForced) return { ok: true, old };
  if (isEmpty) return unforcedEmpty;
  return restoreConflict(
    `${subject} has lost most of its replicas; a restore deletes the others, and loses for good ` +
      "all writes that its source lacks; add --force to do so",
  );
}

/** Whether the shard may get another instant than the other shards. Call it if `replacedShard` accepts the request. */
export function mixesInstants(
  catalog: Catalog,
  asked: RestoreRequest,
  cluster: RestoringCluster,
): boolean {
  const keyspace = keyspaceNamed(catalog, cluster, asked.name);
  const shards = keyspace ? shardsOf(catalog, keyspace).filter((each) => !each.isDeleted) : [];
  if ((shards.length || (asked.layout?.shards ?? 1)) === 1) return false;
  if (asked.isOfWholeCut !== true || asked.upload === null) return true;
  // The client has restored the earlier shards.
  return shards.some(({ number }) => {
    if (number <= asked.shard) return false;
    const found = replacedShard(catalog, { ...asked, shard: number }, cluster);
    return !found.ok && isIntact(found);
  });
}

export const mixedInstants = (shards: readonly number[]): Failure => ({
  ...restoreConflict(
    `${shardsPhrase(shards)} may get another instant than the other shards, so messages and jobs between objects of two shards may be lost or count twice; ` +
      "to restore nevertheless, add --accept-loss",
  ),
  field: "wholeCut",
});

export const isMixed = ({ code, field }: Failure): boolean =>
  code === "conflict" && field === "wholeCut";

/** `left` are the nodes that have a replica. The advice concerns only replicas that do not run, and deletes none. */
function notLost(
  { upload }: RestoreRequest,
  { keyspace, shard }: NonNullable<ReplacedShard>,
  { left, silent }: { readonly left: readonly NodeId[]; readonly silent: readonly NodeId[] },
): Failure {
  const { name, shardDepth } = keyspace;
  const subject = subjectOfShard({ keyspaces: [keyspace] }, shard);
  const ofBackup =
    upload !== null
      ? `; to read the backup, restore it under another name, and name its keyspace with --from-keyspace; ` +
        `to lose all present data of the keyspace for good, delete it first`
      : "";
  if (silent.length === 0 || 2 * silent.length < shard.voters.length) {
    const state =
      shardDepth === undefined
        ? `keyspace ${name} exists, and no shard of it is missing or lost`
        : `${subject} exists, and is neither missing nor lost`;
    return intactShard(`${state}; ${nothingToRestoreText}${ofBackup}`);
  }
  const stopped = nodesPhrase(left.filter((id) => silent.includes(id)));
  return intactShard(
    `${subject} exists, and most of its replicas are left (${nodesPhrase(left)}), but do not run on ${stopped}; ` +
      "start the nodes that are down; if a machine is lost for good, use kv member remove --force; " +
      `if kv health calls a group-${shard.group} damaged, move it out of the data directory, and keep it; if it was the only replica, restore a backup with --file, or start it with --empty`,
  );
}

/** A directory that has the data of a shard, and is the only voter of its new group. */
export interface ShardSeed extends ReplicaId {
  readonly group: number;
  readonly start: ShardStart;
}

export interface SeedPlacing {
  readonly asked: RestoreRequest;
  readonly old: ReplacedShard;
  readonly seed: ShardSeed;
  readonly topology: Topology;
}

/** The catalog in which the seed has the name. The old shard is deleted, and the new one grows to the wanted nodes. */
export function withRestoredShard(catalog: Catalog, placing: SeedPlacing): Catalog {
  const { asked, old, seed, topology } = placing;
  const { group, node, incarnation, start } = seed;
  const keyspace: Keyspace = old?.keyspace ?? {
    id: group,
    name: asked.name,
    ...asked.settings,
    ...(asked.layout && { shardDepth: asked.layout.depth }),
    createdMs: start.timeMs,
    isDeleted: false,
  };
  // A node that had a replica keeps one. A backup may have reached any node.
  const wanted: NodeId[] = asked.fromNode === null ? [] : [node];
  const place = { group, keyspace: keyspace.id, number: asked.shard, wanted };
  const empty = newShard({
    ...place,
    clusterId: topology.clusterId,
    wallMs: start.timeMs,
    features: [],
  });
  const others = withoutShards(catalog, (shard) => shard.group === old?.shard.group);
  const { head } = catalog;
  const numbers = Array.from(
    { length: old === null ? (asked.layout?.shards ?? 0) : 0 },
    (_, at) => at,
  );
  // No cluster has the empty id, so these shards are missing.
  const missing = numbers
    .filter((number) => number !== asked.shard)
    .map((number, at) =>
      newShard({
        ...place,
        group: head.nextGroup + at,
        number,
        wanted: [],
        clusterId: "",
        wallMs: start.timeMs,
        features: [],
      }),
    );
  const restored = withFoundingReplicas({ ...empty, start }, [{ node, incarnation }]);
  const added = {
    ...others,
    head: { ...head, nextGroup: head.nextGroup + missing.length },
    keyspaces: old === null ? [...catalog.keyspaces, keyspace] : catalog.keyspaces,
    shards: [...others.shards, restored, ...missing],
  };
  const placed = withReplicasPlaced(added, topology, (shard) => shard.group === group).catalog;
  return withEachShard(placed, (shard) =>
    shard.group === group && shard.wanted.length === 0 ? { ...shard, wanted: [node] } : shard,
  );
}
