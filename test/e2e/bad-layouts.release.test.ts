/** Links, replicas or keys are not where they should be: `kv health`, an alert and the console say so. */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ProxyNetwork } from "../faults/network.ts";
import { assertShown, badScenario, isSafe, noticeMs, started } from "./bad-state-scene.ts";
import { Cluster } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { kvOutput, kvTo } from "./members-scene.ts";
import { KvProcess } from "./process.ts";
import { until } from "./wait.ts";

badScenario("two voters cannot reach each other", async (scope) => {
  const cluster = await Cluster.prepare(scope, { behindProxies: true });
  const network = await ProxyNetwork.start(scope, cluster);
  await started(scope, cluster);
  const node = cluster.node(1);
  // The metrics come from the leader, and only node 1 will reach both others.
  await until("node 1 leads", noticeMs, () => kvOutput(scope, [node], "transfer", "1"));
  for (const link of [network.link(2, 3), network.link(3, 2)]) link.set({ isCut: true });
  await assertShown(scope, cluster, {
    cause: "link_down",
    keyspaces: ["default", "mail"],
    nodes: [2, 3],
    line: /^warning: keyspaces default, mail: nodes 2, 3 cannot all reach each other/,
    alert: "KvCopyMissing",
  });
  assert.not(await isSafe(node));
});

badScenario("a zone has most replicas, and a shard has most keys", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  for (const node of cluster.nodes) node.flags = ["--zone", node.id === 3 ? "far" : "near"];
  await started(scope, cluster);
  const node = cluster.node(1);
  await assertShown(scope, cluster, {
    cause: "concentrated",
    keyspaces: ["mail"],
    nodes: [1, 2],
    line: /^warning: keyspace mail: zone near has a majority of the replicas; use three zones$/,
    alert: "KvShardAtRisk",
  });

  await until("the keyspace exists", noticeMs, () =>
    kvOutput(scope, [node], ..."keyspace create shop --shards 2 --shard-depth 1".split(" ")),
  );
  for (let at = 0; at < 200; at++) {
    await until("a put", noticeMs, async () => {
      return (
        (await node.ask("PUT", `/keyspaces/shop/v1/kv/users/${at}`, { body: "v" })).status <= 201
      );
    });
  }
  await assertShown(scope, cluster, {
    cause: "skew",
    keyspaces: ["shop"],
    nodes: [1, 2, 3],
    line: /^warning: keyspace shop: shard \d \(nodes 1, 2, 3\) has 100 % of the keys/,
    alert: "KvShardAtRisk",
  });
});

badScenario("a shard cannot form, because a node has a damaged directory of it", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  await started(scope, cluster);
  const [node, late] = [cluster.node(1), cluster.node(3)];
  await late.stop();
  const directory = join(late.directory, "group-2");
  mkdirSync(directory);
  writeFileSync(join(directory, "identity"), "damaged");
  late.start();
  await until("the keyspace is in the catalog", noticeMs, async () => {
    const { error } = await kvTo(scope, [node], "keyspace", "create", "shop");
    if ((await node.ask("GET", "/v1/keyspaces/shop")).status !== 200) throw new Error(error);
    return true;
  });
  await assertShown(scope, cluster, {
    cause: "forming",
    keyspaces: ["shop"],
    nodes: [3],
    line: /^problem: keyspace shop: still forming; waiting for node 3$/,
    alert: "KvShardDown",
  });
});

badScenario("default has two voters beside a learner", async (scope) => {
  const cluster = await Cluster.prepare(scope, { founders: 2 });
  cluster.startAll();
  await until("node 1 is ready", noticeMs, () => cluster.node(1).isReady());
  await cluster.join(cluster.node(3));
  await assertShown(scope, cluster, {
    cause: "too_few_replicas",
    keyspaces: ["default"],
    nodes: [1, 2],
    line: /^warning: keyspace default: only 2 voters \(nodes 1, 2\), .* kv member promote$/,
    alert: "KvCopyMissing",
  });
});

badScenario("a keyspace is missing after a recovery", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  await started(scope, cluster);
  await cluster.stopAll();
  const node = cluster.node(1);
  const words = ["recover", "--nodeid", "1", "--data-dir", cluster.dataDirectory, "--force"];
  const command = [...commandLineOf("executable"), ...words];
  const recovery = new KvProcess(scope, { name: "kv recover", command });
  assert.is((await recovery.endsWithin(noticeMs)).code, 0, recovery.stderr);
  node.start();
  await assertShown(scope, cluster, {
    cause: "missing",
    keyspaces: ["mail"],
    nodes: [1],
    line: /^problem: keyspace mail: missing in this cluster; .* node 1 has the newest copy$/,
    alert: "KvShardDown",
  });
});

test.run();
