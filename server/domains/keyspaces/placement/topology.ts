/** The members of the cluster as placement sees them. */

import type { Network } from "../../../ports.ts";
import { memberOf, type Configuration } from "../../../raft/configuration.ts";
import type { NodeId } from "../../../raft/entry.ts";
import { hasLeftBehind, type ReplicasReport } from "../../../replica/shards/replica-report.ts";
import { machineOf } from "../../../socket/address.ts";
import type { Catalog } from "../../../state/catalog/catalog.ts";
import type { PlacementNode, Topology } from "./placement.ts";

export interface TopologySources {
  readonly self: NodeId;
  /** The zone of this node. */
  readonly zone: string | null;
  readonly network: Pick<Network, "identityOf">;
  readonly clusterId: string;
  /** The members of group 0. */
  readonly configuration: Configuration;
  readonly catalog: Catalog;
  /** Whether a connected node counts as down, because its disk has stalled or it is silent. Default: false. */
  readonly countsAsDown?: (id: NodeId) => boolean;
}

export const isOnOneHost = ({ nodes }: Topology): boolean =>
  nodes.every(({ host }) => host === nodes[0]?.host);

/** A node that is down has the zone that it has recorded last. */
export function topologyOf(sources: TopologySources): Topology {
  const { self, network, clusterId, configuration, catalog } = sources;
  // A node that is being replaced is no member for a moment.
  const awaited = configuration.successors.filter(({ id }) => !memberOf(configuration, id));
  const nodes = [...configuration.members, ...awaited].map(({ id, raft, incarnation }) => {
    const row = catalog.nodes.find((each) => each.id === id);
    const peer = id === self ? { incarnation, zone: sources.zone } : network.identityOf(id);
    const isConnected = peer?.incarnation === incarnation;
    const isUp = isConnected && sources.countsAsDown?.(id) !== true;
    const zone = (isConnected ? peer.zone : row?.zone) ?? null;
    const host = machineOf(raft);
    const isDrained = row !== undefined && (row.isDrained || row.replaced === incarnation);
    return { id, zone, host, isUp, isDrained };
  });
  return { clusterId, nodes: nodes.sort((a, b) => a.id - b.id) };
}

/** Adds the free space of the nodes and the sizes of the shards, as far as the nodes have reported them. */
export function withSpace(
  topology: Topology,
  reports: ReadonlyMap<NodeId, ReplicasReport>,
): Topology {
  const shardBytes = new Map<number, number>();
  for (const { group, bytes } of [...reports.values()].flatMap(({ replicas }) => replicas))
    shardBytes.set(group, Math.max(bytes, shardBytes.get(group) ?? 0));
  const nodes = topology.nodes.map((node) => {
    const { spareBytes } = reports.get(node.id) ?? {};
    return spareBytes === undefined ? node : { ...node, spareBytes };
  });
  return { ...topology, nodes, shardBytes };
}

/** The nodes with a replica that is left behind, and that still lacks room. */
export function nodesLeftBehind(reports: ReadonlyMap<NodeId, ReplicasReport>): NodeId[] {
  return [...reports].flatMap(([id, report]) =>
    hasLeftBehind(report) && report.spareBytes === 0 ? [id] : [],
  );
}

export const withNodesDown = (topology: Topology, ids: readonly NodeId[]): Topology => ({
  ...topology,
  nodes: topology.nodes.map((node) => (ids.includes(node.id) ? { ...node, isUp: false } : node)),
});

export const nodeIn = ({ nodes }: Topology, id: NodeId): PlacementNode | undefined =>
  nodes.find((node) => node.id === id);
