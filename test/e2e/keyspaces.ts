/** The keyspaces of a cluster of real processes: where their replicas are, and whether these agree. */

import { readdirSync } from "node:fs";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import type {
  KeyspaceDetails,
  KeyspaceInfo,
  KeyspaceSettings,
  ShardSettings,
} from "../../server/store/keyspaces.ts";
import { patience } from "../faults/form.ts";
import { formationMs, type Cluster, type ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";
import { until } from "./wait.ts";

/** How long all moves may take after the last fault, and the leaders' return to their planned nodes. */
const settledMs = 30_000;

/** For a look during faults, when the node may be frozen. */
export const glanceMs = 1_000;

async function shown<Answer>(
  node: ClusterNode,
  path: string,
  timeoutMs = patience * 2_000,
): Promise<Answer> {
  const answer = await node.ask("GET", path, { timeoutMs });
  if (answer.status !== 200) throw new Error(`${path}: ${answer.status} ${answer.text}`);
  return answer.json() as Answer;
}

/** Starts a command, whose words are separated by spaces, with node 1 as its endpoint. */
export const kvProcessAt = (
  scope: Scope,
  all: Cluster,
  line: string,
  environment: Record<string, string>,
) =>
  new KvProcess(scope, {
    name: `kv ${line}`,
    command: [...commandLineOf("executable"), ...line.split(" ")],
    input: "pipe",
    environment: { KV_ENDPOINTS: `127.0.0.1:${all.node(1).httpPort}`, ...environment },
  });

/** Resolves to the exit code and the output of a command. */
export async function outcomeAt(
  scope: Scope,
  all: Cluster,
  line: string,
  { input = "", ...environment }: Record<string, string> = {},
) {
  const child = kvProcessAt(scope, all, line, environment);
  child.write(input);
  child.endInput();
  const { code } = await child.endsWithin(formationMs);
  return `${code} ${child.stdout}${child.stderr}`;
}

export const keyspacesAt = async (node: ClusterNode, timeoutMs?: number): Promise<KeyspaceInfo[]> =>
  (await shown<{ keyspaces: KeyspaceInfo[] }>(node, "/v1/keyspaces", timeoutMs)).keyspaces;

/** Creates a keyspace as an operator does, and waits until it is ready. */
export async function createKeyspaceAt(
  node: ClusterNode,
  wanted: KeyspaceSettings & ShardSettings & { readonly name: string },
): Promise<void> {
  const question = {
    headers: { "content-type": "application/json" },
    body: JSON.stringify(wanted),
  };
  await until(`the keyspace ${wanted.name} is ready`, settledMs, async () => {
    const found = (await keyspacesAt(node)).find(({ name }) => name === wanted.name);
    if (found !== undefined) return found.state === "ready";
    const answer = await node.ask("POST", "/v1/keyspaces", question);
    if (answer.status > 202) throw new Error(answer.text);
    return answer.status === 201;
  });
}

export const shardsAt = async (node: ClusterNode, keyspace: string) =>
  (await shown<KeyspaceDetails>(node, `/v1/keyspaces/${keyspace}`)).shards;

/** A node with a replica in good order describes its own. */
export const shardStatusAt = (
  node: ClusterNode,
  keyspace: string,
  shard = 0,
  timeoutMs?: number,
): ReturnType<ClusterNode["status"]> =>
  shown(node, `/keyspaces/${keyspace}/shards/${shard}/v1/status`, timeoutMs);

/** The groups of the node's replicas, without group 0. */
export const groupsOnDisk = ({ directory }: ClusterNode): number[] =>
  readdirSync(directory).flatMap((name) =>
    /^group-[1-9]\d*$/.test(name) ? [Number(name.slice(6))] : [],
  );

/** The nodes that have a directory of the keyspace although they should not, or the reverse. */
export const nodesInMove = (
  cluster: Cluster,
  { id, nodes, shardCount = 1 }: KeyspaceInfo,
): ClusterNode[] =>
  cluster.nodes.filter((node) => {
    const hasOne = groupsOnDisk(node).some((group) => group >= id && group < id + shardCount);
    return hasOne !== nodes.some((each) => each === node.id);
  });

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

/** Without load: the replicas of each shard have equal states at the same index, and so have the nodes of group 0. */
export async function assertReplicasAgree(cluster: Cluster): Promise<void> {
  for (const { name } of await movesEnded(cluster)) {
    const shards = await until(`the shards of ${name}`, settledMs, () =>
      shardsAt(cluster.node(1), name),
    );
    for (const { shard, replicas } of shards) {
      const subject = `the replicas of ${name}, shard ${shard},`;
      const states = await until(`${subject} are at the same index`, settledMs, async () => {
        const asked = await Promise.all(
          replicas.map(({ node }) => shardStatusAt(cluster.node(node), name, shard)),
        );
        const areOwn = asked.every(({ nodeId }, at) => nodeId === replicas[at]?.node);
        return areOwn && new Set(asked.map(({ appliedIndex }) => appliedIndex)).size === 1 && asked;
      });
      const hashes = new Set(states.map(({ stateHash }) => stateHash));
      assert.is(hashes.size, 1, `${subject} differ: ${[...hashes].join(", ")}`);
    }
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
