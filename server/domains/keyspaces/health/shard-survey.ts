/** The state of each shard, from the catalog and from what the nodes report about their replicas. */

import type { NodeId } from "../../../raft/entry.ts";
import type {
  KeptReport,
  ReplicaReport,
  ReplicasReport,
  ReplicaCondition,
} from "../../../replica/shards/replica-report.ts";
import {
  evictedNodes,
  hasLostMajority,
  shardsOf,
  votesOn,
  type Catalog,
  type Keyspace,
  type Shard,
} from "../../../state/catalog/catalog.ts";
import type { LastEntry } from "../../../state/catalog/last-entry.ts";
import type {
  KeyspaceDetails,
  PendingLeader,
  PendingMove,
  ReplicaInfo,
  ShardInfo,
} from "../../../store/keyspaces.ts";
import {
  holdersOf,
  isInPlace,
  keyspaceInfo,
  liveShards,
  nameOfShard,
  shardNames,
} from "../placement/catalog-views.ts";
import { nodesAre, nodesPhrase } from "../placement/phrases.ts";
import type { Topology } from "../placement/placement.ts";
import { nodeIn } from "../placement/topology.ts";

export interface ShardSurvey {
  readonly catalog: Catalog;
  readonly topology: Topology;
  /** A node without a report counts as down. */
  readonly reports: ReadonlyMap<NodeId, ReplicasReport>;
  /** The nodes whose reports are only assumed. Default: none. */
  readonly late?: readonly NodeId[];
  /** The directory of a node that the cluster has removed last, if there is one. */
  readonly lastRemoved?: string | undefined;
}

export const replicaOn = (
  { reports }: ShardSurvey,
  { group }: Shard,
  id: NodeId,
): ReplicaReport | undefined => reports.get(id)?.replicas.find((each) => each.group === group);

/** A directory of the shard that does not run, or that the catalog does not name. */
export const keptOn = (
  { reports }: ShardSurvey,
  { group, clusterId }: Shard,
  id: NodeId,
): KeptReport | undefined =>
  reports.get(id)?.kept?.find((each) => each.group === group && each.clusterId === clusterId);

/** Undefined if the node is down, or has no readable log of the shard. */
export function lastEntryOn(survey: ShardSurvey, shard: Shard, id: NodeId): LastEntry | undefined {
  const isMissing = shard.clusterId !== survey.topology.clusterId;
  return (
    keptOn(survey, shard, id)?.last ?? (isMissing ? undefined : replicaOn(survey, shard, id)?.last)
  );
}

/** Whether the node votes for the shard, and has its newest data. */
export function isServing(survey: ShardSurvey, shard: Shard, id: NodeId): boolean {
  const { role, isCaughtUp = false } = replicaOn(survey, shard, id) ?? {};
  return votesOn(shard, id) && (role === "leader" || isCaughtUp);
}

/** The nodes whose replicas of the shard report the condition. */
export const nodesWith = (survey: ShardSurvey, shard: Shard, name: ReplicaCondition): NodeId[] =>
  [...survey.reports.keys()].filter((id) =>
    replicaOn(survey, shard, id)?.conditions?.includes(name),
  );

/** Whether the leader accepts all writes although a member lacks space. */
export const writesByMajority = (survey: ShardSurvey, shard: Shard): boolean =>
  shard.voters.some(({ node }) => replicaOn(survey, shard, node)?.writesByMajority === true);

/** Whether the shard can rely on the node if another voter stops. */
export function isFullCopy(survey: ShardSurvey, shard: Shard, id: NodeId): boolean {
  const { role, conditions = [], differing = [] } = replicaOn(survey, shard, id) ?? {};
  const isDamaged = conditions.includes("repairing") || differing.includes(id);
  if (conditions.includes("disk_low") && writesByMajority(survey, shard)) return false;
  return isServing(survey, shard, id) && role !== "learner" && !isDamaged;
}

/** The voters that the asked node reaches, but that cannot reach each other. */
export function separatedVoters({ reports }: ShardSurvey, { voters }: Shard): NodeId[] {
  const ids = voters.map(({ node }) => node);
  const lacks = (from: NodeId, to: NodeId) => reports.get(from)?.unreachable?.includes(to) === true;
  return ids.filter((id) => ids.some((other) => lacks(id, other) && lacks(other, id)));
}

export const noRoomText = (ids: readonly NodeId[]): string =>
  `${nodesPhrase(ids)} ${ids.length === 1 ? "has" : "have"} no room for a copy`;

/** The voters whose replicas do not run. */
export const silentVoters = (survey: ShardSurvey, shard: Shard): NodeId[] =>
  shard.voters
    .map(({ node }) => node)
    .filter((id) => !votesOn(shard, id) || replicaOn(survey, shard, id) === undefined);

/** A replica counts as caught up for a moment after its leader has gone, so an ordinary election does not show here. */
export const hasMajority = (survey: ShardSurvey, shard: Shard): boolean =>
  2 * silentVoters(survey, shard).length < shard.voters.length &&
  shard.voters.some(({ node }) => isServing(survey, shard, node));

export function keyspaceDetails(survey: ShardSurvey, keyspace: Keyspace): KeyspaceDetails {
  const shards = shardsOf(survey.catalog, keyspace)
    .filter(({ isDeleted }) => isDeleted === keyspace.isDeleted)
    .map((shard) => shardInfo(survey, shard))
    // A restored shard has a new group, so it comes last in the catalog.
    .sort((a, b) => a.shard - b.shard);
  return { ...keyspaceInfo(survey.catalog, survey.topology, keyspace), shards };
}

