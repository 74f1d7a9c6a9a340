/** A node whose log is synced in the background: what it does, and leaves undone, while the sync is pending. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock } from "../../../../node/process/system.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import { must } from "../../../../server/base/assert.ts";
import type { NodeId } from "../../../../server/raft/entry.ts";
import { statusOf } from "../../../../server/replica/requests/status.ts";
import { SharedResources } from "../../../../server/replica/sharing/shared-resources.ts";
import { DiskError } from "../../../../storage/disk/disk.ts";
import { HistoryScene } from "../../../storage/history-scene.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { TestTime } from "../../../test-time.ts";

/** A cluster with one key, in which the leader or a follower waits for the sync of a put. */
function syncingCluster(
  count: number,
  role: "leader" | "follower",
  nodes = new SimulatedNodes({ count }),
) {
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
    for (const sync of syncs.splice(0)) sync();
  };
  return { nodes, leader, id, replica: nodes.replica(id), put, endSync };
}

test("a write is answered after its sync, and writes that arrive meanwhile share the next one", () => {
  const { nodes, id, replica, put, endSync } = syncingCluster(1, "leader");
  const later = ["a", "b", "c"].map((key) => nodes.put(id, key, "v"));
  nodes.time.run(500);
  assert.is(put.answer, null);
  let entriesInSync = 0;
  endSync();
  assert.ok(put.answer?.ok);
  nodes.time.until(() => {
    if (replica.isSyncing) entriesInSync = replica.info.lastLogIndex - replica.info.stableLogIndex;
    return later.every(({ answer }) => answer?.ok);
  }, 100);
  assert.is(entriesInSync, 3);
});

for (const role of ["leader", "follower"] as const) {
  test(`a ${role} answers writes and reads during its sync, if the others have synced`, () => {
    const { nodes, id, replica } = syncingCluster(3, role);
    for (const value of ["third", "fourth"]) {
      const put = nodes.put(id, "k", value);
      nodes.time.run(50);
      const read = nodes.get(id, "k");
      nodes.time.run(50);
      assert.ok(put.answer?.ok);
      assert.is(read.answer, value);
    }
    assert.is(replica.appliedIndex - replica.info.stableLogIndex, 3);
  });
}

test("a read does not wait for the sync of a write that is not committed", () => {
  const { nodes, leader, id, endSync } = syncingCluster(3, "follower");
  nodes.time.run(50);
  nodes.crash(
    must(
      nodes.ids.find((each) => each !== leader && each !== id),
      "a third node",
    ),
  );
  const put = nodes.put(leader, "k", "third");
  const reads = [nodes.get(leader, "k"), nodes.get(id, "k")];
  nodes.time.run(2 * defaultLimits.electionTimeoutMs);
  assert.equal(
    reads.map(({ answer }) => answer),
    ["second", "second"],
  );
  assert.is(put.answer, null);
  endSync();
  nodes.time.run(10);
  assert.ok(put.answer?.ok);
});

test("a follower acknowledges nothing during its sync, falls silent if it hangs, and starts no election", () => {
  const { nodes, id, replica, leader, endSync } = syncingCluster(3, "follower");
  const { term } = replica.leadership;
  const said = new Set<string>();
  nodes.onMessage = (from, _, { type }) => {
    if (from === id) said.add(type);
    return 1;
  };
  nodes.time.run(6 * defaultLimits.electionTimeoutMs);
  assert.ok(said.has("heartbeatResponse"));
  assert.not(said.has("appendAccepted") || said.has("preVote"));
  said.clear();
  nodes.time.run(6 * defaultLimits.electionTimeoutMs);
  assert.equal([...said], ["answer"], "only pulses");
  endSync();
  nodes.time.run(3 * defaultLimits.heartbeatMs);
  assert.equal(replica.leadership, { role: "follower", term, leaderId: leader });
  assert.is(nodes.replica(leader).info.matchIndex(id), replica.info.lastLogIndex);
});

