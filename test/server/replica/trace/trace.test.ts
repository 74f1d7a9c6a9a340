/** The trace of a write: collected from all nodes, on one time line. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { index, nodeId, term, type NodeId } from "../../../../server/raft/entry.ts";
import type { TraceAnswer, WriteTrace } from "../../../../server/store/trace.ts";
import { EntryTimes, tracedEntries } from "../../../../server/replica/trace/entry-times.ts";
import { mergedTrace } from "../../../../server/replica/trace/merged-trace.ts";
import { client } from "../../asker.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

function traced(nodes: SimulatedNodes, id: NodeId, revision: number): TraceAnswer {
  let answer: TraceAnswer | null = null;
  nodes.replica(id).trace(index(revision), (now) => (answer = now));
  nodes.time.until(() => answer !== null, 2_000);
  return answer as unknown as TraceAnswer;
}

/** Stores a value through `id`, and returns its revision. */
function put(nodes: SimulatedNodes, id: NodeId): number {
  const call = nodes.put(id, "greeting", "hello");
  nodes.time.until(() => call.answer !== null, 2_000);
  const { answer } = call;
  if (!answer?.ok || answer.result.op !== "put") throw new Error("the put fails");
  return answer.result.revision;
}

const followerOf = (nodes: SimulatedNodes, leader: NodeId): NodeId =>
  nodes.ids.find((id) => id !== leader) ?? leader;

const linesOf = ({ steps }: WriteTrace): string[] =>
  steps.map(({ node, step, to }) => `${node} ${step}${to === undefined ? "" : ` ${to}`}`);

test("the trace of a write has the steps of all nodes", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const asked = followerOf(nodes, leader);
  const other = nodes.ids.find((id) => id !== leader && id !== asked) ?? leader;
  const revision = put(nodes, asked);
  for (const id of nodes.ids) {
    const answer = traced(nodes, id, revision);
    if (!answer.ok) throw new Error(answer.detail);
    const { trace } = answer;
    const { operation, keys, missing } = trace;
    assert.equal([operation, keys, missing], ["put", ["greeting"], []]);
    assert.equal([trace.leader, trace.revision], [leader, revision]);
    // Forwarded, sent, acknowledged, told of the commit: each message takes a millisecond.
    assert.is(trace.tookMs, 4);
    const lines = linesOf(trace);
    const perFollower = (follower: NodeId): string[] => [
      `${leader} sent ${follower}`,
      `${follower} written`,
      `${follower} synced`,
      `${follower} acknowledged ${leader}`,
      `${follower} applied`,
    ];
    const expected = [
      `${asked} forwarded ${leader}`,
      ...[`${leader} written`, `${leader} synced`, `${leader} committed`, `${leader} applied`],
      ...perFollower(asked),
      ...perFollower(other),
      `${asked} answered`,
    ];
    assert.equal([...lines].sort(), expected.sort());
    const placesOf = (...names: string[]): number[] => names.map((name) => lines.indexOf(name));
    const inOrder = placesOf(
      ...[`${asked} forwarded ${leader}`, `${leader} sent ${asked}`, `${asked} synced`],
      ...[`${leader} committed`, `${leader} applied`, `${asked} answered`],
    );
    assert.equal(
      inOrder,
      [...inOrder].sort((a, b) => a - b),
    );
  }
});

/** A follower has applied a write, and its sync lasts until `endSync`. */
function syncingFollower() {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const follower = followerOf(nodes, leader);
  nodes.time.run(100);
  let endSync = (): void => {};
  nodes.syncsInBackground = (id) => id === follower;
  nodes.host(follower).disk.inBackground = (sync) => (endSync = sync);
  const revision = put(nodes, follower);
  return { nodes, leader, follower, revision, endSync };
}

function assertAcknowledged(answer: TraceAnswer, follower: NodeId): void {
  if (!answer.ok) throw new Error(answer.detail);
  assert.match(linesOf(answer.trace).join(), `${follower} acknowledged`);
}

test("a sync that ends as the question arrives has its acknowledgement in the trace", () => {
  const { nodes, leader, follower, revision, endSync } = syncingFollower();
  const { time } = nodes;
  nodes.onMessage = (_from, to, { type }) => {
    // After the arrival of the message, and before the turn that handles it.
    if (type === "ask" && to === follower)
      time.at(time.nowMs, () => time.at(time.nowMs + 1, endSync));
    return 1;
  };
  assertAcknowledged(traced(nodes, leader, revision), follower);
});

test("a trace that begins between a sync and the next turn has the node's own acknowledgement", () => {
  const { nodes, follower, revision, endSync } = syncingFollower();
  // This schedules the turn, so the end of the sync does not run one.
  nodes.put(follower, "other", "");
  endSync();
  assertAcknowledged(traced(nodes, follower, revision), follower);
});

