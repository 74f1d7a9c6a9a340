/** What an operator sees and does if nodes with replicas are down, wiped, replaced or removed. */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, memberSpecOf, type ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { joinMs, kvOutput, kvTo } from "./members-scene.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

/** Three voters, and learners after them. Node 1 stays up, and gets the commands. */
async function operated(scope: Scope, learners: number) {
  const cluster = await Cluster.start(scope);
  const first = cluster.node(1);
  const says = (line: string, node = first) => kvTo(scope, [node], ...line.split(" "));
  const kv = (line: string) => kvOutput(scope, [first], ...line.split(" "));
  const healthy = (node: ClusterNode) =>
    until(`node ${node.id} is healthy`, joinMs, async () => {
      const { code, error } = await says("health", node);
      const findings = error.replace(/^note: the cluster has a spare node.*\n/m, "");
      if (code !== 0 || findings !== "") throw new Error(error);
      return true;
    });
  const grow = async (): Promise<void> => {
    for (let id = 4; id < 4 + learners; id++) {
      const machine = await cluster.newMachine(id);
      await kv(`member add ${memberSpecOf(machine)}`);
      machine.start();
      cluster.nodes = [...cluster.nodes, machine];
      await until("it has joined", joinMs, () => machine.isReady());
    }
    await Promise.all(cluster.nodes.map(healthy));
  };
  const fill = async (name: string, flags = ""): Promise<void> => {
    assert.match(await kv(`keyspace create ${name}${flags}`), ": ready");
    await kv(`put k v --keyspace ${name}`);
  };
  const assertCopyOn = (node: ClusterNode, name: string) =>
    until(`node ${node.id} has ${name}`, joinMs, async () => {
      const shown = await kv(`keyspace show ${name}`);
      const read = await node.ask("GET", `/keyspaces/${name}/v1/kv/k?level=local`);
      const votes = new RegExp(`: ready[^]*node ${node.id}: (leader|follower)`).test(shown);
      return votes && read.text === "v";
    });
  return { assertCopyOn, cluster, fill, grow, healthy, kv, says };
}

scenario("a wiped node and a replaced one get their replicas again", async (scope) => {
  const { assertCopyOn, cluster, fill, healthy, kv, says } = await operated(scope, 0);
  await fill("mail");
  await cluster.node(3).kill();
  await until("health warns", joinMs, async () => {
    const { code, error } = await says("health");
    return (
      code === 0 &&
      error === "warning: keyspaces default, mail: fewer copies, because node 3 is down\n"
    );
  });
  assert.match(await kv("keyspace show mail"), "node 3: down");
  cluster.node(3).wipe();
  cluster.node(3).start();
  await healthy(cluster.node(3));
  await cluster.node(2).kill();
  await kv("put after wipe --keyspace mail");
  cluster.node(2).wipe();
  const successor = await cluster.newMachine(2);
  await kv(`member replace ${memberSpecOf(successor)}`);
  successor.start();
  await healthy(successor);
  await assertCopyOn(successor, "mail");
  await assertCopyOn(cluster.node(3), "mail");
});

scenario("a keyspace whose node is down fails the check, and holds up its moves", async (scope) => {
  const { assertCopyOn, cluster, fill, kv, says } = await operated(scope, 0);
  for (const name of ["one", "two", "three"]) await fill(name, " --replicas 1");
  const down = cluster.node(3);
  await down.stop();
  // A node that a busy machine has paused judges no keyspace for a moment.
  const failing = (text: RegExp) =>
    until(`health says ${text}`, joinMs, async () => {
      const said = await says("health");
      assert.match(said.error, text);
      assert.is(said.code, 1);
      return said;
    });
  const failed = await failing(/problem: keyspace three: no majority, because node 3 is down\n/);
  assert.match(failed.error, /serves, but reports .*\/safez.*--ignore-keyspaces/);
  await kv("health --ignore-keyspaces");
  assert.match((await says("rebalance")).error, "node 3 is down; shards with a replica there stay");

  const endpoints = `127.0.0.1:${cluster.node(1).httpPort}`;
  const command = [
    ...commandLineOf("executable"),
    "member",
    "drain",
    "3",
    "--endpoints",
    endpoints,
  ];
  const drain = new KvProcess(scope, { name: "kv member drain", command });
  await until("it waits", joinMs, () => drain.stderr.includes("waiting for keyspace three"));
  drain.signal("SIGINT");
  assert.is((await drain.endsWithin(5_000)).code, 3);
  assert.match(drain.stderr, /kv: interrupted; the moves continue;[^\n]*\n$/);

  mkdirSync(join(down.directory, "group-77"));
  down.start();
  await assertCopyOn(cluster.node(1), "three");
  await until("health names the directory", joinMs, async () => {
    const warned = await says("health");
    assert.match(warned.error, /^warning: node 3: \S*group-77/);
    assert.is(warned.code, 0);
    return true;
  });
  await kv("keyspace delete one --confirm one");
  await kv("token create root --admin");
  await cluster.node(2).stop();
  await failing(/problem: not shown; .*KV_TOKEN/);
});

scenario("a name stays taken while a deleted keyspace may still commit", async (scope) => {
  const { cluster, fill, kv, says } = await operated(scope, 0);
  for (const name of ["one", "two"]) await fill(name, " --replicas 1");
  await cluster.node(2).stop();
  assert.is(await kv("keyspace delete two --confirm two"), "two: deleting, waits for node 2\n");
  assert.match((await says("keyspace create two --replicas 1")).error, "still being deleted");
  cluster.node(2).start();
  await until(
    "the name is free",
    joinMs,
    async () => (await says("keyspace create two")).code === 0,
  );
});

scenario(
  "a lost node is drained or removed by force, and others get its replicas",
  async (scope) => {
    const { assertCopyOn, cluster, fill, grow, healthy, kv, says } = await operated(scope, 2);
    await fill("mail");
    await grow();
    await cluster.node(3).kill();
    const refused = await says("member remove 3");
    assert.equal([refused.code, refused.error.split("\n").length], [1, 2], refused.error);
    const forced = await says("member remove 3 --force");
    assert.match(forced.error, "2 voters are left; for one more, run kv member promote 4");
    await assertCopyOn(cluster.node(4), "mail");
    await cluster.node(4).kill();
    assert.is(await kv("member drain 4"), "node 4 has no replicas\n");
    await kv("member remove 4");
    await assertCopyOn(cluster.node(5), "mail");
    assert.match((await says("health")).error, "keyspace default: only 2 voters");
    await kv("member promote 5");
    await healthy(cluster.node(1));
  },
);

test.run();
