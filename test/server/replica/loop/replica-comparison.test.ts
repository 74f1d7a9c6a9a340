/** Nodes whose states differ at equal indexes: they are found, named, and do not go on serving. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { MapRows } from "../../../../lab/state/map-rows.ts";
import type { Limits } from "../../../../server/limits.ts";
import type { PeerMessage } from "../../../../server/protocol/peer-message.ts";
import { decodeEnclosed } from "../../../../server/replica/loop/enclosed-message.ts";
import { ReplicaDiffers } from "../../../../server/replica/loop/replica-comparison.ts";
import { index, nodeId, type NodeId } from "../../../../server/raft/entry.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

function put(nodes: SimulatedNodes, id: NodeId, key: string): void {
  const call = nodes.put(id, key, "v");
  nodes.time.until(() => call.answer !== null, 2_000);
  assert.ok(call.answer?.ok, `${key} is written`);
}

/** The state changes behind the program's back, as by a bug or by damaged memory. */
function tamper(nodes: SimulatedNodes, id: NodeId): void {
  const row = { key: "tampered", value: new Uint8Array(1), contentType: null };
  nodes.host(id).machine.readRows((rows) => (rows as MapRows).put(row, index(1)));
}

function cluster(
  limits: Partial<Limits> = {},
  count = 3,
): {
  nodes: SimulatedNodes;
  leader: NodeId;
  followers: readonly NodeId[];
} {
  const nodes = new SimulatedNodes({ count, limits });
  const leader = nodes.awaitLeader();
  put(nodes, leader, "a");
  const followers = nodes.ids.filter((id) => id !== leader);
  nodes.time.until(() => followers.every((id) => nodes.host(id).machine.has("a")), 2_000);
  return { nodes, leader, followers };
}

const differing = (nodes: SimulatedNodes, ids: readonly NodeId[]): (readonly NodeId[])[] =>
  ids.map((id) => nodes.replica(id).info.differing);

test("a follower that differs is named on every node and ends, to be made anew", () => {
  const { nodes, leader, followers } = cluster();
  const [wrong, right] = followers as [NodeId, NodeId];
  tamper(nodes, wrong);
  put(nodes, leader, "b");
  nodes.time.until(() => nodes.host(wrong).died !== null, 3_000);
  assert.instance(nodes.host(wrong).died, ReplicaDiffers);
  nodes.time.until(() => nodes.replica(right).info.differing.length > 0, 100);
  assert.equal(differing(nodes, [leader, right]), [[wrong], [wrong]]);
  const text = `the state of node ${wrong} at entry`;
  assert.is(nodes.warnings.filter((warning) => warning.startsWith(text)).length, 3, "each log");

  nodes.host(wrong).machine.file.isDamaged = true;
  nodes.start(wrong);
  nodes.time.until(() => nodes.replica(leader).info.differing.length === 0, 10_000);
  assert.equal([...nodes.host(wrong).machine.rows], [...nodes.host(right).machine.rows]);
});

test("a member that comes back with another state is found without new entries", () => {
  const { nodes, leader, followers } = cluster();
  const [wrong] = followers as [NodeId, NodeId];
  nodes.crash(wrong);
  nodes.time.run(3_000);
  nodes.host(wrong).machine.file.silentChange = 1;
  nodes.start(wrong);
  nodes.time.until(() => nodes.host(wrong).died !== null, 10_000);
  assert.instance(nodes.host(wrong).died, ReplicaDiffers);
  assert.equal(nodes.replica(leader).info.differing, [wrong]);
});

test("a leader that differs ends, and the others go on without it", () => {
  const { nodes, leader, followers } = cluster();
  tamper(nodes, leader);
  put(nodes, leader, "b");
  nodes.time.until(() => nodes.host(leader).died !== null, 3_000);
  assert.instance(nodes.host(leader).died, ReplicaDiffers);
  const next = nodes.awaitLeader();
  assert.ok(followers.includes(next));
  put(nodes, next, "c");
});

test("two voters that differ reject requests until the third decides", () => {
  const { nodes, leader, followers } = cluster();
  const [wrong, away] = followers as [NodeId, NodeId];
  nodes.crash(away);
  tamper(nodes, wrong);
  put(nodes, leader, "b");
  nodes.time.until(
    () => nodes.replica(leader).info.isDoubted && nodes.replica(wrong).info.isDoubted,
    5_000,
  );
  const write = nodes.put(leader, "c", "v");
  const read = nodes.get(wrong, "a");
  nodes.time.until(() => write.answer !== null && read.answer !== null, 100);
  assert.equal(write.answer, { ok: false, error: "doubted", outcome: "not_applied" });
  assert.is(read.answer, "error: doubted");

  nodes.start(away);
  nodes.time.until(() => nodes.host(wrong).died !== null, 10_000);
  nodes.time.until(() => !nodes.replica(leader).info.isDoubted, 1_000);
  put(nodes, leader, "d");
});

/**
 * The leader is wrong, one follower is right, and the other one needs a snapshot. `isRecent`: the nodes were
 * compared just before the leader went wrong, and are not compared again before the snapshot is made.
 */
