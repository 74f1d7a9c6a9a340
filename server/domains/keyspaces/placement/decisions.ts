/**
 * The changes that an operator can ask for, each as a function from one catalog to the next. A function that fails has
 * changed nothing. They set only which nodes are wanted; the nodes then move the replicas by themselves.
 */

import { shardDepthDefault } from "../../../../client/wire/shard-key.ts";
import { unknownKeyspace } from "../../../api/operations/keyspace-request.ts";
import type { NodeId } from "../../../raft/entry.ts";
import type { CatalogAnswer } from "../../../replica/shards/catalog-access.ts";
import {
  evictedNodes,
  newShard,
  recordOn,
  votesOn,
  withCatalogNode,
  withoutKeyspace,
  type Catalog,
  type CatalogNode,
  type Keyspace,
  type Shard,
} from "../../../state/catalog/catalog.ts";
import { badRequest, type Failure } from "../../../store/failure.ts";
import { counted } from "../../../store/format/counted.ts";
import type { KeyspaceSettings, ShardSettings } from "../../../store/keyspaces.ts";
import { keyspaceInfo, keyspaceNamed, liveShards, nameOfShard } from "./catalog-views.ts";
import { keyspacesPhrase, nodesAre, nodesPhrase } from "./phrases.ts";
import {
  mayHold,
  replicasOnNodeMax,
  withReplicasPlaced,
  type PlacementNode,
  type Topology,
} from "./placement.ts";
import { nodeIn } from "./topology.ts";

export const defaultReplicas = 3;
/** An empty database has some pages, so a smaller quota would allow almost no data in a shard. */
export const quotaBytesMin = 1e6;

const conflict = (detail: string): Failure => ({ ok: false, code: "conflict", detail });

export interface NewKeyspace extends KeyspaceSettings, ShardSettings {
  readonly name: string;
  readonly wallMs: number;
  /** The features in force in group 0. */
  readonly features: readonly string[];
  /** The place of the last token that names the keyspace already. Default: there is none. */
  readonly lastToken?: number | undefined;
}

export function withNewKeyspace(
  catalog: Catalog,
  topology: Topology,
  asked: NewKeyspace,
): CatalogAnswer {
  const { name, replicas = defaultReplicas, maxBytes = null, zones = null } = asked;
  const { shards: count = 1, shardDepth = shardDepthDefault } = asked;
  const obstacle =
    nameObstacle(catalog, topology, name) ??
    unknownZone(topology, zones) ??
    smallQuota(maxBytes, count);
  if (obstacle !== null) return obstacle;
  const { wallMs, features, lastToken } = asked;
  const { head, keyspaces, shards } = catalog;
  const id = head.nextGroup;
  const keyspace = { id, name, replicas, maxBytes, zones, createdMs: wallMs, isDeleted: false };
  const common = { keyspace: id, clusterId: topology.clusterId, wanted: [], wallMs, features };
  const added = Array.from({ length: count }, (_, number) =>
    newShard({ ...common, group: id + number, number, indexLead: head.indexLead }),
  );
  const next = {
    ...catalog,
    head: {
      ...head,
      nextGroup: id + count,
      ...(lastToken !== undefined && { formerTokens: { ...head.formerTokens, [name]: lastToken } }),
    },
    keyspaces: [...keyspaces, count === 1 ? keyspace : { ...keyspace, shardDepth }],
    shards: [...shards, ...added],
  };
  return placedInFull(next, topology, (shard) => shard.keyspace === id);
}

function nameObstacle(catalog: Catalog, topology: Topology, name: string): Failure | null {
  const keyspace = keyspaceNamed(catalog, topology, name);
  if (keyspace === undefined) return null;
  const { state, nodes } = keyspaceInfo(catalog, topology, keyspace);
  if (state === "deleting") {
    const detail = `the keyspace ${name} is still being deleted; start ${nodesPhrase(nodes)}, or use another name`;
    return { ...conflict(detail), retryAfterSeconds: 1 };
  }
  return conflict(`the keyspace ${name} exists already; use another name, or kv keyspace set`);
}

