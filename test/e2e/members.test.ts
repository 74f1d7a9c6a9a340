/** Members that come, go and are replaced on the executable, and restarts of all nodes one by one. */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, electionMs, memberSpecOf } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { CheckedLoad } from "./load.ts";
import { KvProcess } from "./process.ts";
import { RetryingLoad } from "./retrying-load.ts";
import { type Scope, scenario, shared } from "./scope.ts";
import { until } from "./wait.ts";

/** How long a newcomer may take to be a member, and to catch up. */
const joinMs = 20_000;

interface Said {
  readonly code: number | null;
  readonly out: string;
  readonly error: string;
}

/** A one-shot command to these nodes. */
async function kv(scope: Scope, nodes: readonly ClusterNode[], ...words: string[]): Promise<Said> {
  const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join(",");
  const command = [...commandLineOf("executable"), ...words, "--endpoints", endpoints];
  const process = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command });
  const { code } = await process.endsWithin(15_000);
  return { code, out: process.stdout, error: process.stderr };
}

async function mustRun(scope: Scope, nodes: readonly ClusterNode[], ...words: string[]) {
  const { code, out, error } = await kv(scope, nodes, ...words);
  assert.is(code, 0, `kv ${words.join(" ")}: ${error}`);
  return out;
}

async function roleOf(id: number, at: ClusterNode): Promise<string | null> {
  const { members } = await at.status();
  return members.find((member) => member.id === id)?.role ?? null;
}

/** Promotes once the learner has caught up. */
async function promote(nodes: readonly ClusterNode[], id: number): Promise<void> {
  await until(`node ${id} is promoted`, joinMs, async () => {
    const headers = { "If-Match": "*" };
    const answer = await nodes[0]?.ask("POST", `/v1/members/${id}/promote`, { headers });
    if (answer?.status !== 200) throw new Error(answer?.text);
    return true;
  });
}

/** Several tests use this cluster, one after the other. Its three nodes stay members. */
const three = shared((scope) => Cluster.start(scope));

scenario("leadership goes where it is sent", async (scope) => {
  const { nodes } = three();
  for (const id of [2, 3, 1, 1]) {
    await mustRun(scope, nodes, "transfer", String(id));
    assert.is((await three().leader()).id, id);
  }
  const { code, error } = await kv(scope, nodes, "transfer", "9");
  assert.is(code, 1);
  assert.match(error, /not a member/);
});

/** `npm run soak -- restarts` does this ten times. */
scenario("all nodes are restarted one by one under load, and no request fails", async (scope) => {
  const load = new RetryingLoad(three());
  scope.onEnd(() => load.stop());
  for (const node of three().nodes) {
    await node.stop();
    node.start();
    await three().whole();
  }
  await load.stop();
  await load.verify();
  await three().assertSameState();
});

scenario("a fourth machine is added, promoted and removed under load", async (scope) => {
  const cluster = three();
  const members = cluster.nodes;
  const load = CheckedLoad.start(cluster);
  scope.onEnd(() => load.stop());
  await load.progresses(50, 10_000);
  const four = await cluster.newMachine(4);
  four.start();
  assert.match(await mustRun(scope, members, "member", "add", memberSpecOf(four)), /4, learner/);
  await until("node 4 serves", joinMs, () => four.isReady());
  assert.is(await roleOf(4, cluster.node(1)), "learner");
  await until("node 4 is promoted", joinMs, async () => {
    return (await kv(scope, members, "member", "promote", "4")).code === 0;
  });
  cluster.nodes = [...members, four];
  await cluster.whole();
  assert.is((await four.status()).role === "learner", false);
  cluster.nodes = members;
  await mustRun(scope, members, "member", "remove", "4");
  const ending = await four.process.endsWithin(10_000);
  assert.equal(ending, { code: 0, signal: null });
  assert.match(four.process.stderr, /was removed from cluster/);
  assert.is(await roleOf(4, cluster.node(2)), null);
  four.start();
  assert.is((await four.process.endsWithin(10_000)).code, 1);
  await cluster.node(1).mustPut("after", "x");
});

scenario("a machine that is added before it is started is waited for", async (scope) => {
  const cluster = three();
  const five = await cluster.newMachine(5);
  await mustRun(scope, cluster.nodes, "member", "add", memberSpecOf(five));
  const refused = await kv(scope, cluster.nodes, "member", "promote", "5");
  assert.is(refused.code, 1);
  assert.match(refused.error, /has not caught up/);
  assert.match(await mustRun(scope, cluster.nodes, "member", "list"), /not started yet/);
  five.start();
  await promote(cluster.nodes, 5);
  await cluster.node(1).mustPut("k", "v");
  assert.is((await five.get("k")).text, "v");
});

scenario("two changes of the same members: one is made, the other refused", async () => {
  const [one, two] = three().nodes;
  assert.ok(one && two);
  const listed = await one.ask("GET", "/v1/members");
  const etag = String(listed.headers["etag"]);
  const add = (node: ClusterNode, id: number) =>
    node.ask("POST", "/v1/members", {
      headers: { "If-Match": etag, "Content-Type": "application/json" },
      body: JSON.stringify({ id, raft: `127.0.0.1:${id}`, http: `127.0.0.1:${id + 1}` }),
    });
  const answers = await Promise.all([add(one, 6), add(two, 7)]);
  const statuses = answers.map(({ status }) => status).sort((a, b) => a - b);
  assert.equal(statuses, [201, 412]);
});

scenario(
  "a node that lost its files again and again asks members that came later",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1 });
    const first = cluster.node(1);
    await first.mustPut("k", "v");
    for (const id of [2, 3]) {
      const machine = await cluster.newMachine(id);
      await mustRun(scope, cluster.nodes, "member", "add", memberSpecOf(machine));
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
    await mustRun(scope, asked, "member", "replace", memberSpecOf(machine));
    if (old.isRunning) assert.is((await old.process.endsWithin(10_000)).code, 0);
    old.wipe();
    cluster.nodes = cluster.nodes.map((node) => (node === old ? machine : node));
    machine.start();
    await until(`the new node ${id} is a voter`, joinMs, async () => {
      const { role } = await machine.status();
      return role !== "learner" && (await roleOf(id, machine)) === "voter";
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
    await mustRun(scope, cluster.nodes, "member", "add", memberSpecOf(machine));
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
