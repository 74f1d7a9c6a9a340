/** Sources that a standby cannot simply follow: slow, suspended, newer, or with another history. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SendRate } from "../../../../server/domains/standby/send-rate.ts";
import { must } from "../../../../server/base/assert.ts";
import { configuration } from "../../../../server/raft/configuration.ts";
import type { SimulatedNodes } from "../../nodes-scene.ts";
import { cluster, small, writeKeys } from "../../snapshot-scene.ts";
import { SimulatedStandby } from "./simulated-standby.ts";

const longLog = { logEntriesMax: 10_000, logBytesMax: 1 << 20 };

const problemOf = ({ standby }: SimulatedStandby): string => standby.status.problem ?? "";

test("a slow line carries all entries in the end, without a copy", () => {
  const nodes = cluster(longLog);
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  far.source.rateBytes = 64 << 10;
  far.standby.reconnect();
  writeKeys(nodes, 100, "x".repeat(4_000));
  const { nowMs } = nodes.time;
  far.awaitEqual();
  assert.ok(nodes.time.nowMs - nowMs > 4_000, "400 KB take more than 4 s");
  assert.is(far.standby.status.copies, 0);
});

test("streams that share a rate carry no more together than one of them may", () => {
  const nodes = cluster(longLog);
  const all = [new SimulatedStandby(nodes), new SimulatedStandby(nodes)];
  const pace = new SendRate(nodes.time.clock(), 64 << 10);
  for (const far of all) far.pace = pace;
  const { nowMs } = nodes.time;
  writeKeys(nodes, 100, "x".repeat(4_000));
  for (const far of all) far.awaitEqual();
  const tookMs = nodes.time.nowMs - nowMs;
  assert.ok(tookMs > 10_000 && tookMs < 15_000, `800 KB have taken ${tookMs} ms`);
});

test("a copy arrives although other streams use up the shared rate", () => {
  const nodes = cluster();
  writeKeys(nodes, 300, "x".repeat(3_000));
  const far = new SimulatedStandby(nodes);
  const clock = nodes.time.clock();
  const pace = new SendRate(clock, 64 << 10);
  far.pace = pace;
  // Twenty other streams read a message of 64 KiB each whenever they may.
  const others = (): void => {
    pace.sent(20 * (64 << 10));
    clock.after(pace.waitMs, others);
  };
  others();
  nodes.time.until(() => far.standby.status.copies === 1, 300_000);
});

test("the old state answers reads while a new copy arrives", () => {
  const nodes = cluster();
  writeKeys(nodes, 10, "old");
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  const before = far.appliedIndex;
  far.standby.rest("suspended");
  writeKeys(nodes, 300, "x".repeat(3_000));
  far.source.rateBytes = 64 << 10;
  far.standby.resume();
  let readsWhileCopying = 0;
  nodes.time.until(() => {
    if (far.standby.status.state === "copying" && far.appliedIndex === before) {
      const found = far.host.machine.lookup({ type: "get", key: "k5" });
      const value = found.type === "get" ? found.row?.value : undefined;
      assert.match(new TextDecoder().decode(value), /^old 5 /);
      readsWhileCopying++;
    }
    return far.appliedIndex > before;
  }, 60_000);
  assert.ok(readsWhileCopying > 100, `${readsWhileCopying} reads`);
  far.awaitEqual();
  assert.is(far.standby.status.copies, 1);
});

test("the log of a standby is no longer than that of its source", () => {
  const nodes = cluster();
  const far = new SimulatedStandby(nodes, small);
  writeKeys(nodes, 500);
  far.awaitEqual();
  nodes.time.run(10_000);
  const longest = Math.max(...nodes.ids.map((id) => nodes.host(id).log.bytes));
  assert.ok(far.host.log.bytes <= longest, `${far.host.log.bytes} bytes, source ${longest}`);
});

test("a standby that is suspended at the source says so, and continues from there", () => {
  const nodes = cluster(longLog);
  writeKeys(nodes, 10);
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  far.source.change("suspend");
  nodes.time.run(2_000);
  const before = far.appliedIndex;
  writeKeys(nodes, 20);
  nodes.time.run(2_000);
  assert.is(far.appliedIndex, before);
  assert.match(problemOf(far), /an operator of the source has suspended this standby/);
  assert.is(far.standby.status.sourceIndex, before + 20);
  const [{ lagMs, ...listed } = { lagMs: null }] = far.source.listed;
  assert.equal(listed, { name: "far", address: "10.9.0.1", state: "suspended", lagEntries: 20 });
  assert.ok(lagMs !== null && lagMs >= 2_000 && lagMs < 6_000, `${lagMs} ms behind`);
  // It stays suspended at each node of the source.
  far.source.line = "cut";
  nodes.time.run(2_000);
  far.source.line = "open";
  nodes.time.run(3_000);
  assert.is(far.appliedIndex, before);
  far.source.change("resume");
  far.awaitEqual();
  assert.is(far.standby.status.problem, null);
  assert.is(far.standby.status.copies, 0);
});

test("a pause at the source, and its end, last over a crash of every node", () => {
  const nodes = cluster(longLog);
  writeKeys(nodes, 10);
  const far = new SimulatedStandby(nodes);
  const restartAll = () => {
    for (const id of nodes.ids) {
      far.source.ended(id);
      nodes.crash(id);
      nodes.start(id);
      far.source.started(id);
    }
    nodes.awaitLeader();
  };
  far.awaitEqual();
  const before = far.appliedIndex;
  far.source.change("suspend");
  restartAll();
  writeKeys(nodes, 20);
  nodes.time.run(15_000);
  assert.is(far.appliedIndex, before);
  assert.match(problemOf(far), /an operator of the source has suspended this standby/);
  far.source.change("resume");
  restartAll();
  far.awaitEqual();
});

test("a full node rejects a pause that it cannot store, but ends one", () => {
  const nodes = cluster(longLog);
  writeKeys(nodes, 10);
  const far = new SimulatedStandby(nodes);
  const disks = nodes.ids.map((id) => nodes.host(id).disk);
  const changeIfFull = (kind: "suspend" | "resume") => {
    for (const disk of disks) disk.capacityBytes = disk.usedBytes;
    const answers = new Set(far.source.change(kind));
    for (const disk of disks) disk.capacityBytes = Infinity;
    return [...answers];
  };
  assert.equal(changeIfFull("suspend"), ["no_space not_applied"]);
  far.awaitEqual();
  far.source.change("suspend");
  assert.equal(changeIfFull("resume"), ["done"]);
  writeKeys(nodes, 10, "more");
  far.awaitEqual();
});

for (const [how, isRelayed, reason] of [
  ["", false, /has not known the newest entry .* for 30 s/],
  [", also if another one answers for it", true, /sends no entries, although there are more/],
] as const) {
  test(`a node of the source that has lost the other nodes is not followed any longer${how}`, () => {
    const nodes = cluster(longLog);
    writeKeys(nodes, 10);
    const far = new SimulatedStandby(nodes);
    far.awaitEqual();
    const { source } = far.standby.status;
    nodes.onMessage = (from, to) => (String(from) === source || String(to) === source ? "lost" : 1);
    nodes.time.until(() => nodes.leader !== null && String(nodes.leader) !== source, 10_000);
    if (isRelayed) far.source.answering = nodes.leader;
    const call = nodes.put(must(nodes.leader, "another node leads"), "k", "elsewhere");
    nodes.time.until(() => call.answer?.ok === true, 10_000);
    far.awaitEqual();
    assert.is.not(far.standby.status.source, source);
    assert.ok(far.told.some((text) => reason.test(text)));
  });
}

/** The next version knows this feature, and turns it on when all members know it. */
const later = "later";