function undecided(isRecent = false): {
  nodes: SimulatedNodes;
  wrong: NodeId;
  right: NodeId;
  behind: NodeId;
} {
  const limits = { logEntriesMax: 2, logTailBytesMin: 1, checkpointBytes: 1 };
  const { nodes, leader: wrong, followers } = cluster(limits);
  const [right, behind] = followers as [NodeId, NodeId];
  nodes.crash(behind);
  for (let i = 0; i < 200; i++) put(nodes, wrong, `b${i}`);
  nodes.time.run(60_000);
  assert.ok(nodes.host(wrong).log.firstIndex > 10, "the log lacks entries");
  if (isRecent) {
    put(nodes, wrong, "b");
    nodes.time.run(100);
  }
  tamper(nodes, wrong);
  put(nodes, wrong, "c");
  nodes.start(behind);
  nodes.time.run(20_000);
  return { nodes, wrong, right, behind };
}

function awaitRightState(nodes: SimulatedNodes, right: NodeId, behind: NodeId): void {
  nodes.time.until(() => nodes.host(behind).machine.has("c"), 60_000);
  assert.not(nodes.host(behind).machine.has("tampered"));
  nodes.time.until(() => !nodes.replica(right).info.isDoubted, 10_000);
  put(nodes, right, "d");
}

test("a voter that needs a snapshot does not decide, because it would be a copy of the leader", () => {
  const { nodes, wrong, right, behind } = undecided();
  assert.is(nodes.host(right).died, null);
  assert.ok(nodes.replica(right).info.isDoubted && nodes.replica(wrong).info.isDoubted);
  assert.not(nodes.host(behind).machine.has("c"));
});

test("a leader that goes wrong just before it makes a snapshot does not send it", () => {
  const { nodes, wrong, right, behind } = undecided(true);
  assert.is(nodes.host(right).died, null);
  assert.ok(nodes.replica(right).info.isDoubted && nodes.replica(wrong).info.isDoubted);
  assert.not(nodes.host(behind).machine.has("c"));
});

test("a leader sends a snapshot although nobody is left to compare it with", () => {
  const compaction = { logEntriesMax: 2, logTailBytesMin: 1, checkpointBytes: 1 };
  // The leader waits longer for answers than it keeps a snapshot that nobody needs.
  const { nodes, leader, followers } = cluster({ ...compaction, snapshotKeptMs: 1_000 });
  for (let i = 0; i < 200; i++) put(nodes, leader, `b${i}`);
  nodes.time.run(60_000);
  for (const id of followers) {
    nodes.crash(id);
    nodes.host(id).machine.file.isDamaged = true;
  }
  for (const id of followers) nodes.start(id);
  nodes.time.until(() => followers.every((id) => nodes.host(id).machine.has("b9")), 20_000);
});

test("a person decides by removing the node that is wrong", () => {
  const { nodes, wrong, right, behind } = undecided();
  const { revision } = nodes.replica(right).configurations.committed;
  const change = { kind: "remove", id: wrong } as const;
  nodes.replica(right).changeCluster({ kind: "change", change, revision }, () => {});
  awaitRightState(nodes, right, behind);
});

test("a person decides by deleting the directory of the node that is wrong", () => {
  const { nodes, wrong, right, behind } = undecided();
  nodes.wipe(wrong);
  awaitRightState(nodes, right, behind);
  nodes.time.until(() => nodes.host(wrong).machine.has("d"), 60_000);
});

/** The cluster has five voters. The leader and one follower are right, one is wrong, and two need a snapshot. */
function undecidedOfFive() {
  const limits = { logEntriesMax: 2, logTailBytesMin: 1, checkpointBytes: 1 };
  const { nodes, leader, followers } = cluster(limits, 5);
  const [wrong, right, ...behind] = followers as [NodeId, NodeId, NodeId, NodeId];
  for (const id of behind) nodes.crash(id);
  for (let i = 0; i < 200; i++) put(nodes, leader, `b${i}`);
  nodes.time.run(60_000);
  tamper(nodes, wrong);
  put(nodes, leader, "c");
  for (const id of behind) nodes.start(id);
  nodes.time.run(20_000);
  assert.ok([leader, wrong, right].every((id) => nodes.replica(id).info.isDoubted));
  return { nodes, leader, wrong, right, behind: behind[0] };
}

test("two voters that agree stop doubting each other when the wrong one is gone", () => {
  for (const isRemoved of [false, true]) {
    const { nodes, leader, wrong, right, behind } = undecidedOfFive();
    const { revision } = nodes.replica(leader).configurations.committed;
    const change = { kind: "remove", id: wrong } as const;
    if (isRemoved)
      nodes.replica(leader).changeCluster({ kind: "change", change, revision }, () => {});
    else nodes.wipe(wrong);
    awaitRightState(nodes, right, behind);
  }
});

