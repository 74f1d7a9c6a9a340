/** The parts of `GET /v1/status` that tell the client where it can send requests. */

export interface NodeStatus {
  readonly nodeId: number;
  /** Null until the cluster of the node has formed. */
  readonly clusterId: string | null;
  /** The addresses of the members are for HTTPS, also if the node has answered on its plain port. */
  readonly usesHttps: boolean;
  /** Null if the node knows no leader. */
  readonly view: ClusterView | null;
}

/** The members as one node knows them. A greater term, then a greater index, is newer. */
export interface ClusterView {
  readonly term: number;
  readonly appliedIndex: number;
  readonly leaderId: number;
  readonly members: readonly { readonly id: number; readonly http: string }[];
}

/** Null if `json` is not the status of a node. */
export function statusIn(json: Readonly<Record<string, unknown>>): NodeStatus | null {
  const { nodeId, clusterId, https } = json;
  if (typeof nodeId !== "number") return null;
  if (typeof clusterId !== "string" && clusterId !== null) return null;
  return { nodeId, clusterId, usesHttps: https === true, view: viewIn(json) };
}

function viewIn(json: Readonly<Record<string, unknown>>): ClusterView | null {
  const { term, appliedIndex, leaderId, members } = json;
  if (typeof term !== "number" || typeof appliedIndex !== "number") return null;
  if (typeof leaderId !== "number" || !Array.isArray(members)) return null;
  return members.every(isMember) ? { term, appliedIndex, leaderId, members } : null;
}

function isMember(json: unknown): json is { readonly id: number; readonly http: string } {
  const { id, http } = (json ?? {}) as { readonly id?: unknown; readonly http?: unknown };
  return typeof id === "number" && typeof http === "string";
}
