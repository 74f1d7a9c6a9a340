/**
 * Rejects requests that are meant for another cluster. A client learns addresses from the nodes, and behind
 * a tunnel or a port mapping such an address may lead to a node of another cluster. The client names its
 * cluster in `X-KV-Cluster`, and the node compares. Requests without the header are for any cluster.
 */

import type { RequestHead } from "../http/answer.ts";
import type { Failure } from "../../store/failure.ts";
import { isPlainKeyPath } from "../../store/format/key-path.ts";

export interface ClusterGuardOptions {
  /** The cluster of this node; null until it has formed. Without this function nothing is compared. */
  readonly clusterId?: () => string | null;
}

export const clusterIdHeader = "x-kv-cluster";

/** Null if the request may be answered here. */
export function otherCluster(
  { headers }: RequestHead,
  { clusterId }: ClusterGuardOptions,
): Failure | null {
  const meant = headers.get(clusterIdHeader);
  if (meant === null || clusterId === undefined) return null;
  const own = clusterId();
  if (meant === own) return null;
  const detail =
    own === null
      ? "this node belongs to no cluster yet; ask another node"
      : `this node belongs to cluster ${own}, and the request is for another one; see ${clusterIdHeader}`;
  return { ok: false, code: "wrong_host", detail, field: clusterIdHeader };
}

/**
 * Whether the answer to this target names the cluster. Clients continue from its revision or lease, which would mean something
 * else in a cluster that takes over the address.
 */
export const namesCluster = (target: string): boolean =>
  !isPlainKeyPath(target) &&
  /^\/v1\/(?:kv(?:$|\?|\/[^?]*\?(?:.*&)?wait=)|watch|history|leases|locks|elections)/.test(target);

/** The header that names the cluster of this node, if it has one. */
export function clusterHeaders({ clusterId }: ClusterGuardOptions): Record<string, string> {
  const own = clusterId?.() ?? null;
  return own === null ? {} : { [clusterIdHeader]: own };
}
