/** A barrier is over when every member has applied an entry, and answered the writes from before. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { PendingCalls } from "../../../../server/domains/objects/store/pending-calls.ts";
import { barrierMs } from "../../../../server/replica/members/barriers.ts";
import type { NodeId } from "../../../../server/raft/entry.ts";
import type { ObjectAnswer } from "../../../../server/domains/objects/store/object-port.ts";
import { isPulse } from "../../../../server/replica/condition/pulse.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

/** Asks `id` for a barrier at its newest entry. */
function ask(nodes: SimulatedNodes, id: NodeId) {
  const call: { missing: readonly NodeId[] | null } = { missing: null };
  const revision = nodes.replica(id).appliedIndex;
  nodes.replica(id).barrier(revision, (missing) => (call.missing = missing));
  return { call, revision };
}

/** Three nodes, of which the first follower has just answered a write. */
function scene() {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const [asked, other] = nodes.ids.filter((id) => id !== leader);
  if (asked === undefined || other === undefined) throw new Error("there are two followers");
  return { nodes, asked, other };
}

const write = (nodes: SimulatedNodes, id: NodeId, key: string): void => {
  const put = nodes.put(id, key, "v");
  nodes.time.until(() => put.answer !== null, 10_000);
  assert.is(put.answer?.ok, true);
};

test("all members have applied the entry when the barrier is over, also one that was slow", () => {
  const { nodes, asked, other } = scene();
  // The commit of the write does not reach this member at first.
  nodes.onMessage = (_, to) => (to === other ? "lost" : 1);
  write(nodes, asked, "k");
  const { call, revision } = ask(nodes, asked);
  // The question itself must arrive.
  nodes.onMessage = () => 1;
  assert.ok(nodes.replica(other).appliedIndex < revision);
  nodes.time.until(() => call.missing !== null, barrierMs + 100);
  const late = call.missing?.includes(other) ?? false;
  assert.ok(late || nodes.replica(other).appliedIndex >= revision);
  const again = ask(nodes, asked);
  nodes.time.until(() => again.call.missing !== null, 1_000);
  assert.equal(again.call.missing, []);
});

test("a member that does not run is named, and not waited for", () => {
  const { nodes, asked, other } = scene();
  nodes.crash(other);
  write(nodes, asked, "k");
  const { call } = ask(nodes, asked);
  nodes.time.until(() => call.missing !== null, 1_000);
  assert.equal(call.missing, [other]);
});

test("a question or an answer that got lost is repeated", () => {
  for (const lost of ["ask", "answer"]) {
    const { nodes, asked } = scene();
    write(nodes, asked, "k");
    nodes.time.run(1_000);
    let count = 0;
    nodes.onMessage = (_from, _to, message) =>
      message.type === lost && !isPulse(message) && count++ < 2 ? "lost" : 1;
    const { call } = ask(nodes, asked);
    nodes.time.until(() => call.missing !== null, barrierMs + 100);
    assert.equal(call.missing, []);
    assert.ok(count > 2, `${count} messages of the type ${lost}`);
  }
});

test("a member with an unanswered write from before holds the barrier up", () => {
  const { nodes, asked, other } = scene();
  write(nodes, asked, "k");
  nodes.time.run(1_000);
  nodes.onMessage = (from, _, message) =>
    from === other && message.type === "forward" ? "lost" : 1;
  const stuck = nodes.put(other, "stuck", "v");
  nodes.time.run(100);
  const { call } = ask(nodes, asked);
  nodes.time.run(1_000);
  assert.is(call.missing, null);
  nodes.time.until(() => call.missing !== null, barrierMs);
  assert.equal(call.missing, stuck.answer === null ? [other] : []);
});

test("a member with an unanswered change of the members from before holds the barrier up", () => {
  const { nodes, asked, other } = scene();
  write(nodes, asked, "k");
  nodes.time.run(1_000);
  nodes.onMessage = (from, _, message) => (from === other && message.type === "ask" ? "lost" : 1);
  let isAnswered = false;
  const { revision } = nodes.replica(other).configurations.committed;
  const change = { kind: "remove", id: asked } as const;
  nodes
    .replica(other)
    .changeCluster({ kind: "change", change, revision }, () => (isAnswered = true));
  nodes.time.run(100);
  const { call } = ask(nodes, asked);
  nodes.time.run(1_000);
  assert.is(call.missing, null);
  nodes.time.until(() => call.missing !== null, barrierMs);
  assert.equal(call.missing, isAnswered ? [] : [other]);
});

test("a member with an unanswered call of an object from before holds the barrier up", async () => {
  const { nodes, asked, other } = scene();
  write(nodes, asked, "k");
  const answers = Promise.withResolvers<ObjectAnswer>();
  const calls = new PendingCalls({ call: () => answers.promise }, () => nodes.time.nowMs);
  nodes.oldestCallMs = (id) => (id === other ? calls.oldestMs : null);
  const called = calls.call({ kind: "counter", id: "1", method: "add", args: [] });
  nodes.time.run(1_000);
  const { call } = ask(nodes, asked);
  nodes.time.run(1_000);
  assert.is(call.missing, null);
  answers.resolve({ ok: true, result: "1", revision: 1 });
  await called;
  nodes.time.until(() => call.missing !== null, 1_000);
  assert.equal(call.missing, []);
});

test.run();
