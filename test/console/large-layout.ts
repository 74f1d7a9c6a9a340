/** An answer of `GET /v1/keyspaces?details` for a cluster that is too large to start in a test. */

import type { ReplicaLayout } from "../../console/shard-grid.ts";

/** 64 nodes in three zones, and two keyspaces of 64 shards. Node 5 is down, and the first shard moves. */
export function largeLayout(zones = ["a", "b", "c"]): ReplicaLayout {
  const nodes = Array.from({ length: 64 }, (_, at) => {
    return { id: at + 1, zone: zones[at % 3] ?? null, isUp: at !== 4, isDrained: at === 0 };
  });
  const replica = (node: number, role: string) => {
    const known =
      node === 5
        ? { role: "down", lag: 1_200, bytes: null }
        : { role, lag: 0, bytes: 9e8 + node * 1e7 };
    return { node, isWanted: true, ...known };
  };
  const shards = nodes.map(({ id }, shard) => {
    const ids = [id, (id % 64) + 1, ((id + 1) % 64) + 1];
    const leader = id === 5 ? 6 : id;
    const replicas = ids.map((node) => replica(node, node === leader ? "leader" : "follower"));
    return { shard, leader, hasMajority: true, replicas };
  });
  const replicas = [
    { ...replica(1, "leader"), isWanted: false },
    ...[replica(2, "follower"), replica(3, "follower"), { ...replica(4, "learner"), lag: 52_000 }],
  ];
  return {
    nodes,
    keyspaces: [
      {
        name: "mail",
        state: "moving",
        maxBytes: 64e9,
        shards: shards.with(0, { shard: 0, leader: 1, hasMajority: true, replicas }),
      },
      { name: `shop-${"eu-west-".repeat(7)}1`, state: "ready", maxBytes: null, shards },
    ],
    moves: [{ keyspace: "mail", shard: 0, from: [1], to: [4], obstacle: null }],
    problems: [],
    warnings: ["keyspace mail: fewer copies, because node 5 is down"],
  };
}
