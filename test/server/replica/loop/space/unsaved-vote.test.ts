/** On a full copy-on-write file system, even term and vote cannot be saved. The node promises nothing, and continues later. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { term, type NodeId } from "../../../../../server/raft/entry.ts";
import { DiskError } from "../../../../../storage/disk/disk.ts";
import { SimulatedNodes } from "../../../nodes-scene.ts";
import { awaitEqual, cluster, other, writeKeys } from "../../../snapshot-scene.ts";

/** Returns a function that gives the room back. */
function rejectVotes(nodes: SimulatedNodes, id: NodeId): () => void {
  const host = nodes.host(id);
  host.beforeDiskOperation((operation, path) => {
    if (operation === "write" && path.endsWith("hard-state"))
      throw new DiskError(path, operation, "ENOSPC", "no room");
  });
  return () => host.beforeDiskOperation(() => {});
}

test("an unsaved vote elects no leader, and the election ends when there is room", () => {
  const nodes = cluster();
  writeKeys(nodes, 3);
  const old = nodes.awaitLeader();
  const full = other(nodes, old);
  const makeRoom = rejectVotes(nodes, full);
  const votes: string[] = [];
  nodes.onMessage = (from, _to, { type }) => {
    if (from === full && (type === "vote" || type === "voteResponse")) votes.push(type);
    return 1;
  };
  nodes.crash(old);
  nodes.time.run(10_000);
  assert.is(nodes.replica(full).info.disk.room, "full");
  assert.equal(votes, []);
  makeRoom();
  nodes.awaitLeader();
  writeKeys(nodes, 3);
  assert.is(nodes.replica(full).info.disk.room, "ok");
});

test("the only voter writes no entry of an unsaved term, and rejects writes until there is room", () => {
  const nodes = new SimulatedNodes({ count: 1 });
  const id = nodes.awaitLeader();
  nodes.crash(id);
  nodes.start(id);
  const { lastIndex } = nodes.host(id).log;
  const makeRoom = rejectVotes(nodes, id);
  nodes.time.run(5_000);
  const call = nodes.put(id, "a", "1");
  nodes.time.until(() => call.answer !== null, 1_000);
  assert.equal(call.answer, { ok: false, error: "noSpace", outcome: "not_applied" });
  assert.is(nodes.host(id).log.lastIndex, lastIndex);
  makeRoom();
  nodes.time.run(5_000);
  writeKeys(nodes, 3);
});

test("a snapshot is installed only after its term is saved", () => {
  const nodes = cluster();
  const full = other(nodes, nodes.awaitLeader());
  nodes.crash(full);
  writeKeys(nodes, 400);
  nodes.time.run(10_000);
  nodes.start(full);
  const makeRoom = rejectVotes(nodes, full);
  const { lastIndex } = nodes.host(full).log;
  // The offer is the first message of its term that the node receives.
  nodes.onMessage = (from, to, message) => {
    if (message.type !== "snapshotOffer") return 1;
    const later = { ...message, term: term(message.term + 1) };
    nodes.replica(to).receive(from, later, String(from));
    return "lost";
  };
  nodes.time.run(10_000);
  assert.is(nodes.replica(full).info.disk.room, "full");
  assert.is(nodes.host(full).log.lastIndex, lastIndex);
  nodes.onMessage = () => 1;
  makeRoom();
  nodes.time.run(10_000);
  awaitEqual(nodes);
});

test.run();
