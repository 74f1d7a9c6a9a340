/** Replicas are damaged, differ or cannot catch up: `kv health`, an alert and the console say so. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { openSchema, prepareSaveMeta, saveMeta } from "../../storage/tables/schema.ts";
import { skipped } from "../harness/skipped.ts";
import {
  assertShown,
  badScenario,
  isSafe,
  noticeMs,
  recoverFirstNode,
  started,
  store,
} from "./bad-state-scene.ts";
import { Cluster, type ClusterNode, memberSpecOf } from "./cluster.ts";
import { kvOutput } from "./members-scene.ts";
import { databaseFile, filesOf, flipInFile, logFile, offsetsOf } from "./node-files.ts";
import { Remedy } from "./remedies.ts";
import { SmallDisk, whyNoSmallDisks } from "./small-disk.ts";
import { until } from "./wait.ts";

/** The shard comes first, because the metrics show nothing of it while `default` has no leader. */
const groups = [
  { keyspace: "mail", directory: "group-1" },
  { keyspace: "default", directory: "group-0" },
];

function fileIn(node: ClusterNode, directory: string, name: RegExp): string {
  const file = filesOf(node, name).find((path) => path.startsWith(join(node.directory, directory)));
  assert.ok(file, `${directory} has a file like ${name}`);
  return file;
}

badScenario("all logs are damaged, so the repair waits and no node leads", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  await started(scope, cluster);
  const marker = "the-damaged-value";
  for (const { keyspace, directory } of groups) {
    const path = `/keyspaces/${keyspace}/v1/kv/k`;
    // A damaged last entry could count as a write that the crash has cut short.
    for (const body of [marker, "later"]) {
      await until("a put", noticeMs, async () => {
        return (await cluster.node(1).ask("PUT", path, { body })).status <= 201;
      });
    }
    for (const node of cluster.nodes) {
      await until("the replica has the value", noticeMs, async () => {
        return (await node.ask("GET", `${path}?level=local`)).text === "later";
      });
    }
    await cluster.killAll();
    for (const node of cluster.nodes) {
      const file = fileIn(node, directory, logFile);
      flipInFile(file, ...offsetsOf(file, marker));
    }
    cluster.startAll();
    await assertShown(scope, cluster, {
      cause: "repairing",
      keyspaces: [keyspace],
      nodes: [1, 2, 3],
      line: new RegExp(
        `^warning: keyspaces? ${keyspace}.*: damaged data on nodes 1, 2, 3, and no voter`,
      ),
      alert: "KvCopyMissing",
    });
    await assertShown(scope, cluster, {
      cause: "no_leader",
      keyspaces: [keyspace],
      nodes: [1, 2, 3],
      line: new RegExp(`^problem: keyspaces? ${keyspace}.*: no leader among nodes 1, 2, 3$`),
      alert: "KvShardDown",
    });
    if (keyspace === "default") {
      await recoverFirstNode(cluster, remedy);
      await remedy.run("missing", "--from-node", { NAME: "mail", ID: "1" });
    } else {
      await remedy.byHand(["no_leader", "repairing"], "away", async () => {
        for (const node of cluster.nodes.slice(1)) {
          await node.stop();
          remedy.moveAway(node, directory);
          node.start();
        }
      });
      await remedy.run("lost", "--from-node", { NAME: keyspace, ID: "1" });
    }
    await remedy.assertEnded("no_leader", "repairing", "lost");
  }
});

badScenario("two replicas differ, and the third cannot decide", async (scope) => {
  const driver = await loadSqlite();
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  await started(scope, cluster);
  await store(cluster.node(1), 1);
  await cluster.node(1).mustPut("k", "v");
  await cluster.node(3).kill();
  const odd = cluster.node(2);
  for (const { keyspace, directory } of groups) {
    await odd.stop();
    const database = driver.open(fileIn(odd, directory, databaseFile));
    const meta = openSchema(database);
    saveMeta(prepareSaveMeta(database), { ...meta, entryChain: (meta.entryChain ^ 1) >>> 0 });
    database.close();
    odd.start();
    await assertShown(scope, cluster, {
      cause: "differs",
      keyspaces: [keyspace],
      nodes: [1, 2],
      line: new RegExp(`^problem: keyspaces? ${keyspace}.* rejected, .* nodes 1, 2 differs`),
      alert: "KvDataDiffers",
    });
  }
  await remedy.byHand("differs", "start the nodes", () => cluster.startAll());
  await remedy.assertEnded("differs");
});

badScenario(
  "a replica with a damaged directory does not run, and no node can replace it",
  async (scope) => {
    const cluster = await Cluster.prepare(scope);
    const remedy = new Remedy(scope, cluster);
    await started(scope, cluster);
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

badScenario("a voter stays behind, because no snapshot fits on its disk", async (scope) => {
  const why = whyNoSmallDisks(scope);
  if (why !== null) return skipped(why);
  const cluster = await Cluster.prepare(scope, { flags: ["--snapshot-entries", "10"] });
  const remedy = new Remedy(scope, cluster);
  const [node, poor] = [cluster.node(1), cluster.node(3)];
  const disk = new SmallDisk(scope, poor, 320 << 20);
  await started(scope, cluster);
  await poor.stop();
  await store(node, 56);
  await store(node, 56, "default");
  disk.fill(40 << 20);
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
    line: /^warning: keyspaces default, mail: the replica on node 3 has not caught up yet$/,
  });
  await remedy.byHand(["no_room_for_snapshot", "replica_behind"], "free space", () => disk.empty());
  await until("node 3 has caught up", noticeMs, () => isSafe(poor));
  await remedy.assertEnded("no_room_for_snapshot", "replica_behind");
});

test.run();