test("a trace waits for an acknowledgement whose turn was scheduled later", () => {
  const { nodes, follower, revision, endSync } = syncingFollower();
  nodes.time.at(nodes.time.nowMs, () => {
    nodes.put(follower, "other", "");
    endSync();
  });
  assertAcknowledged(traced(nodes, follower, revision), follower);
});

test("a node that gets the question before the entry is not missing", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const late = followerOf(nodes, leader);
  nodes.onMessage = (_from, to) => (to === late ? "lost" : 1);
  const revision = put(nodes, leader);
  nodes.onMessage = () => 1;
  assertAcknowledged(traced(nodes, leader, revision), late);
});

test("a node that is down, and one of a version without traces, are missing", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const [silent = leader, down = leader] = nodes.ids.filter((id) => id !== leader);
  const revision = put(nodes, leader);
  nodes.crash(down);
  nodes.onMessage = (_from, to, { type }) => (type === "ask" && to === silent ? "lost" : 1);
  const answer = traced(nodes, leader, revision);
  assert.ok(answer.ok);
  assert.equal(answer.ok && answer.trace.missing, [silent, down]);
});

test("a node remembers the newest entries since its start", () => {
  const nodes = new SimulatedNodes({ count: 1 });
  const leader = nodes.awaitLeader();
  const old = put(nodes, leader);
  nodes.crash(leader);
  nodes.start(leader);
  nodes.awaitLeader();
  const oldest = put(nodes, leader) - 1;
  const answer = traced(nodes, leader, old);
  assert.equal(answer, {
    ...{ ok: false, code: "compacted", oldestRevision: oldest },
    detail: `revision ${old} was too long ago: traces go back to ${oldest}`,
  });
});

test("an entry takes the place of the one that many entries before", () => {
  const times = new EntryTimes(nodeId(1));
  const entry = (at: number, inTerm = 1) => ({ index: index(at), term: term(inTerm) });
  for (let at = 5; at <= tracedEntries + 10; at++) times.stored([entry(at)], at, at);
  assert.is(times.oldest, 11);
  assert.is(times.recordOf(10), null);
  assert.equal(times.recordOf(11)?.times, { written: 11, synced: 11 });
  // A lagging follower still gets old entries.
  times.sent([entry(10)], nodeId(2), 1);
  assert.is(times.recordOf(10), null);
  assert.is(times.recordOf(10 + tracedEntries)?.peers.length, 0);
});

test("an entry that another leader has replaced leaves nothing behind", () => {
  const times = new EntryTimes(nodeId(1));
  const [old, next] = [1, 2].map((inTerm) => [{ index: index(7), term: term(inTerm) }]);
  times.stored(old ?? [], 1, 2);
  times.received(next ?? [], nodeId(3), 3);
  times.stored(next ?? [], 4, 5);
  const { leader, times: noted } = times.recordOf(7) ?? {};
  assert.equal([leader, noted], [3, { received: 3, written: 4, synced: 5 }]);
});

test("messages set the clocks of other machines right", () => {
  const [leader, follower] = [nodeId(1), nodeId(2)];
  const head = { term: term(1), leader };
  const trace = mergedTrace({
    at: index(9),
    voters: [leader, follower],
    records: [
      {
        id: leader,
        lead: { from: 0, to: 0 },
        record: {
          ...head,
          times: { asked: 100, written: 101, synced: 102, applied: 110, answered: 111 },
          peers: [{ id: follower, sent: 101, accepted: 109 }],
        },
      },
      {
        id: follower,
        // The collection itself knows less: the clock is between 0 and 10,000 ms behind.
        lead: { from: -10_000, to: 0 },
        record: {
          ...head,
          times: { received: 5_102, written: 5_103, synced: 5_107, acknowledged: 5_108 },
          peers: [],
        },
      },
    ],
  });
  const written = trace.steps.find(({ node, step }) => node === follower && step === "written");
  // Sent at 101 and accepted at 109: the clock is ahead by 4,999 to 5,001 ms.
  assert.equal(written, { atMs: 3, node: follower, step: "written", errorMs: 1 });
  assert.equal(
    trace.steps.find(({ step }) => step === "committed"),
    { atMs: 9, node: leader, step: "committed" },
  );
  assert.is(trace.tookMs, 11);
});

test("the route takes a revision, and nothing else", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "v" });
  const { status, json } = await ask("GET", "/v1/trace/2");
  assert.equal([status, json["revision"], json["operation"]], [200, 2, "put"]);
  for (const wrong of ["0", "-1", "x", "1e3", "12/3", ""]) {
    const refused = await ask("GET", `/v1/trace/${wrong}`);
    assert.is(refused.status, 400, wrong);
    assert.match(String(refused.json["detail"]), "a number from 1 on");
  }
  assert.is((await ask("PUT", "/v1/trace/12")).status, 405);
});

test.run();
