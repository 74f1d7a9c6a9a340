/** Links, replicas or keys are not where they should be: `kv health`, an alert and the console say so. */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ProxyNetwork } from "../faults/network.ts";
import {
  assertShown,
  badScenario,
  consoleOf,
  isSafe,
  noticeMs,
  started,
} from "./bad-state-scene.ts";
import { Cluster, memberSpecOf } from "./cluster.ts";
import { kvOutput, kvTo } from "./members-scene.ts";
import { Remedy } from "./remedies.ts";
import { until } from "./wait.ts";

badScenario("two voters cannot reach each other", async (scope) => {
  const cluster = await Cluster.prepare(scope, { behindProxies: true });
  const remedy = new Remedy(scope, cluster);
  const network = await ProxyNetwork.start(scope, cluster);
  await started(cluster);
  const node = cluster.node(1);
  // The metrics come from the leader, and only node 1 will reach both others.
  await until("node 1 leads", noticeMs, () => kvOutput(scope, [node], "transfer", "1"));
  const links = [network.link(2, 3), network.link(3, 2)];
  for (const link of links) link.set({ isCut: true });
  await assertShown(scope, cluster, {
    cause: "link_down",
    keyspaces: ["default", "mail"],
    nodes: [2, 3],
    line: /^warning: keyspaces default, mail: nodes 2, 3 cannot all reach each other/,
    alert: "KvCopyMissing",
  });
  assert.not(await isSafe(node));
  await remedy.byHand("link_down", "repair the network", () => {
    for (const link of links) link.set({ isCut: false });
  });
  await remedy.assertEnded("link_down");
});

badScenario("a zone has most replicas, and a shard has most keys", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  for (const node of cluster.nodes) node.flags = ["--zone", node.id === 3 ? "far" : "near"];
  await started(cluster);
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
  const file = join(scope.temporaryDirectory(), "keys");
  const values = { NAME: "shop", NEW: "deep", COUNT: "2", DEPTH: "2", FILE: file };
  await remedy.run("skew", "keyspace create", values);
  await remedy.run("skew", "export", values);
  await remedy.run("skew", "import", values);
  await remedy.run("skew", "keyspace delete", values);
  await until("the keys of the copy are counted", noticeMs, async () => {
    const { shards } = (await node.ask("GET", "/v1/keyspaces/deep")).json();
    return (shards as { keys: number }[]).reduce((sum, { keys }) => sum + keys, 0) === 200;
  });
  await remedy.assertEnded("skew");

  const added = await cluster.newMachine(4);
  const flags = ["--zone", "third"];
  await remedy.byHand("concentrated", "start a new node", () => added.start({ flags }));
  await remedy.run("concentrated", "member add", { MEMBER: memberSpecOf(added) });
  await until("node 4 is ready", noticeMs, () => added.isReady());
  await remedy.run("concentrated", "rebalance");
  await remedy.assertEnded("concentrated");
});

badScenario("a shard cannot form, because a node has a damaged directory of it", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  await started(cluster);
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
  await remedy.byHand("forming", "away", () => remedy.moveAway(late, "group-2"));
  await remedy.assertEnded("forming");
});

badScenario("the console shows why self-repair waits, and then its decision", async (scope) => {
  const cluster = await Cluster.prepare(scope, { size: 4, founders: 3 });
  await started(cluster);
  const node = cluster.node(1);
  cluster.node(4).start();
  await cluster.join(cluster.node(4));
  const kv = (line: string) =>
    until(line, noticeMs, () => kvOutput(scope, [node], ...line.split(" ")));
  await kv("repair --after 5s");
  await kv("member maintenance 3");
  await cluster.node(3).kill();
  const page = await consoleOf(scope, node);
  await page
    .getByText("its repair waits until its maintenance ends")
    .waitFor({ timeout: noticeMs });
  await kv("member maintenance 3 --undo");
  for (const text of ["keyspace mail move to node 4", "node 4 takes over its vote in default"])
    await page.getByText(text).waitFor({ timeout: noticeMs });
});

test.run();
