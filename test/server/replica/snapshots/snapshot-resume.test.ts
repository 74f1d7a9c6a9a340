/** Transfers of a snapshot that are interrupted, and what both sides keep of them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/base/assert.ts";
import type { Limits } from "../../../../server/limits.ts";
import { awaitEqual, cluster, lagging, writeKeys } from "../../snapshot-scene.ts";

const keptMs = 2_000;
const resumeMs = 40_000;

/** A follower that has saved the first 3,000 bytes of a snapshot. The link to it is cut. */
function interrupted(limits: Partial<Limits> = {}) {
  const nodes = cluster({ snapshotKeptMs: keptMs, snapshotResumeMs: resumeMs, ...limits });
  const down = lagging(nodes);
  const leader = nodes.awaitLeader();
  /** `offsets` are those of the chunks that have passed. */
  const link = { chunksLeft: 3, offsets: [] as number[] };
  nodes.onMessage = (_from, to, message) => {
    if (to !== down) return 1;
    if (link.chunksLeft === 0) return "lost";
    if (message.type !== "snapshotChunk") return 1;
    link.chunksLeft--;
    link.offsets.push(message.offset);
    return 1;
  };
  const { incoming } = nodes.host(down).machine.file;
  nodes.start(down);
  nodes.time.until(() => incoming.saved !== null, 20_000);
  const sent = () => must(nodes.host(leader).snapshots, "it runs").newest;
  const heal = (): void => {
    link.chunksLeft = Infinity;
    link.offsets = [];
    awaitEqual(nodes);
  };
  return { nodes, down, leader, link, incoming, sent, heal };
}

test("a transfer continues after a power loss, long after an unused snapshot would be deleted", () => {
  const { nodes, down, link, incoming, sent, heal } = interrupted();
  nodes.crash(down);
  nodes.time.run(resumeMs / 2);
  nodes.start(down);
  heal();
  const start = Math.min(...link.offsets);
  assert.ok(start > 1_000, `from byte ${start}`);
  assert.match(nodes.warnings.join("\n"), `continues at byte ${start} of `);
  assert.is(incoming.saved, null);
  nodes.time.run(2 * keptMs);
  assert.is(sent(), null);
});

test("a transfer continues after a connection was broken for longer than its timeout", () => {
  const { nodes, link, heal } = interrupted();
  nodes.time.run(resumeMs / 2);
  heal();
  assert.ok(Math.min(...link.offsets) > 1_000);
});

test("a receiver that loses power after every few chunks gets the whole snapshot", () => {
  const { nodes, down, link } = interrupted();
  const isInstalled = (): boolean => nodes.host(down).machine.applied.appliedIndex > 200;
  let restarts = 0;
  for (; !isInstalled(); restarts++) {
    assert.ok(restarts < 20, "it makes progress");
    nodes.crash(down);
    nodes.time.run(15_000);
    nodes.start(down);
    link.chunksLeft = 2;
    nodes.time.until(() => link.chunksLeft === 0 || isInstalled(), 20_000);
    nodes.time.run(600);
  }
  assert.ok(restarts > 1, `${restarts} restarts`);
});

test("both sides delete what they have if the transfer does not continue in time", () => {
  const { nodes, incoming, sent, heal } = interrupted();
  nodes.time.run(resumeMs - 2_000);
  assert.ok(sent() && incoming.saved);
  nodes.time.run(15_000);
  assert.equal([sent(), incoming.saved], [null, null]);
  heal();
});

test("the sender waits no longer when the log has passed its snapshot", () => {
  const { nodes, down, link, sent, heal } = interrupted({ snapshotResumeMs: 600_000 });
  nodes.crash(down);
  writeKeys(nodes, 600);
  nodes.time.run(15_000);
  assert.is(sent(), null);
  nodes.start(down);
  heal();
  assert.is(link.offsets[0], 0);
  assert.match(nodes.warnings.join("\n"), /^the snapshot for node . has failed .*$/);
});

test("the sender waits no longer when its disk is nearly full", () => {
  const { nodes, leader, sent } = interrupted({ diskFreeBytesMin: 1_000, diskReserveBytes: 0 });
  const { disk } = nodes.host(leader);
  disk.capacityBytes = disk.usedBytes + 100;
  nodes.time.until(() => nodes.replica(leader).info.disk.room === "low", 1_000);
  nodes.time.run(15_000);
  assert.is(sent(), null);
});

test("a part is deleted when the log has its last entry", () => {
  const { nodes, down, incoming, heal } = interrupted();
  const { saved } = incoming;
  heal();
  nodes.crash(down);
  incoming.saved = saved;
  nodes.start(down);
  nodes.time.run(1_000);
  assert.is(incoming.saved, null);
});

test("after a damaged part, the same snapshot is sent from its start", () => {
  const { nodes, down, link, incoming, sent, heal } = interrupted();
  const { id } = must(sent(), "it is kept");
  nodes.crash(down);
  const saved = must(incoming.saved, "it was saved");
  incoming.saved = { ...saved, batches: saved.batches.slice(1) };
  nodes.start(down);
  heal();
  assert.match(nodes.warnings.join("\n"), "the saved part of a snapshot is damaged");
  assert.ok(link.offsets.includes(0));
  assert.is(sent()?.id, id);
});

test.run();
