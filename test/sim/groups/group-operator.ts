/** An operator who creates, moves, resizes and deletes keyspaces at any node, without waiting for an earlier change. */

import type { GroupCluster } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import { nodeId, type NodeId } from "../../../server/raft/entry.ts";
import {
  mayStillCommit,
  newShard,
  shardsOf,
  withEachShard,
  withoutKeyspace,
  type Catalog,
} from "../../../server/state/catalog/catalog.ts";

/** `sturdy` always has at least three replicas, so it survives the loss of one. `any` may have one. */
export const simKeyspaces = ["sturdy", "any"] as const;

export async function changeAKeyspace(process: GroupProcess, world: GroupCluster): Promise<void> {
  const { random, coverage, time, trace, clusterId, options } = world;
  const name = random.pick(simKeyspaces);
  const counts = [1, 3, 3, 5].filter((n) => n <= options.nodeCount && (n > 1 || name === "any"));
  const wanted = drawNodes(world, random.pick(counts));
  const isDeletion = random.float() < 0.08;
  // The replicas learn of their deletion late, and go on serving.
  const [doomed] =
    isDeletion && random.float() < 0.5 ? (process.catalog.table.find(name)?.shards ?? []) : [];
  for (const id of doomed?.wanted.slice(0, 2) ?? []) if (id !== process.id) world.ageCatalog(id);
  let done = "";

  const created = (catalog: Catalog): Catalog => {
    const earlier = catalog.keyspaces.filter((each) => each.name === name);
    if (earlier.some((each) => shardsOf(catalog, each).some(mayStillCommit))) return catalog;
    done = "created";
    return withSimKeyspace(catalog, { process, clusterId, name, wanted });
  };
  const decided = (catalog: Catalog): Catalog => {
    const found = catalog.keyspaces.find((each) => each.name === name && !each.isDeleted);
    done = found === undefined ? "" : isDeletion ? "deleted" : "moved";
    if (found === undefined) return created(catalog);
    if (isDeletion) return withoutKeyspace(catalog, found.id);
    return withEachShard(catalog, (each) =>
      each.keyspace === found.id ? { ...each, wanted } : each,
    );
  };

  const answer = await process.catalog.plan((newest) => ({ ok: true, catalog: decided(newest) }));
  if (!answer.ok || done === "") return;
  coverage.add(`a keyspace is ${done}`);
  trace.note(time.nowMs, `${name} is ${done}:`, process.id, wanted.join());
}

export function drawNodes({ random, options }: GroupCluster, count: number): NodeId[] {
  const left = Array.from({ length: options.nodeCount }, (_, at) => nodeId(at + 1));
  return Array.from({ length: count }).flatMap(() => left.splice(random.below(left.length), 1));
}

export function withSimKeyspace(
  catalog: Catalog,
  asked: { process: GroupProcess; clusterId: string; name: string; wanted: readonly NodeId[] },
): Catalog {
  const { process, clusterId, name, wanted } = asked;
  const { head, keyspaces, shards } = catalog;
  const [id, wallMs] = [head.nextGroup, process.clock.wallMs()];
  const { features = [] } = process.cluster.replica.configurations.committed;
  const settings = { replicas: wanted.length, maxBytes: null, zones: null };
  const place = { group: id, keyspace: id, number: 0, clusterId, wanted };
  return {
    ...{ ...catalog, head: { ...head, nextGroup: id + 1 } },
    keyspaces: [...keyspaces, { ...settings, id, name, createdMs: wallMs, isDeleted: false }],
    shards: [...shards, newShard({ ...place, wallMs, features })],
  };
}
