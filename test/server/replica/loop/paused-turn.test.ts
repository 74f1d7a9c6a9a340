/** A node whose log is synced in the background: what it does, and leaves undone, while the sync is pending. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../../server/limits.ts";
import { must } from "../../../../server/base/assert.ts";
import type { NodeId } from "../../../../server/raft/entry.ts";
import { DiskError } from "../../../../storage/disk/disk.ts";
import { HistoryScene } from "../../../storage/history-scene.ts";
import { SimulatedNodes } from "../../simulated-nodes.ts";

/** A cluster with one key, in which the leader or a follower waits for the sync of a put. */
function pausedCluster(count: number, role: "leader" | "follower") {
  const nodes = new SimulatedNodes({ count });
  const leader = nodes.awaitLeader();
  const first = nodes.put(leader, "k", "first");
  nodes.time.until(() => first.answer !== null, 1_000);
  nodes.time.run(100);
  const other = nodes.ids.find((each) => each !== leader);
  const id: NodeId = role === "leader" ? leader : must(other, "there is a follower");
  const syncs: (() => void)[] = [];
  let isHanging = true;
  nodes.syncsInBackground = (each) => each === id;
  nodes.host(id).disk.inBackground = (sync) => {
    if (isHanging) syncs.push(sync);
    else nodes.time.at(nodes.time.nowMs + 1, sync);
  };
  const put = nodes.put(leader, "k", "second");
  nodes.time.until(() => syncs.length > 0, 1_000);
  const endSync = (): void => {
    isHanging = false;
    assert.is(syncs.length, 1, "one sync is pending at a time");
    for (const sync of syncs.splice(0)) sync();
  };
  return { nodes, leader, id, replica: nodes.replica(id), put, endSync };
}

test("a write is answered after its sync, and writes that arrive meanwhile share the next one", () => {
  const { nodes, id, replica, put, endSync } = pausedCluster(1, "leader");
  const later = ["a", "b", "c"].map((key) => nodes.put(id, key, "v"));
  nodes.time.run(500);
  assert.is(put.answer, null);
  let entriesInSync = 0;
  endSync();
  assert.ok(put.answer?.ok);
  nodes.time.until(() => {
    if (replica.pausedAs !== null)
      entriesInSync = replica.info.lastLogIndex - replica.info.stableLogIndex;
    return later.every(({ answer }) => answer?.ok);
  }, 100);
  assert.is(entriesInSync, 3);
});

test("a follower says nothing during its sync, and starts no election after a long one", () => {
  const { nodes, id, replica, leader, endSync } = pausedCluster(3, "follower");
  const said: string[] = [];
  nodes.onMessage = (from, _, { type }) => {
    if (from === id) said.push(type);
    return 1;
  };
  nodes.time.run(10 * defaultLimits.electionTimeoutMs);
  assert.equal(said, []);
  endSync();
  nodes.time.run(100);
  assert.is(said[0], "appendAccepted");
  assert.not(said.includes("preVote"));
  assert.is(replica.leadership.leaderId, leader);
});

test("requests time out while the disk hangs, and each says whether it may be applied", () => {
  const { nodes, id, put } = pausedCluster(1, "leader");
  const [queued, read] = [nodes.put(id, "other", "v"), nodes.get(id, "k")];
  nodes.time.run(defaultLimits.requestDeadlineMs + 100);
  assert.is(put.answer?.ok === false && put.answer.outcome, "unknown");
  assert.is(queued.answer?.ok === false && queued.answer.outcome, "not_applied");
  assert.match(read.answer ?? "", "error: ");
});

test("a connection that breaks during the sync counts after the messages that came before", () => {
  const { nodes, replica, leader, endSync } = pausedCluster(3, "follower");
  nodes.time.run(3 * defaultLimits.heartbeatMs);
  nodes.crash(leader);
  nodes.time.run(5);
  replica.unreachable(leader);
  assert.is(replica.pausedAs?.leaderId, leader);
  endSync();
  nodes.time.run(5);
  assert.is(replica.leadership.leaderId, null);
});

test("a transfer of the leadership that is requested during the sync begins after it", () => {
  const { nodes, replica, put, endSync } = pausedCluster(3, "leader");
  const successor = must(replica.transferLeadership(), "a follower is connected");
  endSync();
  nodes.time.until(() => nodes.leader === successor, 100);
  assert.ok(put.answer?.ok);
});

test("a node that stops during the sync answers `unknown`, and does nothing when the sync ends", () => {
  const { nodes, replica, put, endSync } = pausedCluster(1, "leader");
  const { appliedIndex } = replica;
  replica.stop();
  assert.is(put.answer?.ok === false && put.answer.outcome, "unknown");
  endSync();
  nodes.time.run(100);
  assert.is(replica.appliedIndex, appliedIndex);
});

test("a runtime without threads may end the sync before its call returns", () => {
  const { nodes, id, endSync } = pausedCluster(1, "leader");
  nodes.host(id).disk.inBackground = (sync) => sync();
  endSync();
  const put = nodes.put(id, "k", "third");
  nodes.time.run(0);
  assert.ok(put.answer?.ok);
});

test("a failed sync ends the node", () => {
  const { nodes, id, put, endSync } = pausedCluster(1, "leader");
  const failure = new DiskError("log", "fdatasync", "EIO", "the disk failed");
  nodes.host(id).disk.beforeOperation = () => {
    throw failure;
  };
  endSync();
  assert.is(nodes.host(id).died, failure);
  assert.is(put.answer?.ok === false && put.answer.outcome, "unknown");
});

test("the history catches up during the sync, because watchers poll until it has", () => {
  const nodes = new SimulatedNodes({ count: 1 });
  const id = nodes.awaitLeader();
  let stepsBehind = 0;
  const history = Object.defineProperties(new HistoryScene().history, {
    isBehind: { get: () => stepsBehind > 0 },
    catchUp: { value: () => stepsBehind-- },
  });
  nodes.histories.set(id, history);
  nodes.crash(id);
  nodes.start(id);
  nodes.awaitLeader();
  nodes.time.run(100);
  nodes.syncsInBackground = () => true;
  nodes.host(id).disk.inBackground = () => {};
  stepsBehind = 5;
  nodes.put(id, "k", "v");
  nodes.time.run(100);
  assert.ok(nodes.replica(id).pausedAs, "the sync is pending");
  assert.is(stepsBehind, 0);
});

test.run();
