/** When leaders leave a node, when they return, and when they stay. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { KeyspaceCluster } from "../../../lab/keyspace-cluster.ts";
import type { Lab } from "../../../lab/lab.ts";
import type { StoryCluster } from "../../../lab/story-cluster.ts";
import { localOrigin } from "../../../node/http/local-fetch.ts";
import { must } from "../../../server/base/assert.ts";
import { leadersIn, putAt, tell, write } from "./scene.ts";
import { deafFor, sicknesses } from "./sicknesses.ts";

/** Simulated seconds until the condition holds. */
async function secondsUntil(lab: Lab, holds: () => boolean): Promise<number> {
  const startMs = lab.now;
  for (; !holds(); await lab.sleep(50))
    assert.ok(lab.now - startMs < 60_000, `not within a minute: ${String(holds)}`);
  return (lab.now - startMs) / 1_000;
}

function assertBetween(seconds: number, min: number, max: number): void {
  assert.ok(seconds >= min && seconds <= max, `${seconds} s, and not ${min} to ${max} s`);
}

async function ask(cluster: StoryCluster, route: string, json?: object): Promise<string> {
  const [method = "", path = ""] = route.split(" ");
  const headers = { "Content-Type": "application/json" };
  const request = { method, headers, ...(json && { body: JSON.stringify(json) }) };
  return (await must(cluster.serverOf(1), "node 1 runs").fetch(localOrigin + path, request)).text();
}

test("each lost leadership doubles the time until it returns", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { leader } = lab;
    for (const quietSeconds of [10, 20]) {
      if (quietSeconds === 20) deafFor(3_000)(cluster.machine(leader.id), cluster);
      else leader.pause(3_000);
      await lab.sleep(3_000);
      const seconds = await secondsUntil(lab, () => lab.leader === leader);
      assertBetween(seconds, quietSeconds, quietSeconds + 9);
      await lab.sleep(500);
    }
  }));

test("a fault as a follower restarts the quiet time", () =>
  tell({ shards: 1 }, async (lab) => {
    const { leader } = lab;
    for (let stall = 0; stall < 2; stall++) {
      leader.pause(4_000);
      await lab.sleep(10_000);
      assert.is.not(lab.leader.id, leader.id);
    }
  }));

test("orderly restarts and one crash do not delay the return, but a second crash does", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { leader } = lab;
    const restart = async (): Promise<number> => {
      leader.kill();
      await lab.sleep(3_000);
      leader.start();
      const seconds = await secondsUntil(lab, () => lab.leader === leader);
      await lab.sleep(500);
      return seconds;
    };
    for (let count = 0; count < 2; count++) {
      const { host } = must(cluster.machine(leader.id).life, "the leader runs");
      for (const { replica } of host.replicas.values())
        host.enter(() => void replica?.transferLeadership());
      await lab.sleep(300);
      assertBetween(await restart(), 1, 2);
    }
    assertBetween(await restart(), 1, 2);
    assertBetween(await restart(), 10, 12);
  }));

test("a new plan ends the quiet time", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    const { wanted } = must(cluster.shards[0], "there is a shard");
    lab.leader.pause(3_000);
    await lab.sleep(4_000);
    await lab.shardOf("any").move(wanted.toReversed());
    await lab.shardOf("any").move(wanted);
    assertBetween(lab.now / 1_000, 4, 10);
  }));

test("one request keeps all leaders off a node, also after its restart, until it is undone", () =>
  tell({ shards: 3 }, async (lab, cluster) => {
    const before = leadersIn(cluster);
    const { id } = must(before[0], "default has a leader");
    const leads = (): boolean => leadersIn(cluster).some((leader) => leader.id === id);
    const path = `/v1/members/${id}/maintenance`;
    assert.not.match(await ask(cluster, `PUT ${path}`), "evicted");
    await lab.sleep(2_000);
    assert.equal(leadersIn(cluster), before);
    assert.match(await ask(cluster, `PUT ${path}?evictLeaders=true`), `"evicted":[${id}]`);
    assertBetween(await secondsUntil(lab, () => !leads()), 0, 1);
    const moved = leadersIn(cluster);
    assert.match(await ask(cluster, `PUT ${path}`), "evicted");
    assert.match(await ask(cluster, "POST /v1/transfer", { to: id }), `maintenance ${id} --undo`);
    cluster.machine(id).kill(true);
    cluster.startNode(id);
    await lab.sleep(5_000);
    assert.equal(leadersIn(cluster), moved);
    assert.not.match(await ask(cluster, `DELETE ${path}`), "evicted");
    assertBetween(await secondsUntil(lab, leads), 0, 2);
  }));

