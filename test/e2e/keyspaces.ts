/** The keyspaces of a cluster of real processes: where their replicas are, and whether these agree. */

import { readdirSync } from "node:fs";
import * as assert from "uvu/assert";
import { must } from "../../server/raft/assert.ts";
import type { KeyspaceInfo } from "../../server/store/keyspaces.ts";
import type { Cluster, ClusterNode } from "./cluster.ts";
import { until } from "./wait.ts";

/** How long all moves may take after the last fault, and the leaders' return to their planned nodes. */
const settledMs = 30_000;

async function shown<Answer>(node: ClusterNode, path: string): Promise<Answer> {
  const answer = await node.ask("GET", path, { timeoutMs: 1_000 });
  if (answer.status !== 200) throw new Error(`${path}: ${answer.status} ${answer.text}`);
  return answer.json() as Answer;
}

export const keyspacesAt = async (node: ClusterNode): Promise<KeyspaceInfo[]> =>
  (await shown<{ keyspaces: KeyspaceInfo[] }>(node, "/v1/keyspaces")).keyspaces;

/** A node with a replica in good order describes its own. */
export const shardStatusAt = (
  node: ClusterNode,
  keyspace: string,
): ReturnType<ClusterNode["status"]> => shown(node, `/keyspaces/${keyspace}/shards/0/v1/status`);

/** The groups of the node's replicas, without group 0. */
export const groupsOnDisk = ({ directory }: ClusterNode): number[] =>
  readdirSync(directory).flatMap((name) =>
    /^group-[1-9]\d*$/.test(name) ? [Number(name.slice(6))] : [],
  );

/** The nodes that have a directory of the keyspace although they should not, or the reverse. */
export const nodesInMove = (cluster: Cluster, { id, nodes }: KeyspaceInfo): ClusterNode[] =>
  cluster.nodes.filter(
    (node) => groupsOnDisk(node).includes(id) !== nodes.some((each) => each === node.id),
  );

/** Waits until exactly the wanted nodes vote and have directories. */
export function movesEnded(cluster: Cluster): Promise<KeyspaceInfo[]> {
  return until("all moves have ended", settledMs, async () => {
    const all = await keyspacesAt(cluster.node(1));
    const moving = all.filter(
      (each) => each.state !== "ready" || nodesInMove(cluster, each).length > 0,
    );
    if (moving.length === 0) return all;
    const paths = moving.map(({ name }) => `/v1/keyspaces/${name}`);
    throw new Error(
      JSON.stringify(await Promise.all(paths.map((path) => shown(cluster.node(1), path)))),
    );
  });
}

export interface LedKeyspace {
  readonly name: string;
  readonly leader: number;
}

/** Waits until all moves have ended, and no node leads two keyspaces more than another one. */
export async function leadersSpread(cluster: Cluster): Promise<LedKeyspace[]> {
  const all = await movesEnded(cluster);
  const led = async ({ name }: KeyspaceInfo): Promise<LedKeyspace> => {
    const { leaderId } = await shardStatusAt(cluster.node(1), name);
    return { name, leader: must(leaderId, `${name} has a leader`) };
  };
  return until("the leaders are spread evenly", settledMs, async () => {
    const found = await Promise.all(all.map(led));
    const counts = cluster.nodes.map(
      ({ id }) => found.filter(({ leader }) => leader === id).length,
    );
    if (Math.max(...counts) - Math.min(...counts) > 1) throw new Error(counts.join(" "));
    return found;
  });
}

/** Without load: the replicas of each keyspace have equal states at the same index, and so have the nodes of group 0. */
export async function assertReplicasAgree(cluster: Cluster): Promise<void> {
  for (const { name, nodes } of await movesEnded(cluster)) {
    const states = await until(
      `the replicas of ${name} are at the same index`,
      settledMs,
      async () => {
        const asked = await Promise.all(nodes.map((id) => shardStatusAt(cluster.node(id), name)));
        const areOwn = asked.every(({ nodeId }, at) => nodeId === nodes[at]);
        return areOwn && new Set(asked.map(({ appliedIndex }) => appliedIndex)).size === 1 && asked;
      },
    );
    const hashes = new Set(states.map(({ stateHash }) => stateHash));
    assert.is(hashes.size, 1, `the replicas of ${name} differ: ${[...hashes].join(", ")}`);
  }
  await cluster.assertSameState();
}

/** Writes 2 MB, so that a snapshot of the keyspace has several parts. */
export async function putBallast(node: ClusterNode, keyspace: string): Promise<void> {
  const body = new Uint8Array(250_000).fill(1);
  for (let at = 0; at < 8; at++) {
    await until(`a put to ${keyspace}`, settledMs, async () => {
      return (
        (await node.ask("PUT", `/keyspaces/${keyspace}/v1/kv/ballast/${at}`, { body })).status <=
        201
      );
    });
  }
}
