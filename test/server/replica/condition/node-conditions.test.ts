/** When nodes send pulses, and which troubles are no sickness. `test/lab/sick-nodes` has the sicknesses. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeId } from "../../../../server/raft/entry.ts";
import { isPulse } from "../../../../server/replica/condition/pulse.ts";
import { Vitals } from "../../../../server/replica/condition/vitals.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { TestTime } from "../../../test-time.ts";

function cluster(onMessage: SimulatedNodes["onMessage"] = () => 1) {
  const nodes = new SimulatedNodes({ count: 3 });
  nodes.onMessage = onMessage;
  const leader = nodes.awaitLeader();
  nodes.time.run(1_000);
  const sick = () => nodes.running.flatMap((id) => [...nodes.replica(id).conditions.reported]);
  return { nodes, leader, follower: nodeId((leader % 3) + 1), sick };
}

test("a silent node is named until it is back, and then the pulses become rare again", () => {
  const { nodes, leader, follower, sick } = cluster();
  nodes.onMessage = (from) => (from === follower ? "lost" : 1);
  nodes.time.run(3_000);
  assert.is(nodes.replica(leader).conditions.sicknessOf(follower), "unresponsive");
  let pulses = 0;
  nodes.onMessage = (from, to, message) => {
    if (from === leader && to === follower && isPulse(message)) pulses++;
    return 1;
  };
  nodes.time.run(1_000);
  assert.equal(sick(), []);
  nodes.time.run(10_000);
  pulses = 0;
  nodes.time.run(20_000);
  assert.is(pulses, 4);
});

test("one broken link makes neither of its ends sick", () => {
  const { nodes, leader, follower, sick } = cluster();
  nodes.onMessage = (from, to) => (from + to === leader + follower ? "lost" : 1);
  nodes.time.run(10_000);
  assert.equal(sick(), []);
});

test("neither a dead node nor a node without pulses is sick", () => {
  const { nodes, sick } = cluster((from, to, message) =>
    isPulse(message) && (from === 3 || to === 3) ? "lost" : 1,
  );
  nodes.crash(nodeId(1));
  nodes.time.run(5_000);
  assert.equal(sick(), []);
  nodes.start(nodeId(1));
  nodes.time.run(5_000);
  assert.equal(sick(), []);
});

test("an invalid pulse is dropped", () => {
  const { nodes, leader, follower, sick } = cluster();
  for (const text of ["", "null", '{"pendingMs":9000}'])
    nodes.deliver(leader, follower, { type: "answer", requestId: 0, body: Buffer.from(text) });
  nodes.time.run(6_000);
  assert.equal([sick(), nodes.leader], [[], leader]);
});

test("a late loop counts only if neither work nor the disk explains it", () => {
  const slowLoopMs = (busyMs: number, blockedMs: number): number => {
    const time = new TestTime();
    const vitals = new Vitals(time.clock());
    for (; time.nowMs < 4_000; time.nowMs += 400) {
      vitals.blocked(blockedMs);
      vitals.delayed(350, busyMs);
    }
    return vitals.figures.slowLoopMs;
  };
  assert.equal([slowLoopMs(60, 0), slowLoopMs(350, 0), slowLoopMs(0, 350)], [350, 0, 0]);
});

test("a starved process is found although some of its pauses fall into a sync", () => {
  const time = new TestTime();
  const vitals = new Vitals(time.clock());
  for (; time.nowMs < 4_000; time.nowMs += 400) {
    if (time.nowMs % 1_200 === 0) vitals.blocked(380);
    vitals.delayed(350, 60);
  }
  assert.is(vitals.figures.slowLoopMs, 350);
});

test("one long pause of many replicas is no slow disk", () => {
  const vitals = new Vitals(new TestTime().clock());
  for (let replica = 0; replica < 8; replica++) vitals.synced(3_000, 3_000, 1);
  assert.is(vitals.figures.slowSyncMs, 0);
});

test("one long pause of many replicas does not make a slow disk slower", () => {
  const time = new TestTime();
  const vitals = new Vitals(time.clock());
  for (; time.nowMs < 6_000; time.nowMs += 150) vitals.synced(150, 150, 1);
  time.nowMs += 3_000;
  for (let replica = 0; replica < 8; replica++) vitals.synced(3_000, 3_000, 1);
  assert.is(vitals.figures.slowSyncMs, 150);
});

test("a sync whose end a paused process notices late is no stall", () => {
  const vitals = new Vitals(new TestTime().clock());
  vitals.synced(3_000, 25, 1);
  assert.is(vitals.figures.longestSyncMs, 0);
});

test.run();
