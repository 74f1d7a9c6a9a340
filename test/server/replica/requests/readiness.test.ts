/** A node is ready when the cluster can do without another one. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../../server/limits.ts";
import { Freshness } from "../../../../server/replica/loop/freshness.ts";
import { whyNotReady } from "../../../../server/replica/requests/status.ts";
import type { ClusterAnswer } from "../../../../server/replica/members/membership.ts";
import { must } from "../../../../server/base/assert.ts";
import { memberOf } from "../../../../server/raft/configuration.ts";
import { index, type NodeId } from "../../../../server/raft/entry.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

function started(): { nodes: SimulatedNodes; leader: NodeId; late: NodeId; other: NodeId } {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const [late, other] = nodes.ids.filter((id) => id !== leader);
  nodes.time.until(() => nodes.ids.every((id) => codeOf(nodes, id) === "ready"), 1_000);
  return { nodes, leader, late: must(late, "a follower"), other: must(other, "a follower") };
}

const codeOf = (nodes: SimulatedNodes, self: NodeId): string =>
  whyNotReady(nodes.host(self).replica, { self, isStandby: false })?.code ?? "ready";

/** The node hears its leader, but its entries do not arrive. */
function withholdEntries(nodes: SimulatedNodes, id: NodeId): void {
  nodes.onMessage = (_from, to, { type }) => (to === id && type === "append" ? "lost" : 1);
}

function write(nodes: SimulatedNodes, id: NodeId, withinMs = 100): void {
  const call = nodes.put(id, "key", `${nodes.time.nowMs}`);
  nodes.time.until(() => call.answer !== null, withinMs);
  assert.ok(call.answer?.ok);
}

test("a restarted node is ready only when it has the writes that it missed", () => {
  const { nodes, leader, late, other } = started();
  nodes.crash(late);
  for (let count = 0; count < 20; count++) write(nodes, leader);
  withholdEntries(nodes, late);
  nodes.start(late);
  assert.is(codeOf(nodes, late), "no_leader");
  nodes.awaitLeader();
  for (let step = 0; step < 50; step++) {
    assert.is(codeOf(nodes, late), "stale");
    nodes.time.run(100);
  }
  nodes.onMessage = () => 1;
  nodes.time.until(() => codeOf(nodes, late) === "ready", 2_000);
  assert.is(nodes.replica(late).appliedIndex, nodes.replica(leader).appliedIndex);
  nodes.crash(other);
  write(nodes, leader);
});

test("a running node that falls behind is not ready", () => {
  const { nodes, leader, late } = started();
  withholdEntries(nodes, late);
  write(nodes, leader);
  nodes.time.run(3_100);
  assert.is(codeOf(nodes, late), "stale");
});

test("nodes stay ready while they are idle, and under load", () => {
  const { nodes, leader } = started();
  for (let step = 0; step < 2_000; step++) {
    if (step >= 1_000) nodes.put(leader, "key", "value");
    nodes.time.run(10);
    for (const id of nodes.ids) assert.is(codeOf(nodes, id), "ready", `step ${step}`);
  }
});

test("a lag that keeps a node from becoming ready does not end the readiness of another", () => {
  for (const firstLagMs of [10, 1_400]) {
    let nowMs = 0;
    const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
    const freshness = new Freshness(clock, defaultLimits);
    for (let id = 1; id < 10; id++) {
      freshness.asked(id);
      freshness.confirmed(id, index(id));
      nowMs += id === 1 ? firstLagMs : 1_400;
      freshness.applied(index(id));
      assert.is(freshness.isCaughtUp, firstLagMs === 10);
    }
  }
});

test("a node that has lost its directory is ready only with its vote", () => {
  const { nodes, leader, late } = started();
  nodes.wipe(late);
  nodes.time.until(() => codeOf(nodes, late) === "ready", 20_000);
  assert.is(memberOf(nodes.replica(leader).configurations.committed, late)?.role, "voter");
});

test("a member that has lacked a few entries for seconds does not count as caught up", () => {
  const { nodes, leader, late, other } = started();
  // The leader has no sign that appends are lost, as if they were large and on their way.
  nodes.onMessage = (from, _to, { type }) =>
    from === late && type === "appendAccepted" ? "lost" : 1;
  write(nodes, leader);
  nodes.time.run(2_100);
  const replica = nodes.replica(leader);
  const answers: ClusterAnswer[] = [];
  const { revision } = replica.configuration;
  const change = { kind: "remove", id: other } as const;
  replica.changeCluster({ kind: "change", change, revision }, (answer) => answers.push(answer));
  nodes.time.until(() => answers.length > 0, 10_000);
  assert.match(answers[0]?.ok === false ? answers[0].detail : "", "must have caught up");
});

test.run();
