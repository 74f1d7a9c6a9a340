/** Replicas are damaged or differ: `kv health`, an alert and the console say so. */

import { test } from "uvu";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { openSchema, prepareSaveMeta, saveMeta } from "../../storage/tables/schema.ts";
import {
  assertShown,
  badScenario,
  fileIn,
  noticeMs,
  recoverFirstNode,
  started,
  store,
} from "./bad-state-scene.ts";
import { Cluster } from "./cluster.ts";
import { databaseFile, flipInFile, logFile, offsetsOf } from "./node-files.ts";
import { Remedy } from "./remedies.ts";
import { until } from "./wait.ts";

/** The shard comes first, because the metrics show nothing of it while `default` has no leader. */
const groups = [
  { keyspace: "mail", directory: "group-1" },
  { keyspace: "default", directory: "group-0" },
];

badScenario("all logs are damaged, so the repair waits and no node leads", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  await started(cluster);
  // A node that is killed before its first checkpoint restarts without features, so it asks no other node for a report.
  const { commitIndex } = await cluster.node(1).status();
  for (const node of cluster.nodes) {
    await until("a checkpoint", noticeMs, async () => {
      return (await node.status()).snapshotIndex >= commitIndex;
    });
  }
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
  await started(cluster);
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

test.run();