test("an evicted node lets the other voter campaign first", () =>
  tell({ shards: 3 }, async (lab, cluster) => {
    await ask(cluster, "PUT /v1/members/1/maintenance?evictLeaders=true");
    for (const [id, other] of [
      [2, 3],
      [3, 2],
    ] as const) {
      await lab.sleep(3_000);
      const expected = leadersIn(cluster).map((old) => ({
        id: other,
        term: old.term + Number(old.id === id),
      }));
      cluster.machine(id).kill(false);
      await lab.sleep(2_000);
      assert.equal(leadersIn(cluster), expected);
      cluster.startNode(id);
    }
  }));

test("a marked node leads if no other node has all entries", () =>
  tell({ shards: 1 }, async (lab) => {
    const marked = lab.leader;
    marked.pause(3_000);
    await lab.sleep(4_000);
    const { leader } = lab;
    lab.partition([marked.id, leader.id]);
    await leader.kv.put("key", "value");
    lab.heal();
    leader.kill();
    assertBetween(await secondsUntil(lab, () => lab.leader === marked), 0, 2);
    assert.is((await lab.kv.get("key"))?.text(), "value");
  }));

test("if all nodes are evicted, leaders stay and elections succeed", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    for (const { id } of lab.nodes)
      await ask(cluster, `PUT /v1/members/${id}/maintenance?evictLeaders=true`);
    await lab.sleep(1_000);
    const before = leadersIn(cluster);
    await lab.sleep(5_000);
    assert.equal(leadersIn(cluster), before);
    lab.leader.kill();
    await lab.kv.put("key", "value");
  }));

/** `KV_CONTROL_MINUTES=20` runs the controls in full length. */
const controlMs = 60_000 * Number(process.env["KV_CONTROL_MINUTES"] ?? 0.25);

for (const name of ["syncs take 200 ms", "syncs take 700 ms", "runs 20 ms of every 400"] as const) {
  test(`under full load, no leader moves and no repair begins if all nodes are alike: ${name}`, () =>
    // The fourth node is a spare one, so that a repair could begin.
    tell({ shards: 1, nodeCount: 4 }, async (lab, cluster) => {
      assert.match(await ask(cluster, "PUT /v1/repair", { after: "5s" }), '"afterMs":5000');
      const state = () => [leadersIn(cluster), cluster.catalog];
      const before = state();
      for (const machine of cluster.machines) {
        sicknesses[name](machine, cluster);
        await lab.sleep(90);
      }
      const puts = lab.shardOf("any").nodes.map(({ id }) => putAt(cluster, id));
      const writers = await write(lab, cluster, { puts, everyMs: 0, endMs: controlMs });
      assert.ok(writers.flat().length > controlMs / 1_000);
      assert.equal(state(), before);
    }));
}

/** Makes all disks slow, and writes through the leader until `endMs`. */
async function loadSlowDisks(lab: Lab, cluster: KeyspaceCluster, endMs: number) {
  for (const machine of cluster.machines) machine.slowSyncMs = 300;
  await write(lab, cluster, { puts: [putAt(cluster, lab.leader.id)], everyMs: 0, endMs });
}

for (const who of ["the leader", "both followers"]) {
  test(`if all disks are slow, no leader moves when they block ${who} for 2.5 s`, () =>
    tell({ shards: 1 }, async (lab, cluster) => {
      const before = leadersIn(cluster);
      const load = loadSlowDisks(lab, cluster, 9_000);
      await lab.sleep(3_000);
      for (const machine of cluster.machines)
        if ((machine.id === lab.leader.id) === (who === "the leader")) machine.pause(2_500);
      await load;
      assert.equal(leadersIn(cluster), before);
    }));
}

test("if all disks are slow, a frozen leader is still replaced", () =>
  tell({ shards: 1 }, async (lab, cluster) => {
    await loadSlowDisks(lab, cluster, 3_000);
    const { id } = lab.leader;
    cluster.machine(id).pause(20_000);
    assertBetween(await secondsUntil(lab, () => lab.leader.id !== id), 2, 10);
  }));

test.run();