function unknownZone({ nodes }: Topology, zones: KeyspaceSettings["zones"]): Failure | null {
  const known = [...new Set(nodes.flatMap(({ zone }) => zone ?? []))].sort();
  const unknown = zones?.find((zone) => !known.includes(zone));
  if (unknown === undefined) return null;
  const advice =
    known.length === 0 ? "start the nodes with --zone" : `the zones are ${known.join(", ")}`;
  return badRequest(`no node is in the zone ${unknown}; ${advice}`, "zones");
}

function smallQuota(maxBytes: KeyspaceSettings["maxBytes"], shards: number): Failure | null {
  if (shards === 1 || (maxBytes ?? Infinity) >= shards * quotaBytesMin) return null;
  const detail = `${shards} shards have equal shares of the quota, and each needs 1MB; use at least ${shards}MB`;
  return badRequest(detail, "maxBytes");
}

export function withSettings(
  catalog: Catalog,
  topology: Topology,
  { name, ...settings }: KeyspaceSettings & { readonly name: string },
): CatalogAnswer {
  const old = keyspaceNamed(catalog, topology, name);
  if (old === undefined || old.isDeleted) return unknownKeyspace(name);
  const { shardCount = 1 } = keyspaceInfo(catalog, topology, old);
  const obstacle =
    unknownZone(topology, settings.zones) ?? smallQuota(settings.maxBytes, shardCount);
  if (obstacle !== null) return obstacle;
  const { replicas = old.replicas, maxBytes = old.maxBytes, zones = old.zones } = settings;
  const keyspaces = catalog.keyspaces.map((each) =>
    each === old ? { ...old, replicas, maxBytes, zones } : each,
  );
  const isOfPlaces = settings.replicas !== undefined || settings.zones !== undefined;
  const selects = ({ keyspace }: Shard): boolean => isOfPlaces && keyspace === old.id;
  return placedInFull({ ...catalog, keyspaces }, topology, selects);
}

/** A keyspace that is being deleted stays so. */
export function withDeletion(catalog: Catalog, topology: Topology, name: string): CatalogAnswer {
  const keyspace = keyspaceNamed(catalog, topology, name);
  if (keyspace === undefined) return unknownKeyspace(name);
  return {
    ok: true,
    catalog: keyspace.isDeleted ? catalog : withoutKeyspace(catalog, keyspace.id),
  };
}

// ------------------------------------------------------------------ nodes

/** Says only whether the node gets new replicas. It ends the state of a replacement. */
export function withDrainState(catalog: Catalog, node: PlacementNode, isDrained: boolean): Catalog {
  const { id, zone } = node;
  const { replaced: _, ...old }: Partial<CatalogNode> =
    catalog.nodes.find((each) => each.id === id) ?? {};
  const isSame = isDrained ? old.isDrained === true : !node.isDrained;
  return isSame ? catalog : withCatalogNode(catalog, { ...old, id, zone, isDrained });
}

/** The node counts as drained while it has the incarnation `replaced`, so its successor does not. A replacement ends its maintenance. */
export function withReplacementState(
  catalog: Catalog,
  { id, zone }: PlacementNode,
  replaced: string | undefined,
): Catalog {
  const old = catalog.nodes.find((each) => each.id === id);
  if (old?.replaced === replaced) return catalog;
  const ended = old?.isInMaintenance && replaced !== undefined && { isInMaintenance: false };
  return withCatalogNode(catalog, { id, zone, isDrained: false, ...old, replaced, ...ended });
}

const notMember = (id: NodeId): Failure =>
  conflict(`node ${id} is not a member; see kv member list`);

interface MaintenanceChange {
  readonly id: NodeId;
  readonly isInMaintenance: boolean;
  /** Default: a maintenance that has begun keeps its setting. */
  readonly evictsLeaders?: boolean | undefined;
}

export function withMaintenance(
  catalog: Catalog,
  topology: Topology,
  { id, isInMaintenance, evictsLeaders }: MaintenanceChange,
): CatalogAnswer {
  const node = nodeIn(topology, id);
  if (node === undefined) return notMember(id);
  const old = catalog.nodes.find((each) => each.id === id);
  const wasEvicted = evictedNodes(catalog).includes(id);
  const isEvicted = isInMaintenance && (evictsLeaders ?? wasEvicted);
  const isSame = (old?.isInMaintenance ?? false) === isInMaintenance && wasEvicted === isEvicted;
  if (isSame) return { ok: true, catalog };
  const row = { id, zone: node.zone, isDrained: false, ...old, isInMaintenance };
  return {
    ok: true,
    catalog: withCatalogNode(catalog, { ...row, evictsLeaders: isEvicted || undefined }),
  };
}

