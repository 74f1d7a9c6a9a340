/** Members that are replaced or get new addresses, and clusters of five and seven nodes. */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, electionMs, memberSpecOf } from "./cluster.ts";
import { CheckedLoad } from "./load.ts";
import { joinMs, kvOutput, kvTo, memberRole } from "./members-scene.ts";
import { scenario, shared } from "./scope.ts";
import { until } from "./wait.ts";

/** Several tests use this cluster, one after the other. Its three nodes stay members. */
const threeNodes = shared((scope) => Cluster.start(scope));

/** Promotes once the learner has caught up. */
async function promote(nodes: readonly ClusterNode[], id: number): Promise<void> {
  await until(`node ${id} is promoted`, joinMs, async () => {
    const headers = { "If-Match": "*" };
    const answer = await nodes[0]?.ask("POST", `/v1/members/${id}/promote`, { headers });
    if (answer?.status !== 200) throw new Error(answer?.text);
    return true;
  });
}

scenario("a machine that is added before it is started is waited for", async (scope) => {
  const cluster = threeNodes();
  const five = await cluster.newMachine(5);
  await kvOutput(scope, cluster.nodes, "member", "add", memberSpecOf(five));
  const refused = await kvTo(scope, cluster.nodes, "member", "promote", "5");
  assert.is(refused.code, 1);
  assert.match(refused.error, /has not caught up/);
  assert.match(await kvOutput(scope, cluster.nodes, "member", "list"), /not started yet/);
  five.start();
  await promote(cluster.nodes, 5);
  await cluster.node(1).mustPut("k", "v");
  assert.is((await five.get("k")).text, "v");
});

scenario(
  "a node that lost its files again and again asks members that came later",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1 });
    const first = cluster.node(1);
    await first.mustPut("k", "v");
    for (const id of [2, 3]) {
      const machine = await cluster.newMachine(id);
      await kvOutput(scope, cluster.nodes, "member", "add", memberSpecOf(machine));
      machine.start();
      await promote(cluster.nodes, id);
      cluster.nodes = [...cluster.nodes, machine];
    }
    await cluster.assertSameState();
    await cluster.killAll();
    // Alone, the first node cannot learn anew who came after it.
    for (const lost of ["state.sqlite", "synced"]) {
      rmSync(join(first.directory, "group-0", lost));
      first.start();
      await until("it waits for the others", joinMs, async () => {
        assert.ok(first.process.isRunning, first.process.stderr);
        return (await first.status()).mending !== null;
      });
      await first.kill();
    }
    cluster.startAll();
    await cluster.whole();
    assert.is((await first.get("k", "local")).text, "v");
  },
);

scenario("a machine is replaced by another one, and the leader too", async (scope) => {
  const cluster = await Cluster.start(scope);
  await cluster.node(1).mustPut("k", "v");
  const leader = await cluster.leader();
  const [dead] = await cluster.followers();
  assert.ok(dead);
  await dead.kill();
  for (const old of [dead, leader]) {
    const { id } = old;
    const machine = await cluster.newMachine(id);
    const asked = cluster.running;
    await kvOutput(scope, asked, "member", "replace", memberSpecOf(machine));
    if (old.isRunning) assert.is((await old.process.endsWithin(10_000)).code, 0);
    old.wipe();
    cluster.nodes = cluster.nodes.map((node) => (node === old ? machine : node));
    machine.start();
    await until(`the new node ${id} is a voter`, joinMs, async () => {
      const { role } = await machine.status();
      return role !== "learner" && (await memberRole(id, machine)) === "voter";
    });
    await cluster.whole();
    assert.is((await machine.get("k")).text, "v");
    await machine.mustPut("k", "v");
  }
});

/** Waits until every node has all members at the addresses that they were started with. */
async function listFollows(cluster: Cluster): Promise<void> {
  const expected = cluster.nodes.map(memberSpecOf).join();
  await until("the members' list follows", joinMs, async () => {
    const states = await Promise.all(cluster.nodes.map((node) => node.status()));
    return states.every(
      ({ members }) =>
        members.map(({ id, raft, http }) => `${id}=${raft}/${http}`).join() === expected,
    );
  });
}

scenario("machines that get new addresses keep their data and their votes", async (scope) => {
  const cluster = await Cluster.start(scope);
  await cluster.node(1).mustPut("k", "v");
  await cluster.stopAll();
  const moved = await Promise.all([1, 2, 3].map((id) => cluster.newMachine(id)));
  cluster.nodes = moved;
  for (const node of moved) node.spec = moved.map(memberSpecOf).join(",");
  cluster.startAll();
  await cluster.whole();
  await listFollows(cluster);
  assert.is((await cluster.node(2).get("k")).text, "v");
  // One alone: the others were started with its former address.
  const [one] = await cluster.followers();
  assert.ok(one);
  await one.stop();
  const again = await cluster.newMachine(one.id);
  cluster.nodes = cluster.nodes.map((node) => (node === one ? again : node));
  again.start();
  await cluster.whole();
  await listFollows(cluster);
  await again.mustPut("k", "v2");
});

scenario("five nodes go on without two, and seven are five and two more", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 5 });
  const load = CheckedLoad.start(cluster);
  scope.onEnd(() => load.stop());
  for (const id of [6, 7]) {
    const machine = await cluster.newMachine(id);
    machine.start();
    await kvOutput(scope, cluster.nodes, "member", "add", memberSpecOf(machine));
    await promote(cluster.nodes, id);
    cluster.nodes = [...cluster.nodes, machine];
  }
  await cluster.whole();
  const lost = (await cluster.followers()).slice(0, 3);
  await Promise.all(lost.map((node) => node.kill()));
  await load.progresses(100, electionMs);
  for (const node of lost) node.start();
  await load.stop();
  await cluster.whole();
  await load.verify();
  await cluster.assertSameState();
});

test.run();
