/** Nodes are down or lost, or space is short: `kv health`, an alert and the console say so. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ProxyNetwork } from "../faults/network.ts";
import { skipped } from "../harness/skipped.ts";
import {
  assertShown,
  badScenario,
  isSafe,
  noticeMs,
  recoverFirstNode,
  scrapedSeries,
  started,
  store,
} from "./bad-state-scene.ts";
import { Cluster, memberSpecOf } from "./cluster.ts";
import { kvOutput } from "./members-scene.ts";
import { Remedy } from "./remedies.ts";
import { SmallDisk, whyNoSmallDisks } from "./small-disk.ts";
import { until } from "./wait.ts";

badScenario("a node is down, then a majority, and then their data is lost", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  await started(cluster);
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
  await remedy.byHand("node_down", "start the nodes", () => cluster.startAll());
  await remedy.assertEnded("node_down");

  for (const id of [2, 3]) await cluster.node(id).kill();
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

  await recoverFirstNode(cluster, remedy);
  await assertShown(scope, cluster, {
    cause: "missing",
    keyspaces: ["mail"],
    nodes: [1],
    line: /^problem: keyspace mail: missing in this cluster; .* node 1 has the newest copy; .* --hold-dates$/,
    alert: "KvShardDown",
  });
  await remedy.run("missing", "--from-node", { NAME: "mail", ID: "1" });
  await remedy.assertEnded("lost", "missing");
});

badScenario("a shard is down and then lost, while default serves", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  cluster.startAll();
  await cluster.whole(noticeMs);
  const [node, far] = [cluster.node(1), cluster.node(3)];
  await far.stop();
  far.flags = ["--zone", "far"];
  far.start();
  await until("the keyspace exists", noticeMs, () =>
    kvOutput(scope, cluster.nodes, ..."keyspace create mail --replicas 1 --zones far".split(" ")),
  );
  await store(node, 1);
  const backup = join(scope.temporaryDirectory(), "backup");
  await kvOutput(scope, [node], "backup", backup);
  await far.kill();
  await assertShown(scope, cluster, {
    cause: "no_majority",
    keyspaces: ["mail"],
    nodes: [3],
    line: /^problem: keyspace mail: no majority, because node 3 is down$/,
    alert: "KvShardDown",
  });
  await remedy.byHand("no_majority", "start the nodes", () => cluster.startAll());
  await remedy.assertEnded("no_majority");

  const lose = async () => {
    await far.kill();
    far.wipe();
    far.start();
    await assertShown(scope, cluster, {
      cause: "lost",
      keyspaces: ["mail"],
      nodes: [3],
      line: /^problem: keyspace mail: .* replicas of node 3 are lost.* mail --empty --force$/,
      alert: "KvShardDown",
    });
  };
  await lose();
  await until("the list shows the loss", noticeMs, async () =>
    (await kvOutput(scope, [cluster.node(1)], "keyspace", "list")).startsWith("mail: lost, "),
  );
  assert.not(await isSafe(cluster.node(1)));
  const readStatus = async () => (await node.ask("GET", "/keyspaces/mail/v1/kv/k0")).status;
  await remedy.run("lost", "--file", { NAME: "mail", BACKUP: backup }, "--old-nodes-stopped");
  await remedy.assertEnded("lost");
  assert.is(await readStatus(), 200);

  await until("only node 3 has the shard", noticeMs, async () =>
    (await kvOutput(scope, [node], "keyspace", "list")).startsWith("mail: ready, "),
  );
  await until("node 3 votes again", noticeMs, () => isSafe(far));
  await lose();
  await remedy.run("lost", "--empty", { NAME: "mail" }, "--old-nodes-stopped");
  await remedy.assertEnded("lost");
  assert.is(await readStatus(), 404);
});

badScenario("a shard is above its quota, and then lacks a replica", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const remedy = new Remedy(scope, cluster);
  await started(cluster);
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
  await remedy.run("over_quota", "--max-bytes", { NAME: "mail", SIZE: "100MB" });
  await remedy.assertEnded("over_quota");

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
  const added = await cluster.newMachine(4);
  await remedy.byHand("too_few_replicas", "start a new node", () => added.start());
  await remedy.run("too_few_replicas", "member add", { MEMBER: memberSpecOf(added) });
  await until("node 4 is ready", noticeMs, () => added.isReady());
  await remedy.run("too_few_replicas", "rebalance");
  await assertShown(scope, cluster, {
    cause: "too_few_replicas",
    keyspaces: ["default"],
    nodes: [1, 2],
    line: /^warning: keyspace default: only 2 voters \(nodes 1, 2\), .* kv member promote$/,
    alert: "KvCopyMissing",
  });
  await remedy.run("too_few_replicas", "member promote", { ID: "4" });
  await remedy.assertEnded("too_few_replicas");
});

badScenario("one low disk is a warning, and a second one stops the writes", async (scope) => {
  const why = whyNoSmallDisks(scope);
  if (why !== null) return skipped(why);
  const flags = ["--history", "off", "--limits", `diskFreeBytesMin=${4 << 20}`];
  const cluster = await Cluster.prepare(scope, { flags });
  const remedy = new Remedy(scope, cluster);
  const poor = cluster.node(3);
  const disk = new SmallDisk(scope, poor, 320 << 20);
  const second = new SmallDisk(scope, cluster.node(2), 320 << 20);
  await started(cluster);
  await store(cluster.node(1), 30);
  await until("the size of the shard counts", noticeMs, async () => {
    const { text } = await poor.ask("GET", "/metrics");
    return Number(/^kv_disk_needed_bytes (\d+)/m.exec(text)?.[1]) > 24e6;
  });
  disk.fill(10 << 20);
  await assertShown(scope, cluster, {
    cause: "voter_disk_low",
    keyspaces: ["mail"],
    nodes: [3],
    line: /^warning: keyspace mail: the disk of node 3 is almost full, so writes depend/,
    alert: "KvCopyMissing",
  });
  assert.match((await poor.ask("GET", "/metrics")).text, /^kv_disk_low 1$/m);
  assert.match((await poor.ask("GET", "/v1/status")).text, /"state":"low"/);
  await cluster.node(1).mustPut("k", "default still takes writes");

  // A node on a low disk deletes its old log, so the other program has to take that space too.
  const fillBoth = (): void => [disk, second].forEach((each) => each.fill(1 << 20));
  const filling = setInterval(fillBoth, 200);
  scope.onEnd(() => clearInterval(filling));
  fillBoth();
  await assertShown(scope, cluster, {
    cause: "disk_low",
    keyspaces: ["default", "mail"],
    nodes: [2, 3],
    line: /^problem: keyspaces default, mail: .* the disk of nodes 2, 3 is almost full/,
    alert: "KvWritesRejected",
  });
  for (const node of cluster.nodes) {
    for (const path of ["/v1/kv/more", "/keyspaces/mail/v1/kv/more"]) {
      await until("a rejection names the node", noticeMs, async () =>
        (await node.ask("PUT", path, { body: "x" })).text.includes(
          "the disk of nodes 2, 3 is nearly full",
        ),
      );
    }
  }
  clearInterval(filling);
  await remedy.byHand("disk_low", "free space", () => second.empty());
  await remedy.byHand("voter_disk_low", "free space", () => disk.empty());
  await remedy.assertEnded("disk_low", "voter_disk_low");
});

badScenario("a move to a node without room says so, and can be cancelled", async (scope) => {
  const why = whyNoSmallDisks(scope);
  if (why !== null) return skipped(why);
  const cluster = await Cluster.prepare(scope, {
    size: 4,
    founders: 3,
    behindProxies: true,
    flags: ["--snapshot-entries", "10"],
  });
  const remedy = new Remedy(scope, cluster);
  const [node, poor] = [cluster.node(1), cluster.node(4)];
  const network = await ProxyNetwork.start(scope, cluster);
  const disk = new SmallDisk(scope, poor, 320 << 20);
  await started(cluster);
  await store(node, 56);
  poor.start();
  await cluster.join(poor);
  // A plan needs room, so the disk fills after it. Until then, the leader of the shard cannot reach the node.
  await until("node 1 leads the shard", noticeMs, async () => {
    const { shards } = (await node.ask("GET", "/v1/keyspaces/mail")).json();
    return (shards as [{ leader: number }])[0].leader === 1;
  });
  await until("node 2 leads default", noticeMs, () => kvOutput(scope, [node], "transfer", "2"));
  const links = [network.link(1, 4), network.link(4, 1)];
  for (const link of links) link.set({ isCut: true });
  await until("the move is planned", noticeMs, async () => {
    return (await cluster.node(2).ask("PUT", "/v1/members/3/drain")).status === 200;
  });
  await until("node 4 has a directory of the shard", noticeMs, () =>
    existsSync(join(poor.directory, "group-1")),
  );
  disk.fill(45 << 20);
  for (const link of links) link.set({ isCut: false });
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

  await kvOutput(scope, [node], "member", "drain", "3", "--undo");
  await kvOutput(scope, [node], "member", "drain", "4");
  assert.match(await kvOutput(scope, [node], "keyspace", "list"), /ready.* on nodes 1, 2, 3/);
  await remedy.byHand("learner_disk_low", "free space", () => disk.empty());
  await remedy.assertEnded("learner_disk_low");
});

test.run();