test("a leader whose sync hangs hands over, and votes only after the sync", () => {
  const { nodes, id, put, endSync } = syncingCluster(3, "leader");
  let votes = 0;
  nodes.onMessage = (from, _, { type }) => {
    if (from === id && type === "voteResponse") votes++;
    return 1;
  };
  nodes.time.run(2.5 * defaultLimits.electionTimeoutMs);
  assert.ok(put.answer?.ok);
  assert.ok(nodes.leader !== null && nodes.leader !== id);
  assert.is(votes, 0);
  assert.match(nodes.warnings.join(), /a sync of the log has not ended after \d+ ms/);
  endSync();
  nodes.time.run(10);
  assert.is(votes, 1);
});

test("an idle leader whose sync hangs still leads after 1.5 s, and is replaced after 2.5 s", () => {
  const { nodes, id } = syncingCluster(3, "leader");
  nodes.time.run(1_500);
  assert.is(nodes.leader, id);
  nodes.time.run(1_000);
  assert.ok(nodes.leader !== null && nodes.leader !== id, "no other node leads");
});

/** The leader waits for a sync. In `delay`, no timer fires for `ms`, and each process uses `share` of a processor. */
function delayedCluster(share: number) {
  const time = new TestTime();
  let processorMs = 0;
  const sharedBy = () => new SharedResources(defaultLimits, time.clock(), () => processorMs);
  const delay = (ms: number): void => {
    time.nowMs += ms;
    processorMs += share * ms;
    time.run(5);
  };
  return {
    ...syncingCluster(3, "leader", new SimulatedNodes({ count: 3, time, sharedBy })),
    delay,
  };
}

for (const share of [1, 0.4]) {
  test(`a leader that is busy on ${share} processors still leads 1.6 s after its sync hangs, and is replaced after 3 s`, () => {
    const { nodes, id, delay } = delayedCluster(share);
    for (let turn = 0; turn < 8; turn++) delay(195);
    assert.is(nodes.leader, id);
    for (let turn = 0; turn < 7; turn++) delay(195);
    assert.ok(nodes.leader !== null && nodes.leader !== id, "no other node leads");
  });
}

for (const [state, { share, turns, ms }] of Object.entries({
  suspended: { share: 0, turns: 2, ms: 30_000 },
  starved: { share: 0.05, turns: 15, ms: 400 },
  "busy for a few long turns": { share: 1, turns: 4, ms: 3_000 },
})) {
  test(`a process that is ${state} during a sync does not blame its disk`, () => {
    const { nodes, replica, delay, endSync } = delayedCluster(share);
    for (let turn = 0; turn < turns; turn++) delay(ms);
    assert.not(replica.conditions.hasHungSync);
    endSync();
    nodes.time.run(1_000);
    assert.not.match([...nodes.warnings, ...nodes.notices].join(), "disk");
  });
}

test("if all syncs take longer than an election timeout, the leader stays", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  nodes.time.run(100);
  const before = nodes.replica(leader).leadership;
  nodes.syncsInBackground = () => true;
  for (const id of nodes.ids) {
    nodes.host(id).disk.inBackground = (sync) =>
      void nodes.time.at(nodes.time.nowMs + 2.5 * defaultLimits.electionTimeoutMs, sync);
  }
  for (const value of ["a", "b", "c"]) {
    const put = nodes.put(leader, "k", value);
    nodes.time.until(() => put.answer !== null, 10_000);
    assert.ok(put.answer?.ok);
  }
  assert.is(nodes.replica(leader).leadership, before);
});

test("a flush that cannot wait syncs the log first, and acknowledges nothing", () => {
  const { nodes, id, leader, replica } = syncingCluster(3, "follower");
  nodes.time.until(() => replica.appliedIndex > replica.info.stableLogIndex, 1_000);
  const synced: string[] = [];
  nodes.host(id).beforeDiskOperation((operation, path) => {
    if (operation === "sync") synced.push(path.slice(-4));
  });
  replica.machine.flush();
  assert.equal(synced, [".log"]);
  nodes.time.run(100);
  assert.is(nodes.replica(leader).info.matchIndex(id), replica.appliedIndex - 1);
});