/** The end of a drain moves nothing back. */
export function withDrain(
  catalog: Catalog,
  topology: Topology,
  { id, isDrained }: Pick<PlacementNode, "id" | "isDrained">,
): CatalogAnswer {
  const node = nodeIn(topology, id);
  if (node === undefined) return notMember(id);
  const marked = withDrainState(catalog, node, isDrained);
  if (!isDrained) return { ok: true, catalog: marked };
  const nodes = topology.nodes.map((each) => (each === node ? { ...node, isDrained } : each));
  const selects = ({ wanted }: Shard): boolean => wanted.includes(id);
  const placed = placedInFull(marked, { ...topology, nodes }, selects);
  return placed.ok ? placed : conflict(`without node ${id}, ${placed.detail}`);
}

/** The names of the keyspaces that need the node, because it has a replica or should get one. */
export const keyspacesOn = (catalog: Catalog, topology: Topology, id: NodeId): string[] =>
  liveShards(catalog, topology)
    .filter((shard) => shard.wanted.includes(id) || recordOn(shard, id)?.isRetired === false)
    .map((shard) => nameOfShard(catalog, shard));

/** Describes the loss that the removal of the node causes. Null if the other replicas can make each of its copies again. */
export function lossWithout(catalog: Catalog, topology: Topology, id: NodeId): string | null {
  const hurt = liveShards(catalog, topology).flatMap((shard) => {
    const left = shard.voters.filter(({ node }) => node !== id && votesOn(shard, node));
    const up = left.filter(({ node }) => nodeIn(topology, node)?.isUp);
    if (!votesOn(shard, id) || 2 * up.length > shard.voters.length) return [];
    const isLost = 2 * left.length <= shard.voters.length;
    const kind = left.length === 0 ? "only" : isLost ? "lost" : "down";
    return [{ name: nameOfShard(catalog, shard), kind } as const];
  });
  const parts = [...Map.groupBy(hurt, ({ kind }) => kind)].map(([kind, own]) => {
    const names = keyspacesPhrase(own.map(({ name }) => name));
    if (kind === "only") return `node ${id} has the only copy of data in ${names}`;
    const newest = `node ${id} may have the newest copy of data in ${names}`;
    return kind === "lost"
      ? `${newest}, and without it only kv keyspace restore gives that data a majority`
      : `${newest}, and other replicas of that data are down`;
  });
  return parts.length === 0 ? null : parts.join("; ");
}

/** The removal of the node may free the names of deleted keyspaces that it still serves. Null if there are none. */
export function deletedKeyspacesText(
  catalog: Catalog,
  topology: Topology,
  id: NodeId,
): string | null {
  const names = catalog.keyspaces
    .map((keyspace) => keyspaceInfo(catalog, topology, keyspace))
    .filter(({ state, nodes }) => state === "deleting" && nodes.includes(id))
    .map(({ name }) => name);
  if (names.length === 0) return null;
  return (
    `if node ${id} is only disconnected, it may still serve the deleted ${keyspacesPhrase(names)} for ten minutes; ` +
    "stop it, or wait for that time, before you use such a name again"
  );
}

const withLoss = (advice: string, loss: string | null): string =>
  loss === null ? advice : `${advice}; ${loss}`;

/** Why the member must not be removed without force. */
export function removalObstacle(catalog: Catalog, topology: Topology, id: NodeId): Failure | null {
  const names = keyspacesOn(catalog, topology, id);
  if (names.length === 0 || nodeIn(topology, id) === undefined) return null;
  const advice = `node ${id} has replicas of ${keyspacesPhrase(names)}; move them with kv member drain ${id}, or abandon them with --force`;
  return conflict(withLoss(advice, lossWithout(catalog, topology, id)));
}

/**
 * Why the member must not be replaced: only a majority of a shard can give a replica to the successor. If the member
 * runs, that majority must run too, because a node that is down may be lost. It must also be there after a move that has
 * begun, and without the drained nodes, because these may be in a replacement or a removal.
 */