export function shardInfo(survey: ShardSurvey, shard: Shard): ShardInfo {
  const { number, group, wanted, start } = shard;
  const place = { shard: number, group };
  if (shard.clusterId !== survey.topology.clusterId)
    return { ...place, leader: null, hasMajority: false, replicas: [] };
  const keeping = hasLostMajority(shard)
    ? [...survey.reports.keys()].filter((id) => keptOn(survey, shard, id))
    : [];
  const ids = [...new Set([...wanted, ...holdersOf(shard), ...keeping])].sort((a, b) => a - b);
  const reports = new Map(ids.map((id) => [id, replicaOn(survey, shard, id)]));
  const newestTerm = Math.max(...[...reports.values()].map((each) => each?.term ?? 0));
  const [leader = null, led] =
    [...reports].find(([, each]) => each?.role === "leader" && each.term === newestTerm) ?? [];
  const lagOf = (id: NodeId): number | null => {
    const heard = id === leader ? Infinity : led?.matches?.find(([node]) => node === id)?.[1];
    const reported = survey.late?.includes(id) ? undefined : reports.get(id)?.commitIndex;
    // A new leader has 0 for each replica that has not responded yet.
    const match = heard === 0 ? reported : heard;
    if (led === undefined || match === undefined) return null;
    return Math.max(0, led.commitIndex - Math.max(match, start.index));
  };
  const isServed = leader !== null && hasMajority(survey, shard);
  const replicas = ids.map((id): ReplicaInfo => {
    const { role = survey.reports.has(id) ? "absent" : "down", bytes } = reports.get(id) ?? {};
    const last = isServed ? undefined : lastEntryOn(survey, shard, id);
    const lag = lagOf(id);
    const isLate = survey.late?.includes(id) === true;
    return {
      node: id,
      zone: nodeIn(survey.topology, id)?.zone ?? null,
      role: role === "leader" && id !== leader ? "follower" : role,
      isWanted: wanted.includes(id),
      lag,
      ...((lag ?? 0) > 0 && reports.get(id)?.isCaughtUp === false && { isBehind: true }),
      ...(isLate && { isLate }),
      bytes: isLate ? null : (bytes ?? null),
      ...(last && { lastIndex: last.index, lastTerm: last.term }),
    };
  });
  const keys = led?.keys !== undefined && { keys: led.keys };
  return {
    ...place,
    leader,
    hasMajority: hasMajority(survey, shard),
    ...keys,
    ...idempotencyKeysOf(led),
    replicas,
  };
}

function idempotencyKeysOf(report: ReplicaReport | undefined): Pick<ShardInfo, "idempotencyKeys"> {
  if (report?.requests === undefined) return {};
  const [count, bytes, firstFreeMs, allFreeMs] = report.requests;
  return { idempotencyKeys: { count, bytes, firstFreeMs, allFreeMs } };
}

export function pendingMoves(survey: ShardSurvey): PendingMove[] {
  const { catalog, topology } = survey;
  return liveShards(catalog, topology)
    .filter((shard) => !isInPlace(shard))
    .map((shard) => {
      const { wanted, voters } = shard;
      const present = new Set([...voters.map(({ node }) => node), ...holdersOf(shard)]);
      return {
        ...shardNames(catalog, shard),
        from: [...present].filter((id) => !wanted.includes(id)),
        to: wanted.filter((id) => !votesOn(shard, id)),
        obstacle: obstacleOf(survey, shard),
      };
    });
}

/** The shards that lack only their planned leader. One whose planned leader cannot take over is left out. */
export function pendingLeaders(survey: ShardSurvey): PendingLeader[] {
  const { catalog, topology } = survey;
  return liveShards(catalog, topology).flatMap((shard) => {
    const [leader] = shard.wanted;
    if (leader === undefined || !isInPlace(shard) || !replicaOn(survey, shard, leader)) return [];
    if (nodesWith(survey, shard, "disk_low").includes(leader)) return [];
    const now = shardInfo(survey, shard);
    if (now.leader === leader || !now.hasMajority || evictedNodes(catalog).includes(leader))
      return [];
    return [{ keyspace: nameOfShard(catalog, shard), shard: shard.number, leader }];
  });
}

/** A replica that works stays for as long as a wanted one does not run. */
function obstacleOf(survey: ShardSurvey, shard: Shard): string | null {
  const down = shard.wanted.filter((id) => !survey.reports.has(id));
  if (down.length > 0) return nodesAre(down, "down");
  if (shard.revision > 0 && !hasMajority(survey, shard)) return "it has no majority";
  const cramped = nodesWith(survey, shard, "no_room_for_snapshot");
  const stuck =
    nodesWith(survey, shard, "rejects_all_writes").length > 0
      ? nodesWith(survey, shard, "disk_full")
      : cramped.filter((id) => replicaOn(survey, shard, id)?.role === "leader");
  if (stuck.length > 0 && nodesWith(survey, shard, "sends_from_full_disk").length === 0)
    return `the disk of ${nodesPhrase(stuck)} is full, and a move needs some megabytes there; delete other files, or enlarge the disk`;
  if (cramped.length > 0) return noRoomText(cramped);
  const absent = shard.wanted.filter((id) => replicaOn(survey, shard, id) === undefined);
  // A node starts no replica on a disk that is almost full.
  const full = absent.filter((id) =>
    survey.reports.get(id)?.ofDefault?.conditions?.includes("disk_low"),
  );
  if (full.length > 0) return noRoomText(full);
  return absent.length === 0 ? null : `no replica runs on ${nodesPhrase(absent)}`;
}
