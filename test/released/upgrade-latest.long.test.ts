/** A service of 2.0.0 is upgraded node by node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { connect, json } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { kvErrorOf } from "../client/errors.ts";
import type { Cluster } from "../e2e/cluster.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { assertShardsCaughtUp, urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { skipped } from "../harness/skipped.ts";
import { whyNoHistory } from "./history.ts";
import { assertDatesWork, assertDeadlinesKept } from "./upgrade-deadlines.ts";
import {
  assertFollows,
  mixVersions,
  shardCounts,
  startScene,
  upgradeLastNode,
  whileServing,
} from "./upgrade-scene.ts";
import { forceSnapshot, lead } from "./upgrade.ts";

/** Adds a key to an index, which cycle 1 creates. Each node must find the keys of all cycles so far. */
async function assertIndexFollows({ nodes }: Cluster, cycle: number): Promise<void> {
  for (const node of nodes) {
    using kv = connect(urlOfNode(node), { discover: false, timeout: loadTimeoutMs });
    const cycles = kv.typed(json<{ cycle: number }>(), "cycle/");
    const byCycle = cycles.index(["cycle"]);
    if (cycle === 1) await byCycle.create();
    await cycles.put(String(cycle), { cycle });
    assert.is(await byCycle.count({ start: 1 }), cycle, `node ${node.id}`);
  }
}

const note = object("note", { cycle: 0 }, {}, { version: 2, migrate: (stored: object) => stored });

/** A node of 2.0.0 cannot list older states, and must still serve the index of a kind with `migrate`. */
async function assertObjectIndexServes({ nodes }: Cluster, cycle: number): Promise<void> {
  for (const node of nodes)
    for (const keyspace of Object.keys(shardCounts)) {
      using kv = connect(urlOfNode(node), { keyspace, discover: false, timeout: loadTimeoutMs });
      const byCycle = kv.objects(note).index(["cycle"]);
      if (cycle === 1) await byCycle.create();
      await kv.put(`note/${cycle}`, JSON.stringify({ cycle }));
      assert.is(await byCycle.count({ start: 1 }), cycle, `node ${node.id}, ${keyspace}`);
    }
}

const byEmail = "/v1/indexes?prefix=member/&fields=email&unique=true";

async function statusOf(
  node: Cluster["nodes"][number],
  path: string,
  value?: object,
): Promise<number> {
  const response = await fetch(urlOfNode(node) + path, {
    method: "PUT",
    body: JSON.stringify(value),
  });
  await response.arrayBuffer();
  return response.status;
}

async function assertUniqueIndexWorks(cluster: Cluster): Promise<void> {
  const first = cluster.node(1);
  assert.is(await statusOf(first, byEmail), 200);
  const rows = byEmail.replace("?", "/rows?count&");
  await until(
    "the index is ready",
    loadTimeoutMs,
    async () => (await fetch(urlOfNode(first) + rows)).ok,
  );
  const statuses: number[] = [];
  for (const node of cluster.nodes)
    statuses.push(await statusOf(node, `/v1/kv/member/${node.id}`, { email: "a@x" }));
  assert.equal(statuses, [201, 409, 409]);
  // A node of 2.0.0 has no audit, so the client reads the keys.
  assert.is(await statusOf(first, "/v1/kv/member/old", { email: "B@x" }), 201);
  for (const node of cluster.nodes) {
    using kv = connect(urlOfNode(node), { discover: false, timeout: loadTimeoutMs });
    const members = kv.typed(json(z.object({ email: z.string().toLowerCase() })), "member/");
    await members.index(["email"], { unique: true }).create();
    const { duplicate } = await kvErrorOf(members.put("new", { email: "b@x" }));
    assert.is(duplicate?.holder, "member/old", `node ${node.id}`);
  }
}

scopedTest(
  "a service of 2.0.0 is upgraded under load, and a node can go back meanwhile",
  async (scope) => {
    const scene = await startScene(scope, lastRelease);
    if (scene === null) return skipped(whyNoHistory(lastRelease) ?? "");
    const { cluster, standby, oldStandby } = scene;
    // The first start of the standbys is no part of the upgrade.
    for (const each of [standby, oldStandby]) await assertFollows(each, cluster);
    await whileServing(scope, scene, 8, mixVersions(scope, scene));
    for (const leader of [1, 2]) {
      await lead(cluster, cluster.node(leader));
      await assertDeadlinesKept(scene);
      await assertDatesWork(scene);
      await assertIndexFollows(cluster, leader);
      await assertObjectIndexServes(cluster, leader);
    }
    await assertUniqueIndexWorks(cluster);
    for (const each of [standby, oldStandby]) await assertShardsCaughtUp(each, cluster);
    await oldStandby.stop();
    await forceSnapshot(cluster, cluster.node(2), cluster.node(3));
    await forceSnapshot(cluster, cluster.node(1), cluster.node(2));
    await whileServing(scope, scene, 9, [() => upgradeLastNode(scope, scene, 2)]);
    await assertDatesWork(scene);
    await assertIndexFollows(cluster, 3);
    await assertObjectIndexServes(cluster, 3);
    await cluster.assertSameState();
    await assertShardsCaughtUp(standby, cluster);
  },
);

test.run();
