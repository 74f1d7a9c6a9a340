/** A cluster with short logs, and a follower that falls behind them. */

import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { shared } from "./scope.ts";
import { until } from "./wait.ts";

export const shortLogFlags = ["--snapshot-entries", "200", "--snapshot-bytes", String(4 << 20)];
const value = "x".repeat(60_000);
export const snapshotCatchUpMs = 60_000;
/**
 * Fewer than are written: the log may become as large as the state while a follower seems to lag, which is so for
 * ten seconds after it was killed.
 */
const keyCount = 200;

async function write(node: ClusterNode, count: number): Promise<void> {
  for (let from = 0; from < count; from += 20) {
    const keys = Array.from({ length: 20 }, (_, i) => `large-${(from + i) % keyCount}`);
    await Promise.all(keys.map((key) => node.mustPut(key, value)));
  }
}

/** Stops a follower and writes until the others have compacted what it lacks. */
export async function leaveBehind(
  cluster: Cluster,
): Promise<{ readonly down: ClusterNode; readonly lastLogIndex: number }> {
  const [down] = await cluster.followers();
  if (down === undefined) throw new Error("there are followers");
  const { lastLogIndex } = await down.status();
  await down.kill();
  const leader = await cluster.leader();
  await write(leader, 300);
  await until("the log is compacted", 10_000, async () => {
    const { firstLogIndex } = await leader.status();
    return firstLogIndex > lastLogIndex + 1;
  });
  return { down, lastLogIndex };
}

/** The tests of a file use this cluster, one after the other. */
export const sharedShortLogCluster = () =>
  shared((scope) => Cluster.start(scope, { flags: shortLogFlags }));

export const bytesOnDisk = (path: string): number => (existsSync(path) ? statSync(path).size : 0);
export const groupFile = (node: ClusterNode, name: string): string =>
  join(node.directory, "group-0", name);

/** Bytes that a node has made into a state of a snapshot that comes. */
export const receivedBy = (node: ClusterNode): number =>
  bytesOnDisk(groupFile(node, "state.sqlite-incoming"));

export async function assertNothingLeft(cluster: Cluster): Promise<void> {
  for (const node of cluster.nodes) {
    const files = readdirSync(join(node.directory, "group-0"));
    const rest = files.filter((name) => /incoming|before/.test(name));
    assert.equal(rest, [], `on node ${node.id}`);
    assert.is(receivedBy(node), 0);
  }
}
