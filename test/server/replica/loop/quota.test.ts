/** The quota of a replica, with real databases, because their size is what counts. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/raft/assert.ts";
import type { NodeId } from "../../../../server/raft/entry.ts";
import type { WriteAnswer } from "../../../../server/replica/loop/pending-writes.ts";
import { writeFailure } from "../../../../server/replica/requests/failures.ts";
import { encodeCommand } from "../../../../server/state/commands/command-codec.ts";
import type { Command } from "../../../../server/state/commands/command.ts";
import type { FileSyncs } from "../../../../storage/state/checkpoint.ts";
import type { KeyValueStore } from "../../../../storage/state/key-value-store.ts";
import { Scene } from "../../../storage/store-scene.ts";
import type { MemoryMachine } from "../../memory-machine.ts";
import { SimulatedNodes } from "../../simulated-nodes.ts";

const root = mkdtempSync(join(tmpdir(), "kv-quota-"));
const stores: KeyValueStore[] = [];
test.after(() => {
  for (const store of stores) store.close();
  rmSync(root, { recursive: true });
});

const quotaBytes = 1_000_000;
const overQuota: WriteAnswer = { ok: false, error: "overQuota", outcome: "not_applied" };
/** A sync on another thread would never end in simulated time. */
const noSyncs: FileSyncs = { begin: (_, done) => done(null), now: () => {}, start: null };

function cluster() {
  const machine = (): MemoryMachine => {
    const { store } = new Scene(join(root, `${stores.length}.sqlite`), noSyncs);
    stores.push(store);
    return store as unknown as MemoryMachine;
  };
  const nodes = new SimulatedNodes({
    count: 3,
    machine,
    logSizes: { segmentBytes: 64 << 10, preallocateBytes: 64 << 10 },
  });
  nodes.quotaBytes = quotaBytes;
  const leader = nodes.awaitLeader();
  const other = nodes.ids.find((id) => id !== leader);
  const write = (command: Command, id: NodeId = leader): WriteAnswer => {
    const answers: WriteAnswer[] = [];
    nodes.node(id).write(encodeCommand(command), (answer) => answers.push(answer));
    nodes.time.until(() => answers.length > 0, 1_000);
    return must(answers[0], "it has come");
  };
  const put = (key: string, bytes: number, id?: NodeId): WriteAnswer =>
    write({ op: "put", key, value: new Uint8Array(bytes), contentType: null }, id);
  /** Returns the number of values that were accepted. */
  const fill = (bytes: number): number => {
    let count = 0;
    while (count * bytes < 2 * quotaBytes && put(`k${count}`, bytes).ok) count++;
    return count;
  };
  return { nodes, leader, follower: must(other, "there are three"), write, put, fill };
}

test("writes are rejected as soon as the data is above the quota, through every node", () => {
  const { nodes, leader, follower, put, fill } = cluster();
  const count = fill(10_000);
  assert.ok(count >= 75 && count <= 100, `${count} values`);
  assert.equal(put("more", 1), overQuota);
  assert.equal(put("more", 1, follower), overQuota);
  const { dataBytes } = nodes.node(leader).info;
  assert.ok(dataBytes > quotaBytes && dataBytes < quotaBytes + 30_000, `${dataBytes} bytes`);
  const failure = writeFailure(overQuota, nodes.node(follower));
  assert.is(failure.code, "no_space");
  assert.match(failure.detail, /quota of 1000000 bytes.*delete keys.*--max-bytes/);
});

test("deletes are accepted above the quota, and writes right after them", () => {
  const { follower, write, put, fill } = cluster();
  fill(10_000);
  for (const key of ["k1", "k2", "k3"]) assert.ok(write({ op: "delete", key }, follower).ok);
  assert.ok(put("more", 100).ok);
});

test("a quota that is raised, lowered or removed counts at once", () => {
  const { nodes, put } = cluster();
  assert.ok(put("large", 200_000).ok);
  nodes.quotaBytes = 150_000;
  assert.equal(put("k", 1), overQuota);
  nodes.quotaBytes = 500_000;
  assert.ok(put("k", 400_000).ok);
  nodes.quotaBytes = null;
  assert.ok(put("k", 1).ok);
});

test("a key that is overwritten counts once, and with its newest size", () => {
  const { nodes, put } = cluster();
  for (let count = 0; count < 30; count++) assert.ok(put("k", 100_000).ok, `put ${count}`);
  assert.ok(put("k", quotaBytes).ok);
  nodes.time.run(50);
  assert.equal(put("other", 1), overQuota);
});

test("without a quota, the size includes new keys before their flush", () => {
  const { nodes, leader, put, write } = cluster();
  nodes.quotaBytes = null;
  nodes.time.run(100);
  const { info } = nodes.node(leader);
  const before = info.dataBytes;
  put("a", 5_000);
  put("a", 7_000);
  put("b", 1_000);
  write({ op: "delete", key: "b" });
  assert.is(info.dataBytes - before, 7_001);
});

test.run();
