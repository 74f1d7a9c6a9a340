/** An operator who creates, moves, resizes and deletes keyspaces at any node, without waiting for an earlier change. */

import type { GroupCluster } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess } from "../../../lab/groups/group-process.ts";
import { nodeId, type NodeId } from "../../../server/raft/entry.ts";
import {
  isSettled,
  mayStillCommit,
  newShard,
  shardsOf,
  withEachShard,
  withoutKeyspace,
  type Catalog,
  type Keyspace,
} from "../../../server/state/catalog/catalog.ts";

/** `sturdy` always has at least three replicas, so it survives the loss of one. `any` may have one. */
export const simKeyspaces = ["sturdy", "any"] as const;

/**
 * If `reusesNames` is true, the operator deletes each settled keyspace, and at once tries to create one with the same name on
 * nodes that know of the deletion.
 */
export async function changeAKeyspace(
  process: GroupProcess,
  world: GroupCluster,
  reusesNames = false,
): Promise<void> {
  const { coverage, time, trace, clusterId, options } = world;
  const random = world.random.stream("operator");
  const name = random.pick(simKeyspaces);
  const counts = [1, 3, 3, 5].filter((n) => n <= options.nodeCount && (n > 1 || name === "any"));
  let wanted = drawNodes(world, random.pick(counts));
  const shards = process.catalog.table.find(name)?.shards ?? [];
  const isReuse = reusesNames && shards.length > 0 && shards.every(isSettled);
  const isDeletion = isReuse || random.float() < 0.08;
  // The replicas learn of their deletion late, and go on serving.
  const isLate = isDeletion && (isReuse || random.float() < 0.5);
  const [doomed] = isLate ? shards : [];
  const late = doomed?.wanted.slice(0, 2).filter((id) => id !== process.id) ?? [];
  for (const id of late) world.ageCatalog(id);
  // A move would keep the keyspace from settling.
  if (reusesNames && shards.length > 0 && !isDeletion) return;
  let done = "";

  const created = (catalog: Catalog): Catalog => {
    const earlier = catalog.keyspaces.filter((each) => each.name === name);
    const isTaken = (each: Keyspace): boolean =>
      !each.isDeleted || shardsOf(catalog, each).some(mayStillCommit);
    if (earlier.some(isTaken)) return catalog;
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

  const plan = async (change: (newest: Catalog) => Catalog): Promise<void> => {
    const answer = await process.catalog.plan((newest) => ({ ok: true, catalog: change(newest) }));
    if (!answer.ok || done === "") return;
    coverage.add(`a keyspace is ${done}`);
    trace.note(time.nowMs, `${name} is ${done}:`, process.id, wanted.join());
  };

  await plan(decided);
  if (!isReuse || done !== "deleted") return;
  const count = name === "any" ? 1 : 3;
  wanted = drawNodes(world, options.nodeCount)
    .filter((id) => !late.includes(id))
    .slice(0, count);
  done = "";
  if (wanted.length === count) await plan(created);
}

export function drawNodes(world: GroupCluster, count: number): NodeId[] {
  const { options } = world;
  const random = world.random.stream("operator");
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
