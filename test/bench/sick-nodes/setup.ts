/** Prepares and queries the clusters of the table and of the control. */

import { execFileSync } from "node:child_process";
import { kvExecutable, type BenchCluster, type Running } from "../cluster.ts";

export const benchKeyspace = "s";
export const shardPrefixes = [0, 1, 2].map(
  (shard) => `/keyspaces/${benchKeyspace}/shards/${shard}`,
);
const setupMs = 60_000;

export const endpointOf = ({ httpPort }: Running): string => `127.0.0.1:${httpPort}`;

export async function jsonAt<T>(node: Running, path: string): Promise<T> {
  const signal = AbortSignal.timeout(10_000);
  const response = await fetch(`http://${endpointOf(node)}${path}`, { signal });
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return (await response.json()) as T;
}

export function runCommand({ nodes }: BenchCluster, line: string): void {
  const endpoints = nodes.map(endpointOf).join(",");
  execFileSync(kvExecutable, [...line.split(" "), "--endpoints", endpoints], { stdio: "pipe" });
}

export async function untilAllReady(cluster: BenchCluster): Promise<void> {
  for (const node of cluster.nodes) await cluster.until(() => jsonAt(node, "/readyz"), setupMs);
}

/** Creates three shards on three nodes. Resolves when all replicas vote, and each node leads one shard. */
export async function createShards(cluster: BenchCluster): Promise<void> {
  runCommand(cluster, `keyspace create ${benchKeyspace} --shards 3`);
  const node = await cluster.leader();
  await cluster.until(async () => {
    await jsonAt(node, "/safez");
    const all = await Promise.all(
      shardPrefixes.map((prefix) =>
        jsonAt<{ leaderId: number | null }>(node, `${prefix}/v1/status`),
      ),
    );
    return new Set(all.flatMap(({ leaderId }) => leaderId ?? [])).size === 3 || null;
  }, setupMs);
}