test("under steady writes no sync blocks, although segments begin and are deleted", () => {
  const limits = { logEntriesMax: 20, flushMs: 50, checkpointIdleMs: 0 };
  const nodes = new SimulatedNodes({ count: 3, limits });
  const leader = nodes.awaitLeader();
  nodes.time.run(100);
  nodes.syncsInBackground = () => true;
  const blocking: string[] = [];
  const seen = new Set<string>();
  for (const id of nodes.ids) {
    let isExpected = false;
    nodes.host(id).disk.inBackground = (sync) =>
      void nodes.time.at(nodes.time.nowMs + (id === leader ? 30 : 2), () => {
        isExpected = true;
        sync();
      });
    nodes.host(id).beforeDiskOperation((operation, path) => {
      seen.add(operation);
      if (operation.startsWith("sync") && !isExpected) blocking.push(path);
      isExpected = false;
    });
  }
  for (let count = 0; count < 300; count++) {
    const put = nodes.put(leader, "k", "v".repeat(50));
    nodes.time.until(() => put.answer?.ok === true, 1_000);
  }
  assert.ok(seen.has("create") && seen.has("remove"), [...seen].join());
  assert.equal(blocking, []);
});

test("a write times out while the only disk hangs, and may still be applied", () => {
  const { nodes, put } = syncingCluster(1, "leader");
  nodes.time.run(defaultLimits.requestDeadlineMs + 100);
  assert.is(put.answer?.ok === false && put.answer.outcome, "unknown");
});

test("a trace that is asked for during the sync includes it", () => {
  for (const role of ["leader", "follower"] as const) {
    const { nodes, leader, endSync } = syncingCluster(3, role);
    nodes.time.run(50);
    let text = "";
    const replica = nodes.replica(leader);
    replica.trace(replica.appliedIndex, (answer) => (text = JSON.stringify(answer)));
    nodes.time.run(50);
    endSync();
    nodes.time.run(10);
    assert.is(text.match(/"synced"/g)?.length, 3);
  }
});

test("a node that stops during the sync answers `unknown`, and does nothing when the sync ends", () => {
  const { nodes, replica, put, endSync } = syncingCluster(1, "leader");
  const { appliedIndex } = replica;
  replica.stop();
  assert.is(put.answer?.ok === false && put.answer.outcome, "unknown");
  endSync();
  nodes.time.run(100);
  assert.is(replica.appliedIndex, appliedIndex);
});

test("a runtime without threads may end the sync before its call returns", () => {
  const { nodes, id, endSync } = syncingCluster(1, "leader");
  nodes.host(id).disk.inBackground = (sync) => sync();
  endSync();
  const put = nodes.put(id, "k", "third");
  nodes.time.run(0);
  assert.ok(put.answer?.ok);
});

test("a failed sync ends the node", () => {
  const { nodes, id, put, endSync } = syncingCluster(1, "leader");
  const failure = new DiskError("log", "fdatasync", "EIO", "the disk failed");
  nodes.host(id).beforeDiskOperation(() => {
    throw failure;
  });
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
  assert.ok(nodes.replica(id).isSyncing, "the sync is pending");
  assert.is(stepsBehind, 0);
});

test("the status shows a new term only when it is saved", () => {
  const { nodes, leader, id, replica, endSync } = syncingCluster(5, "follower");
  const common = { version: "", limits: defaultLimits, plan: [], identityOf: () => null };
  const options = { ...common, self: id, clock: systemClock };
  const shownTerm = () => statusOf({ replica, clusterId: "" }, options, 0).term;
  const before = shownTerm();
  nodes.crash(leader);
  nodes.time.until(() => replica.leadership.term > before, 10_000);
  assert.is(shownTerm(), before);
  endSync();
  nodes.time.run(100);
  assert.ok(shownTerm() > before);
});

test("a leader that is elected with syncs of 20 s stays until it commits", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const old = nodes.awaitLeader();
  nodes.time.run(100);
  nodes.crash(old);
  nodes.syncsInBackground = () => true;
  for (const id of nodes.ids.filter((each) => each !== old)) {
    const { disk, files } = nodes.host(id);
    const { hardState } = must(files, "the node runs");
    disk.inBackground = (sync) => void nodes.time.at(nodes.time.nowMs + 20_000, sync);
    const save = hardState.save.bind(hardState);
    hardState.save = (state) => {
      nodes.time.nowMs += 40_000;
      save(state);
    };
  }
  nodes.time.until(() => nodes.leader !== null, 200_000);
  const replica = nodes.replica(must(nodes.leader, "a node leads"));
  const { leadership, info } = replica;
  nodes.time.run(25_000);
  assert.is(replica.leadership, leadership);
  assert.is(info.commitIndex, info.lastLogIndex);
});

test.run();