function upgrade(nodes: SimulatedNodes, far: SimulatedStandby): void {
  for (const id of nodes.ids) {
    far.source.ended(id);
    nodes.crash(id);
    nodes.host(id).features = [later];
    nodes.start(id);
    far.source.started(id);
    nodes.awaitLeader();
  }
  nodes.time.until(() => {
    const { features = [] } = nodes.replica(nodes.awaitLeader()).configuration;
    return features.includes(later);
  }, 30_000);
}

for (const [how, limits] of [
  ["entries", longLog],
  ["a copy", {}],
] as const) {
  test(`a standby stops before ${how} of a newer source, and continues after its upgrade`, () => {
    const nodes = cluster(limits);
    writeKeys(nodes, 10);
    const far = new SimulatedStandby(nodes);
    far.awaitEqual();
    if (how === "a copy") far.standby.rest("suspended");
    upgrade(nodes, far);
    writeKeys(nodes, how === "a copy" ? 300 : 10, "new");
    if (how === "a copy") far.standby.resume();
    nodes.time.run(10_000);
    far.assertAlive();
    assert.match(problemOf(far), /entry \d+ of the source needs a newer version of kv: upgrade/);
    assert.ok(far.host.machine.has("k5"), "it still answers reads");
    far.crash();
    far.host.features = [later];
    far.start();
    far.awaitEqual();
  });
}

/** All nodes of the source lose their data, and begin again under the same id. */
function beginAgain(nodes: SimulatedNodes, far: SimulatedStandby): void {
  const { members } = nodes.replica(nodes.awaitLeader()).configuration;
  for (const id of nodes.ids) {
    far.source.ended(id);
    nodes.wipe(id);
  }
  const now = configuration(
    members.map((member) => ({ ...member, incarnation: nodes.host(member.id).incarnation })),
  );
  for (const id of nodes.ids) {
    nodes.host(id).form({ clusterId: "c", members: now.members });
    nodes.start(id);
    far.source.started(id);
  }
}

test("a source that has lost entries is not followed, and the standby says what to do", () => {
  const nodes = cluster(longLog);
  writeKeys(nodes, 40);
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  const before = far.appliedIndex;
  beginAgain(nodes, far);
  writeKeys(nodes, 10, "other");
  nodes.time.run(2_000);
  assert.match(problemOf(far), new RegExp(`has applied entry \\d+, and the standby has entry`));
  // The new entries have a later term than those that are lost.
  const leader = nodes.awaitLeader();
  far.source.ended(leader);
  nodes.crash(leader);
  nodes.awaitLeader();
  nodes.start(leader);
  far.source.started(leader);
  writeKeys(nodes, 40, "other");
  nodes.time.run(2_000);
  assert.match(problemOf(far), /each has entries that the other lacks; promote the standby/);
  assert.is(far.appliedIndex, before);
  far.assertAlive();
});

test.run();
