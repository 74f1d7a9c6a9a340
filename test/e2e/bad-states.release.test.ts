/** Nodes are down or lost, or space is short: `kv health`, an alert and the console say so. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import {
  assertShown,
  badScenario,
  isSafe,
  noticeMs,
  scrapedSeries,
  started,
  store,
} from "./bad-state-scene.ts";
import { Cluster } from "./cluster.ts";
import { kvOutput } from "./members-scene.ts";
import { SmallDisk, whyNoSmallDisks } from "./small-disk.ts";
import { until } from "./wait.ts";

badScenario("a node is down, then a majority, and then their data is lost", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  await started(scope, cluster);
  const keyspaces = ["default", "mail"];
  await cluster.node(3).kill();
  await assertShown(scope, cluster, {
    cause: "node_down",
    keyspaces,
    nodes: [3],
    line: /^warning: keyspaces default, mail: fewer copies, because node 3 is down$/,
    alert: "KvCopyMissing",
  });
  assert.not(await isSafe(cluster.node(1)));
  assert.ok(await cluster.node(1).isReady());

  await cluster.node(2).kill();
  await assertShown(scope, cluster, {
    cause: "no_majority",
    keyspaces: ["default"],
    nodes: [2, 3],
    line: /^problem: keyspaces default, mail: no majority, because nodes 2, 3 are down$/,
    alert: "KvShardDown",
  });

  for (const id of [2, 3]) {
    cluster.node(id).wipe();
    cluster.node(id).start();
  }
  await assertShown(scope, cluster, {
    cause: "lost",
    keyspaces: ["default"],
    nodes: [2, 3],
    line: /^problem: keyspace default: .* nodes 2, 3 are lost or damaged; see kv recover$/,
    alert: "KvShardDown",
  });
});

badScenario("a shard is down and then lost, while default serves", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  cluster.startAll();
  await cluster.whole(noticeMs);
  await cluster.node(3).stop();
  cluster.node(3).start({ flags: ["--zone", "far"] });
  await until("the keyspace exists", noticeMs, () =>
    kvOutput(scope, cluster.nodes, ..."keyspace create mail --replicas 1 --zones far".split(" ")),
  );
  await store(cluster.node(1), 1);
  await cluster.node(3).kill();
  await assertShown(scope, cluster, {
    cause: "no_majority",
    keyspaces: ["mail"],
    nodes: [3],
    line: /^problem: keyspace mail: no majority, because node 3 is down$/,
    alert: "KvShardDown",
  });

  cluster.node(3).wipe();
  cluster.node(3).start({ flags: ["--zone", "far"] });
  await assertShown(scope, cluster, {
    cause: "lost",
    keyspaces: ["mail"],
    nodes: [3],
    line: /^problem: keyspace mail: no majority, because the replicas of node 3 are lost/,
    alert: "KvShardDown",
  });
  await until("the list shows the loss", noticeMs, async () =>
    (await kvOutput(scope, [cluster.node(1)], "keyspace", "list")).startsWith("mail: lost, "),
  );
  assert.not(await isSafe(cluster.node(1)));
});

badScenario("a shard is above its quota, and then lacks a replica", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  await started(scope, cluster);
  const node = cluster.node(1);
  await store(node, 3);
  await kvOutput(scope, [node], "keyspace", "set", "mail", "--max-bytes", "2MB");
  const { shards } = await until("the planned leader leads", noticeMs, async () => {
    const { leaders } = (await node.ask("GET", "/v1/moves")).json();
    return (
      Array.isArray(leaders) &&
      leaders.length === 0 &&
      (await node.ask("GET", "/v1/keyspaces/mail")).json()
    );
  });
  const [{ leader }] = shards as [{ leader: number }];
  await assertShown(scope, cluster, {
    cause: "over_quota",
    keyspaces: ["mail"],
    nodes: [leader],
    line: /^problem: keyspace mail: writes that add data are rejected.* node \d is larger than the quota/,
    alert: "KvWritesRejected",
  });

  await kvOutput(scope, [node], "keyspace", "set", "mail", "--max-bytes", "none");
  await cluster.node(3).kill();
  await until("node 3 is removed", noticeMs, () =>
    kvOutput(scope, [node], "member", "remove", "3", "--force"),
  );
  await assertShown(scope, cluster, {
    cause: "too_few_replicas",
    keyspaces: ["mail"],
    nodes: [1, 2],
    line: /^warning: keyspace mail: only 2 of 3 replicas \(nodes 1, 2\)/,
    alert: "KvCopyMissing",
  });
  await until("the metrics count the replicas", noticeMs, async () => {
    const counts = (await scrapedSeries(cluster)).filter(({ series }) =>
      series.startsWith("kv_shard_replicas_"),
    );
    return counts.map(({ values }) => values[0]).join() === "3,2";
  });
});

badScenario("a disk stops the writes of a shard, and then those of default", async (scope) => {
  const why = whyNoSmallDisks(scope);
  if (why !== null) return skipped(why);
  const flags = ["--history", "off", "--limits", `diskFreeBytesMin=${4 << 20}`];
  const cluster = await Cluster.prepare(scope, { flags });
  const poor = cluster.node(3);
  const disk = new SmallDisk(scope, poor, 320 << 20);
  await started(scope, cluster);
  await store(cluster.node(1), 30);
  await until("the size of the shard counts", noticeMs, async () => {
    const { text } = await poor.ask("GET", "/metrics");
    return Number(/^kv_disk_needed_bytes (\d+)/m.exec(text)?.[1]) > 24e6;
  });
  disk.fill(10 << 20);
  await assertShown(scope, cluster, {
    cause: "disk_low",
    keyspaces: ["mail"],
    nodes: [3],
    line: /^problem: keyspace mail: writes .* rejected, because the disk of node 3 is almost full/,
    alert: "KvWritesRejected",
  });
  assert.match((await poor.ask("GET", "/metrics")).text, /^kv_disk_low 1$/m);
  assert.match((await poor.ask("GET", "/v1/status")).text, /"state":"low"/);
  await cluster.node(1).mustPut("k", "default still takes writes");

  disk.fill(1 << 20);
  await assertShown(scope, cluster, {
    cause: "disk_low",
    keyspaces: ["default", "mail"],
    nodes: [3],
    line: /^problem: keyspaces default, mail: .* the disk of node 3 is almost full/,
    alert: "KvWritesRejected",
  });
  for (const node of cluster.nodes) {
    for (const path of ["/v1/kv/more", "/keyspaces/mail/v1/kv/more"]) {
      await until("a rejection names the node", noticeMs, async () =>
        (await node.ask("PUT", path, { body: "x" })).text.includes(
          "the disk of node 3 is nearly full",
        ),
      );
    }
  }
});

badScenario("a move to a node without room says so, and can be cancelled", async (scope) => {
  const why = whyNoSmallDisks(scope);
  if (why !== null) return skipped(why);
  const cluster = await Cluster.prepare(scope, {
    size: 4,
    founders: 3,
    flags: ["--snapshot-entries", "10"],
  });
  const [node, poor] = [cluster.node(1), cluster.node(4)];
  const disk = new SmallDisk(scope, poor, 48 << 20);
  await started(scope, cluster);
  await store(node, 56);
  poor.start();
  await cluster.join(poor);
  assert.ok(disk.freeBytes < 56e6, "the copy must not fit");
  assert.is((await node.ask("PUT", "/v1/members/3/drain")).status, 200);
  await assertShown(scope, cluster, {
    cause: "no_room_for_snapshot",
    keyspaces: ["mail"],
    nodes: [4],
    line: /^warning: keyspace mail: node 4 has no room for a copy/,
    alert: "KvCopyMissing",
  });
  assert.match((await node.ask("GET", "/v1/moves")).text, /"obstacle":"node 4 has no room/);

  disk.fill(1 << 20);
  await assertShown(scope, cluster, {
    cause: "learner_disk_low",
    keyspaces: ["default", "mail"],
    nodes: [4],
    line: /^warning: keyspaces default, mail: the disk of node 4 is almost full, so a learner/,
    alert: "KvShardAtRisk",
  });
  disk.empty();

  await kvOutput(scope, [node], "member", "drain", "3", "--undo");
  await kvOutput(scope, [node], "member", "drain", "4");
  assert.match(await kvOutput(scope, [node], "keyspace", "list"), /ready.* on nodes 1, 2, 3/);
});

test.run();
