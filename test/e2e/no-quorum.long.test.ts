/** Without a majority nothing is promised: errors, no old answers, an orderly end. `loop/node.test.ts` checks how soon. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Cluster, type ClusterNode, kvPath } from "./cluster.ts";
import type { ReceivedAnswer } from "./http.ts";
import { assertProblem } from "./problem.ts";
import { scenario } from "./scope.ts";
import { sharedCluster } from "./shared-cluster.ts";
import { until } from "./wait.ts";

function assertFailedWrite(answer: ReceivedAnswer): void {
  if (answer.status === 503) {
    assertProblem(answer, { status: 503, code: "no_leader", outcome: "not_applied" });
  } else assertProblem(answer, { status: 504, code: "timeout", outcome: "unknown" });
}

/** `left` is the only node that still runs; `kept` holds "value" and `maybe` may hold anything. */
async function assertSaysSo(left: ClusterNode): Promise<void> {
  const [read, write, removal] = await Promise.all([
    left.get("kept"),
    left.put("maybe", "x"),
    left.ask("DELETE", kvPath("maybe")),
  ]);
  assertProblem(read, { status: 503, code: "no_leader" });
  assertFailedWrite(write);
  assertFailedWrite(removal);
  const later = await left.get("kept");
  assertProblem(later, { status: 503, code: "no_leader" });
  const local = await left.get("kept", "local");
  assert.is(local.status, 200);
  assert.is(local.text, "value");
  assert.is(local.headers["x-kv-level"], "local");
  assert.ok(Number(local.headers["x-kv-age"]) > 0, `age: ${String(local.headers["x-kv-age"])}`);
  assert.is((await left.ask("GET", "/livez")).status, 200);
  assert.is((await left.ask("GET", "/readyz")).status, 503);
  const status = await left.status();
  assert.is(status.leaderId, null);
  assert.is.not(status.role, "leader");
}

async function assertAllThere(cluster: Cluster): Promise<void> {
  cluster.startAll();
  await cluster.whole();
  for (const node of cluster.nodes) {
    assert.is((await node.get("kept")).text, "value");
  }
  await cluster.node(1).mustPut("again", "x");
  await cluster.assertSameState();
}

const wholeCluster = sharedCluster();

scenario("a follower left alone", async () => {
  const cluster = await wholeCluster();
  await cluster.node(1).mustPut("kept", "value");
  await cluster.assertSameState();
  const [left, other] = await cluster.followers();
  assert.ok(left && other);
  const leader = await cluster.leader();
  const { term } = await left.status();
  await Promise.all([leader.kill(), other.kill()]);
  await assertSaysSo(left);
  assert.is((await left.status()).term, term, "nobody answers its pre-votes, so its term stays");
  await left.stop();
  await assertAllThere(cluster);
});

scenario("a leader left alone", async () => {
  const cluster = await wholeCluster();
  await cluster.node(1).mustPut("kept", "value");
  await cluster.assertSameState();
  const left = await cluster.leader();
  const others = await cluster.followers();
  await Promise.all(others.map((node) => node.kill()));
  await assertSaysSo(left);
  await left.stop();
  await assertAllThere(cluster);
});

scenario("a node that is started alone answers what needs no other node", async () => {
  const cluster = await wholeCluster();
  await cluster.node(1).mustPut("kept", "value");
  await cluster.assertSameState();
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  const left = cluster.node(1);
  left.start();
  await until("the node answers", 10_000, async () => {
    const answer = await left.ask("GET", "/livez").catch(() => null);
    return answer?.status === 200 || null;
  });
  assert.is((await left.get("kept", "local")).text, "value");
  assert.is((await left.ask("GET", "/metrics")).status, 200);
  const { status, text } = await left.ask("POST", "/v1/compact");
  assert.is(status, 200, text);
  assertProblem(await left.get("kept"), { status: 503, code: "no_leader" });
});

scenario("requests that wait while the majority returns are answered", async () => {
  const cluster = await wholeCluster();
  await cluster.node(1).mustPut("kept", "value");
  const leader = await cluster.leader();
  const [left] = await cluster.followers();
  assert.ok(left);
  await leader.kill();
  // The other follower still runs: an election, and then the answer, within the hold of two timeouts
  // where the dice are kind, and a clear refusal where they are not.
  const [read, write] = await Promise.all([left.get("kept"), left.put("held", "x")]);
  if (read.status === 200) assert.is(read.text, "value");
  else assertProblem(read, { status: 503, code: "no_leader" });
  if (write.status === 201) assert.is((await left.get("held")).text, "x");
  else assert.ok([503, 504].includes(write.status), write.text);
});

test.run();
