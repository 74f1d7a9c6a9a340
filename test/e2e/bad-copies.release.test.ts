/** A replica does not run or cannot catch up, so a copy is missing: `kv health`, an alert and the console say so. */

import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import {
  assertShown,
  badScenario,
  fileIn,
  isSafe,
  noticeMs,
  started,
  store,
} from "./bad-state-scene.ts";
import { Cluster, type ClusterNode, memberSpecOf } from "./cluster.ts";
import { shardStatusAt } from "./keyspaces.ts";
import { kvOutput } from "./members-scene.ts";
import { Remedy } from "./remedies.ts";
import { SmallDisk, whyNoSmallDisks } from "./small-disk.ts";
import { until } from "./wait.ts";

badScenario(
  "a replica with a damaged directory does not run, and no node can replace it",
  async (scope) => {
    const cluster = await Cluster.prepare(scope);
    const remedy = new Remedy(scope, cluster);
    await started(cluster);
    const node = cluster.node(3);
    await node.stop();
    writeFileSync(fileIn(node, "group-1", /^identity$/), "damaged");
    node.start();
    await assertShown(scope, cluster, {
      cause: "directory",
      keyspaces: [],
      nodes: [3],
      line: /^warning: node 3: .*group-1/,
      alert: "KvShardDirectory",
    });
    await assertShown(scope, cluster, {
      cause: "replica_stopped",
      keyspaces: ["mail"],
      nodes: [3],
      line: /^warning: keyspace mail: the replica on node 3 does not run$/,
      alert: "KvCopyMissing",
    });
    assert.not(await isSafe(cluster.node(1)));
    await remedy.byHand(["directory", "replica_stopped"], "away", () => {
      remedy.moveAway(node, "group-1");
    });
    await remedy.assertEnded("directory", "replica_stopped");

    await until("node 3 votes again", noticeMs, () => isSafe(node));
    await until("self-repair is on", noticeMs, () =>
      kvOutput(scope, [node], "repair", "--after", "5s"),
    );
    await node.kill();
    await assertShown(scope, cluster, {
      cause: "repair_waits",
      keyspaces: [],
      nodes: [3],
      line: /^warning: node 3: the repair of keyspace mail waits, because/,
      alert: "KvRepairWaits",
    });
    const added = await cluster.newMachine(4);
    await remedy.byHand("repair_waits", "start a new node", () => added.start());
    await remedy.run("repair_waits", "member add", { MEMBER: memberSpecOf(added) });
    await remedy.assertEnded("repair_waits", "node_down");
  },
);

/** Stores 56 MB, and waits until a node that is down needs a snapshot. A leader keeps its log for such a node at first. */
async function storeBeyondLog(cluster: Cluster, keyspace: string): Promise<void> {
  const statusAt = (node: ClusterNode) => shardStatusAt(node, keyspace);
  await store(cluster.node(1), 1, keyspace);
  const { lastLogIndex } = await until("a status", noticeMs, () => statusAt(cluster.node(1)));
  await store(cluster.node(1), 56, keyspace);
  for (const node of cluster.running) {
    await until(`node ${node.id} has compacted the log of ${keyspace}`, noticeMs, async () => {
      return (await statusAt(node)).firstLogIndex > lastLogIndex + 1;
    });
  }
}

badScenario("a voter stays behind, because no snapshot fits on its disk", async (scope) => {
  const why = whyNoSmallDisks(scope);
  if (why !== null) return skipped(why);
  const cluster = await Cluster.prepare(scope, { flags: ["--snapshot-entries", "10"] });
  const remedy = new Remedy(scope, cluster);
  const poor = cluster.node(3);
  const disk = new SmallDisk(scope, poor, 320 << 20);
  await started(cluster);
  await poor.stop();
  for (const keyspace of ["mail", "default"]) await storeBeyondLog(cluster, keyspace);
  // The disk is low below 40 MiB, an eighth of the disk. A snapshot needs 84 MB.
  disk.fill(60 << 20);
  poor.start();
  const state = { keyspaces: ["default", "mail"], nodes: [3], alert: "KvCopyMissing" } as const;
  await assertShown(scope, cluster, {
    ...state,
    cause: "no_room_for_snapshot",
    line: /^warning: keyspaces default, mail: node 3 has no room for a copy/,
  });
  await assertShown(scope, cluster, {
    ...state,
    cause: "replica_behind",
    line: /^warning: keyspaces default, mail: the replica on node 3 has not caught up: .* had no room$/,
  });
  await remedy.byHand(["no_room_for_snapshot", "replica_behind"], "free space", () => disk.empty());
  await until("node 3 has caught up", noticeMs, () => isSafe(poor));
  await remedy.assertEnded("no_room_for_snapshot", "replica_behind");
});

test.run();
