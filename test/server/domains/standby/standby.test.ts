/** A standby of simulated nodes: overlap, gaps, copies, full disks and broken lines. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { cluster, writeKeys } from "../../snapshot-scene.ts";
import { SimulatedStandby } from "./simulated-standby.ts";

test("a standby gets every entry, and goes on after a restart without a copy", () => {
  const nodes = cluster({ logEntriesMax: 10_000, logBytesMax: 1 << 20 });
  writeKeys(nodes, 50);
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  writeKeys(nodes, 50, "more");
  far.awaitEqual();
  const { appliedIndex } = far;
  far.crash();
  writeKeys(nodes, 20, "meanwhile");
  far.start();
  far.awaitEqual();
  assert.ok(far.appliedIndex > appliedIndex);
  assert.is(far.standby.status.copies, 0);
  assert.is(far.source.arrived.get("snapshotOffer"), undefined);
});

test("a standby that needs dropped entries gets a copy, and then the entries after it", () => {
  const nodes = cluster({ logBytesMax: 1 << 20 });
  writeKeys(nodes, 300);
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  assert.is(far.standby.status.copies, 1);
  writeKeys(nodes, 100, "more");
  far.awaitEqual();
  assert.is(far.standby.status.copies, 1);
});

test("a copy continues after a restart of the standby", () => {
  const nodes = cluster({ logBytesMax: 1 << 20 });
  writeKeys(nodes, 300);
  const far = new SimulatedStandby(nodes);
  far.source.rateBytes = 1_000;
  nodes.time.until(() => far.host.machine.file.incoming.saved !== null, 20_000);
  far.crash();
  far.start();
  far.awaitEqual();
  assert.match(far.told.join("\n"), /continues at byte \d+ of/);
});

test("the next node is asked if one fails, and a silent line is noticed", () => {
  const nodes = cluster({ logEntriesMax: 10_000, logBytesMax: 1 << 20 });
  writeKeys(nodes, 10);
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  const { source } = far.standby.status;
  const followed = nodes.ids.find((id) => String(id) === source) ?? nodes.awaitLeader();
  far.source.ended(followed);
  nodes.crash(followed);
  writeKeys(nodes, 10, "after the failure");
  far.awaitEqual();
  assert.is.not(far.standby.status.source, source);
  far.source.line = "silent";
  writeKeys(nodes, 10, "unheard");
  nodes.time.run(15_000);
  assert.match(far.standby.status.problem ?? "", /has sent nothing for 10 s/);
  far.source.line = "open";
  far.awaitEqual();
  assert.is(far.standby.status.problem, null);
});

test("a full disk holds the standby up, and it continues when there is space", () => {
  const nodes = cluster({ logEntriesMax: 10_000, logBytesMax: 1 << 20 });
  writeKeys(nodes, 10);
  const far = new SimulatedStandby(nodes, { diskFreeBytesMin: 0 });
  far.awaitEqual();
  far.host.disk.capacityBytes = far.host.disk.usedBytes;
  writeKeys(nodes, 100, "no room");
  nodes.time.run(5_000);
  assert.ok(far.appliedIndex < 100);
  far.assertAlive();
  far.host.disk.capacityBytes = Infinity;
  far.awaitEqual();
});

test("a state that differs from the source's is reported", () => {
  const nodes = cluster({ logEntriesMax: 10_000, logBytesMax: 1 << 20 });
  writeKeys(nodes, 10);
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  far.host.machine.file.silentChange = 7;
  nodes.time.run(61_000);
  assert.throws(() => far.assertAlive(), /its state at entry \d+ differs from that of the source/);
});

test("the log of a source keeps what a connected standby lacks, within its limits", () => {
  const nodes = cluster({ logBytesMax: 64 << 10 });
  writeKeys(nodes, 10);
  const far = new SimulatedStandby(nodes);
  far.awaitEqual();
  const address = Number(far.standby.status.source);
  const followed = nodes.ids.find((id) => id === address) ?? nodes.awaitLeader();
  const from = far.appliedIndex;
  // The standby hangs: it does not ask for the next message.
  far.source.line = "silent";
  writeKeys(nodes, 200);
  const { firstLogIndex } = nodes.replica(followed).info;
  assert.ok(firstLogIndex <= from + 1, `the log begins at ${firstLogIndex}`);
  writeKeys(nodes, 3_000);
  assert.ok(nodes.host(followed).log.bytes < 3 * (64 << 10), `${nodes.host(followed).log.bytes}`);
});

test.run();
