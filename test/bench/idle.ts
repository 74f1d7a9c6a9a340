/** What nodes take that nobody asks for anything. */

import type { BenchCluster, Running } from "./cluster.ts";
import { cpuUs, familyOf } from "./processor-time.ts";

/** Work that was left over ends in this time. */
const restSeconds = 20;
const idleSeconds = 20;

const pause = (seconds: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, 1_000 * seconds));

/** Waits until everything that was written is in the databases. */
export async function settled(cluster: BenchCluster): Promise<void> {
  for (const node of cluster.nodes) {
    await cluster.until(async () => {
      const { appliedIndex, snapshotIndex } = await cluster.status(node);
      return snapshotIndex >= appliedIndex ? true : null;
    }, 300_000);
  }
}

/** Percent of one core that each node takes with all processes that it has started. */
export async function idleShares(cluster: BenchCluster): Promise<number[]> {
  await settled(cluster);
  return idleSharesAfterRest(cluster);
}

/** Like `idleShares`, but for nodes with keys that expire. Their logs get time stamps, so they never settle. */
export async function idleSharesAfterRest(cluster: BenchCluster): Promise<number[]> {
  await pause(restSeconds);
  const spent = (node: Running): number => cpuUs(familyOf(node.process.pid ?? 0));
  const before = cluster.nodes.map(spent);
  await pause(idleSeconds);
  return cluster.nodes.map((node, i) => (spent(node) - (before[i] ?? 0)) / idleSeconds / 1e4);
}
