/** Cuts directions of the links between three simulated nodes, and compares health with what the replicas have stored. */

import * as assert from "uvu/assert";
import type { KeyspaceCluster } from "../../../lab/keyspace-cluster.ts";
import type { Lab } from "../../../lab/lab.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { checkOn, processOf, serverOf, tell } from "./scene.ts";

export type Direction = readonly [from: number, to: number];

const ids = [1, 2, 3];
export const directions = ids.flatMap((from) =>
  ids.flatMap((to): Direction[] => (from === to ? [] : [[from, to]])),
);

/** A silent member counts as down within this time. */
export const noticeMs = 16_000;

/** The sender cannot dial, so it has no connection. The connection of the other direction stays. */
export function cut(cluster: KeyspaceCluster, cuts: readonly Direction[]): void {
  for (const [from, to] of cuts) {
    cluster.network.link(nodeId(from), nodeId(to)).downUntilMs = Infinity;
    cluster.machine(from).disconnect(nodeId(to), 1);
  }
}

export async function restart(lab: Lab, restarted: readonly number[]): Promise<void> {
  const nodes = lab.nodes.filter(({ id }) => restarted.includes(id));
  for (const node of nodes) node.kill();
  await lab.sleep(100);
  for (const node of nodes) node.start();
}

function keeperOf(cluster: KeyspaceCluster, id: number, group: number) {
  const process = processOf(cluster, id);
  return group === 0 ? process.cluster : process.replicas.at(group);
}

/** Writes to each group through each node. Returns the replicas that then lack a committed entry. */
async function replicasBehind(lab: Lab, cluster: KeyspaceCluster) {
  const all = [0, 1].flatMap((group) =>
    ids.map((id) => ({ id, group, keeper: keeperOf(cluster, id, group) })),
  );
  for (const { id, keeper } of all)
    void serverOf(cluster, id).run(async () => keeper?.store.put("key", new Uint8Array()));
  await lab.sleep(500);
  const commits = all.map(({ group, keeper }) => [group, keeper?.replica?.info.commitIndex ?? 0]);
  await lab.sleep(2_000);
  return all.filter(({ group, keeper }) =>
    commits.some(([of, index = 0]) => of === group && index > (keeper?.replica?.appliedIndex ?? 0)),
  );
}

/** Each node is asked for the first time, because a finding must not need an earlier question. Returns the number of comparisons. */
export async function assertHealthTells(
  cuts: readonly Direction[],
  restarted: readonly number[],
): Promise<number> {
  let compared = 0;
  await tell({ shards: 1 }, async (lab, cluster) => {
    cut(cluster, cuts);
    await restart(lab, restarted);
    await lab.sleep(noticeMs);
    const behind = await replicasBehind(lab, cluster);
    for (const asked of ids) {
      const { findings } = await checkOn(cluster, asked);
      const scene = `cuts ${JSON.stringify(cuts)}, node ${asked}`;
      assert.is(findings.length > 0, cuts.length > 0, `${scene}: ${findings.length} findings`);
      const serves = (group: number) => keeperOf(cluster, asked, group)?.store.notReady === null;
      if (!serves(0) && !serves(1)) continue;
      for (const { id, group } of behind) {
        const own = findings.filter(({ place }) => place?.shard?.group === group);
        const isNamed = own.some(({ nodes }) => nodes.includes(nodeId(id)));
        assert.ok(isNamed, `${scene}: no finding names node ${id} for group ${group}`);
        compared++;
      }
    }
  });
  return compared;
}
