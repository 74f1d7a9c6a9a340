/** Slow disks for the clusters of `test/e2e`. */

import { mkdirSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import type { Cluster, ClusterNode } from "../../e2e/cluster.ts";
import type { Scope } from "../../e2e/scope.ts";
import { SlowDisk } from "./slow-disk.ts";

/** Gives each node a disk with ample room for `dataMb`, at full speed. Call it before the nodes start. */
export async function mountDisks(
  scope: Scope,
  cluster: Cluster,
  dataMb: number,
): Promise<SlowDisk[]> {
  mkdirSync(cluster.dataDirectory, { recursive: true });
  const disks: SlowDisk[] = [];
  for (const node of cluster.nodes) {
    const disk = await SlowDisk.mount(8 + Math.ceil((4 * dataMb) / 1_000));
    scope.onEnd(() => disk.unmount());
    disk.discardFreedBlocks();
    const directory = join(disk.directory, "node");
    mkdirSync(directory);
    symlinkSync(directory, node.directory);
    // The nodes of `test/e2e` inherit no variable of kv.
    const warmUp = process.env["KV_WARM_UP"];
    if (warmUp !== undefined) node.environment["KV_WARM_UP"] = warmUp;
    disks.push(disk);
  }
  return disks;
}

/** The length of the longest database file. */
export const databaseMb = (nodes: readonly ClusterNode[]): number =>
  Math.max(
    ...nodes.map(({ directory }) => statSync(join(directory, "group-0/state.sqlite")).size),
  ) / 1e6;