export function replacementObstacle(
  catalog: Catalog,
  topology: Topology,
  id: NodeId,
): Failure | null {
  const node = nodeIn(topology, id);
  if (node === undefined) return null;
  const isLeft = (other: NodeId): boolean => {
    const found = other === id ? undefined : nodeIn(topology, other);
    return found !== undefined && ((found.isUp && !found.isDrained) || !node.isUp);
  };
  const needing = liveShards(catalog, topology).filter((shard) => {
    const left = shard.voters.filter((voter) => votesOn(shard, voter.node) && isLeft(voter.node));
    if (votesOn(shard, id) && 2 * left.length <= shard.voters.length) return true;
    const { wanted } = shard;
    return node.isUp && wanted.includes(id) && 2 * wanted.filter(isLeft).length <= wanted.length;
  });
  if (needing.length === 0) return null;
  const names = keyspacesPhrase(needing.map((shard) => nameOfShard(catalog, shard)));
  const advice =
    `without node ${id}, too few replicas of ${names} are left to copy the data; start the nodes that are down, ` +
    `or let other drains and replacements end, or move the replicas with kv member drain ${id}, or abandon them with kv member remove ${id} --force`;
  return conflict(withLoss(advice, lossWithout(catalog, topology, id)));
}

/** Replaces the wanted nodes that are no members, as far as there are others. */
export function withoutFormerMembers(catalog: Catalog, topology: Topology): Catalog {
  const hasFormer = ({ wanted }: Shard): boolean => wanted.some((id) => !nodeIn(topology, id));
  return withReplicasPlaced(catalog, topology, hasFormer).catalog;
}

// ------------------------------------------------------------------ too few nodes

function placedInFull(
  before: Catalog,
  topology: Topology,
  selects: (shard: Shard) => boolean,
): CatalogAnswer {
  const { catalog, lacking } = withReplicasPlaced(before, topology, selects);
  const [short] = lacking;
  return short === undefined ? { ok: true, catalog } : conflict(lackText(catalog, topology, short));
}

const atLimit = `at the limit of ${replicasOnNodeMax} replicas`;
const noSpace = "short of disk space";

/** Says why a placement has found too few nodes for the keyspace. */
export function lackText(catalog: Catalog, topology: Topology, keyspace: Keyspace): string {
  const { name, replicas, zones } = keyspace;
  const shards = liveShards(catalog, topology);
  const own = shards.filter((shard) => shard.keyspace === keyspace.id);
  const mayStay = (id: NodeId): boolean =>
    topology.nodes.some((node) => node.id === id && mayHold(node, keyspace));
  const obstacleOf = (node: PlacementNode): string | null => {
    if (node.isDrained) return "drained";
    if (!mayHold(node, keyspace)) return `not in the zones ${zones?.join(", ")}`;
    if (own.every(({ wanted }) => wanted.includes(node.id))) return null;
    if (!node.isUp) return "down";
    const count = shards.filter(({ wanted }) => wanted.includes(node.id)).length;
    if (count >= replicasOnNodeMax) return atLimit;
    const isPassedOver = own.some(
      ({ wanted }) => wanted.filter(mayStay).length < replicas && !wanted.includes(node.id),
    );
    return isPassedOver && node.spareBytes !== undefined ? noSpace : null;
  };
  const byObstacle = Map.groupBy(topology.nodes, obstacleOf);
  const reasons = [...byObstacle].flatMap(([obstacle, nodes]) => {
    const ids = nodes.map(({ id }) => id);
    return obstacle === null ? [] : [nodesAre(ids, obstacle)];
  });
  const found = byObstacle.get(null)?.length ?? 0;
  const has =
    reasons.length === 0 ? `the cluster has ${found}` : `finds ${found}: ${reasons.join(", ")}`;
  const fewer = found === 0 ? "" : `, or give it --replicas ${found >= 3 ? 3 : 1}`;
  const nodesAdvice = byObstacle.has("down") ? "start or add nodes" : "add nodes";
  const more = byObstacle.has(noSpace) ? `free space, or ${nodesAdvice}` : nodesAdvice;
  const needs = `the keyspace ${name} needs ${counted(replicas, "node", "nodes")}`;
  if (own.length > 1 && byObstacle.has(atLimit))
    return `${needs} for each of its ${own.length} shards, but ${reasons.join(", ")}; ${more}, or use fewer shards or replicas`;
  return `${needs}, but ${has}; ${more}${fewer}`;
}