test("the doubt stays if the voter that differs is only down, or if another one is gone", () => {
  for (const isDown of [false, true]) {
    const { nodes, leader, wrong, right, behind } = undecidedOfFive();
    if (isDown) nodes.crash(wrong);
    else nodes.wipe(right);
    nodes.time.run(30_000);
    assert.ok(nodes.replica(leader).info.isDoubted);
    assert.not(nodes.host(behind).machine.has("c"));
  }
});

test("a learner that differs casts no doubt on the leader", () => {
  const { nodes, leader, followers } = cluster();
  const learner = nodeId(4);
  const { revision } = nodes.replica(leader).configurations.committed;
  const change = { kind: "add", id: learner, raft: "raft-4:1", http: "http-4:1" } as const;
  nodes.replica(leader).changeCluster({ kind: "change", change, revision }, () => {});
  nodes.add(learner);
  nodes.time.until(() => nodes.host(learner).machine.has("a"), 10_000);
  // The other voters do not know the comparison.
  nodes.onMessage = (_from, to, { type }) =>
    type === "ask" && followers.includes(to) ? "lost" : 1;
  tamper(nodes, learner);
  put(nodes, leader, "b");
  nodes.time.run(5_000);
  assert.not(nodes.replica(leader).info.isDoubted);
  put(nodes, leader, "c");
});

test("the doubt ends under a leader that never had it", () => {
  const { nodes, leader: wrong, followers } = cluster();
  const [right, unaware] = followers as [NodeId, NodeId];
  nodes.onMessage = (_from, to, { type }) => (type === "ask" && to === unaware ? "lost" : 1);
  tamper(nodes, wrong);
  put(nodes, wrong, "b");
  nodes.time.until(() => nodes.replica(right).info.isDoubted, 5_000);
  nodes.crash(wrong);
  nodes.onMessage = (from, _to, { type }) => (type === "preVote" && from === right ? "lost" : 1);
  nodes.time.until(() => nodes.leader === unaware, 10_000);
  nodes.time.until(() => !nodes.replica(right).info.isDoubted, 10_000);
  put(nodes, right, "c");
});

const isVerdict = (message: PeerMessage): boolean =>
  message.type === "ask" && decodeEnclosed(message)?.type === "verdict";

function repair(nodes: SimulatedNodes, wrong: NodeId): void {
  nodes.host(wrong).machine.file.isDamaged = true;
  nodes.start(wrong);
  nodes.time.until(() => nodes.host(wrong).machine.has("b"), 10_000);
}

test("a repaired node is no longer named under a leader that missed the verdict", () => {
  const { nodes, leader: wrong, followers } = cluster();
  const [aware, unaware] = followers as [NodeId, NodeId];
  nodes.onMessage = (from, to, message) =>
    (to === unaware && isVerdict(message)) || (from === aware && message.type === "preVote")
      ? "lost"
      : 1;
  tamper(nodes, wrong);
  put(nodes, wrong, "b");
  nodes.time.until(() => nodes.replica(aware).info.differing.includes(wrong), 3_000);
  nodes.time.until(() => nodes.leader === unaware, 10_000);
  repair(nodes, wrong);
  nodes.time.run(10_000);
  assert.equal(differing(nodes, nodes.ids), [[], [], []]);
});

test("a repaired node is no longer named by a follower that missed the last verdict", () => {
  const { nodes, leader, followers } = cluster();
  const [wrong, right] = followers as [NodeId, NodeId];
  tamper(nodes, wrong);
  put(nodes, leader, "b");
  nodes.time.until(() => nodes.host(wrong).died !== null, 3_000);
  nodes.time.until(() => nodes.replica(right).info.differing.includes(wrong), 100);
  nodes.onMessage = (_from, to, message) => (to === right && isVerdict(message) ? "lost" : 1);
  repair(nodes, wrong);
  nodes.time.until(() => nodes.replica(leader).info.differing.length === 0, 10_000);
  nodes.onMessage = () => 1;
  nodes.time.run(10_000);
  assert.equal(differing(nodes, nodes.ids), [[], [], []]);
});

test("equal nodes say nothing, and an idle cluster is compared seldom", () => {
  const { nodes, leader } = cluster();
  nodes.time.run(3_000);
  let compared = 0;
  nodes.onMessage = (_from, _to, { type }) => {
    if (type === "ask") compared++;
    return 1;
  };
  nodes.time.run(10_000);
  assert.is(compared, 8, "twice a question to each follower, and its answer");
  compared = 0;
  put(nodes, leader, "b");
  nodes.time.run(3_000);
  assert.is(compared, 4, "a question to each follower, and its answer");
  assert.equal(nodes.warnings, []);
});

test("members that do not know the comparison are left out of it", () => {
  const { nodes, leader, followers } = cluster();
  const [old, other] = followers as [NodeId, NodeId];
  nodes.onMessage = (_from, to, { type }) => (type === "ask" && to === old ? "lost" : 1);
  put(nodes, leader, "b");
  nodes.time.run(5_000);
  assert.equal(differing(nodes, [leader, other, old]), [[], [], []]);
  assert.equal(nodes.warnings, []);
});

test.run();
