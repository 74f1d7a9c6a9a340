/** Members that come and go on the executable, and restarts of all nodes one by one. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, memberSpecOf } from "./cluster.ts";
import { CheckedLoad } from "./load.ts";
import { joinMs, kvOutput, kvTo, memberRole } from "./members-scene.ts";
import { RetryingLoad } from "./retrying-load.ts";
import { scenario, shared } from "./scope.ts";
import { until } from "./wait.ts";

/** Several tests use this cluster, one after the other. Its three nodes stay members. */
const threeNodes = shared((scope) => Cluster.start(scope));

scenario("leadership goes where it is sent", async (scope) => {
  const { nodes } = threeNodes();
  for (const id of [2, 3, 1, 1]) {
    await kvOutput(scope, nodes, "transfer", String(id));
    assert.is((await threeNodes().leader()).id, id);
  }
  const { code, error } = await kvTo(scope, nodes, "transfer", "9");
  assert.is(code, 1);
  assert.match(error, /not a member/);
});

/** `npm run soak -- restarts` does this ten times. */
scenario("all nodes are restarted one by one under load, and no request fails", async (scope) => {
  const load = new RetryingLoad(threeNodes());
  scope.onEnd(() => load.stop());
  for (const node of threeNodes().nodes) {
    await node.stop();
    node.start();
    await threeNodes().whole();
  }
  await load.stop();
  await load.verify();
  await threeNodes().assertSameState();
});

scenario("a fourth machine is added, promoted and removed under load", async (scope) => {
  const cluster = threeNodes();
  const members = cluster.nodes;
  const load = CheckedLoad.start(cluster);
  scope.onEnd(() => load.stop());
  await load.progresses(50, 10_000);
  const four = await cluster.newMachine(4);
  four.start();
  assert.match(await kvOutput(scope, members, "member", "add", memberSpecOf(four)), /4, learner/);
  await until("node 4 serves", joinMs, () => four.isReady());
  assert.is(await memberRole(4, cluster.node(1)), "learner");
  await until("node 4 is promoted", joinMs, async () => {
    return (await kvTo(scope, members, "member", "promote", "4")).code === 0;
  });
  cluster.nodes = [...members, four];
  await cluster.whole();
  assert.is((await four.status()).role === "learner", false);
  cluster.nodes = members;
  await kvOutput(scope, members, "member", "remove", "4");
  const ending = await four.process.endsWithin(10_000);
  assert.equal(ending, { code: 0, signal: null });
  assert.match(four.process.stderr, /was removed from cluster/);
  assert.is(await memberRole(4, cluster.node(2)), null);
  four.start();
  assert.is((await four.process.endsWithin(10_000)).code, 1);
  await cluster.node(1).mustPut("after", "x");
});

scenario("two changes of the same members: one is made, the other refused", async () => {
  const [one, two] = threeNodes().nodes;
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

test.run();
