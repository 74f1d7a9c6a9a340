/** The data directories of each release open whole in this version. `stored-data.long.test.ts` checks the other stored files. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { builtInPorts, Cluster } from "../e2e/cluster.ts";
import { root } from "../e2e/executable.ts";
import { assertReplicasAgree } from "../e2e/keyspaces.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import withDates from "./27f6b16c.json" with { type: "json" };
import { serviceProgram } from "./service-program.ts";
import { allKinds, assertChanges, assertReads } from "./stored-2b670db5.ts";
import { assertFlowChanges, assertFlowReads } from "./stored-4fffa1e9.ts";
import { stored, storedRows } from "./stored-5eab9d2.ts";
import { assertSplitChanges, assertSplitReads } from "./stored-b7abc4ed.ts";
import { assertRecordChanges, assertRecordReads, recordSample } from "./stored-be4df904.ts";
import {
  assertKeyspaceChanges,
  assertKeyspaceReads,
  assertLaterChanges,
  assertPendingCalls,
  assertStoredHistory,
  keyspaceSamples,
} from "./stored-keyspaces.ts";
import { assertRequests } from "./stored-samples.ts";
import {
  assertRows,
  assertSessions,
  assertStoredStatus,
  claimBuiltInPorts,
  commandMs,
  json,
  openStandby,
  openStored,
  portsInUse,
  unpackStored,
} from "./stored-scene.ts";

// Each step has a deadline. A test has no deadline of its own, because it may wait for the built-in ports.

// Two changes of the hash must wait. Without the hold, the leader at once stores the position of its search for the data of queues.
// Without `--open`, the nodes of 2b670db5 store that the cluster stays closed.
for (const [release, { stateHash }, more] of [
  ["5eab9d2", stored, []],
  ["2b670db5", allKinds, ["--open"]],
] as const) {
  scopedTest(`the nodes of ${release} open with their stored hash`, async (scope) => {
    const flags = ["--features-of", "2.0.0", ...more];
    const cluster = await openStored(scope, unpackStored(scope, release), { flags });
    if (cluster === null) return skipped(portsInUse);
    for (const node of cluster.nodes)
      assert.is((await node.status()).stateHash, stateHash, `node ${node.id}`);
  });
}

scopedTest("the data directories of 5eab9d2 open with everything in them", async (scope) => {
  const cluster = await openStored(scope, unpackStored(scope, "5eab9d2"));
  if (cluster === null) return skipped(portsInUse);
  // One slice reads all keys of this sample.
  await until("the search for the data of queues has ended", commandMs, async () => {
    return (await cluster.node(1).status()).stateHash !== stored.stateHash;
  });
  await cluster.assertSameState();
  for (const node of cluster.nodes) {
    const { mending, members } = await node.status();
    assert.is(mending, null, `node ${node.id}`);
    assert.is(members.find(({ id }) => id === 4)?.role, stored.members["4"]);
    await assertRows(node);
    await assertSessions(node);
  }
  const old = storedRows().get("visits")?.revision;
  const conditional = await cluster.node(1).put("visits", "42", {
    headers: { "If-Match": `"${old}"` },
  });
  assert.is(conditional.status, 200, conditional.text);
  assert.ok(Number(conditional.json()["revision"]) > stored.appliedIndex, "revisions go on");
  await cluster.assertSameState();
});

scopedTest("the nodes and the standby of 2b670db5 open with everything in them", async (scope) => {
  const { tokens } = allKinds;
  const directory = unpackStored(scope, "2b670db5");
  const cluster = await openStored(scope, directory, { token: tokens.ops });
  if (cluster === null) return skipped(portsInUse);
  const standby = await openStandby(scope, directory, { tokens });
  await until("the standby is ready", commandMs, () => standby.isReady());
  for (const node of [...cluster.nodes, standby]) {
    await assertStoredStatus(node, allKinds);
    await assertReads(node, true);
  }
  assert.is((await json(standby, "/v1/standby"))["copies"], 0, "the standby keeps its data");
  await assertChanges(cluster.node(2));
  await cluster.assertSameState();
  await until("the standby has the changes", commandMs, async () => {
    return (await standby.status()).stateHash === (await cluster.node(1).status()).stateHash;
  });
});

for (const [release, sample] of keyspaceSamples) {
  scopedTest(`the data directories of ${release} open with everything in them`, async (scope) => {
    const options = { token: sample.tokens.ops, flags: sample.nodeFlags };
    const cluster = await openStored(scope, unpackStored(scope, release), options);
    if (cluster === null) return skipped(portsInUse);
    await assertReplicasAgree(cluster);
    for (const node of cluster.nodes) {
      await assertStoredStatus(node, sample);
      await assertKeyspaceReads(node, sample, { hasLater: true, isLocal: false });
      await assertStoredHistory(node, sample);
    }
    await assertPendingCalls(cluster.node(1), sample);
    await assertKeyspaceChanges(cluster.node(2), sample);
    await assertLaterChanges(cluster.node(2), sample);
    await assertReplicasAgree(cluster);
  });
}

scopedTest(
  "a directory that 27f6b16c has restored with --hold-dates still holds its dates",
  async (scope) => {
    if (!(await claimBuiltInPorts(scope))) return skipped(portsInUse);
    const { held, tokens } = withDates;
    const cluster = await Cluster.prepare(scope, { size: 1, ports: builtInPorts.slice(0, 3) });
    cluster.dataDirectory = join(unpackStored(scope, "27f6b16c"), held.dataDir);
    cluster.token = tokens.ops;
    cluster.startAll();
    const node = await cluster.whole();
    await assertKeyspaceReads(node, withDates, { hasLater: false, isLocal: false });
    await assertRequests(node, held.steps, { tokens });
  },
);

scopedTest(
  "the single node of 27f6b16c opens, and completes the work on its indexes",
  async (scope) => {
    const { dataDir, program, steps } = withDates.single;
    const directory = join(unpackStored(scope, "27f6b16c"), dataDir);
    const node = (await Cluster.prepare(scope, { size: 1 })).node(1);
    node.program = serviceProgram(scope, program.join("\n"), root);
    node.environment = { DATA_DIR: directory, HTTP: `127.0.0.1:${node.httpPort}` };
    node.start();
    await until("the single node is ready", commandMs, () => node.isReady());
    await assertRequests(node, steps, { tokens: {} });
    await node.stop();
  },
);

scopedTest("the data directories of b7abc4ed open with everything in them", async (scope) => {
  const cluster = await openStored(scope, unpackStored(scope, "b7abc4ed"));
  if (cluster === null) return skipped(portsInUse);
  await assertReplicasAgree(cluster);
  for (const node of cluster.nodes) {
    assert.is((await node.status()).mending, null, `node ${node.id}`);
    await assertSplitReads(node, { hasLater: true });
  }
  await assertSplitChanges(cluster.node(2));
  await assertReplicasAgree(cluster);
});

scopedTest("the data directories of 4fffa1e9 open with everything in them", async (scope) => {
  const cluster = await openStored(scope, unpackStored(scope, "4fffa1e9"));
  if (cluster === null) return skipped(portsInUse);
  await assertReplicasAgree(cluster);
  for (const node of cluster.nodes) {
    assert.is((await node.status()).mending, null, `node ${node.id}`);
    await assertFlowReads(node, { hasLater: true });
  }
  await assertFlowChanges(cluster.node(2));
  await assertReplicasAgree(cluster);
});

for (const folder of ["kv-data", "held", "converting"] as const) {
  scopedTest(`the nodes in ${folder} of be4df904 open with everything in them`, async (scope) => {
    const token = folder === "kv-data" ? recordSample.tokens.admin : null;
    const cluster = await openStored(scope, unpackStored(scope, "be4df904"), { token, folder });
    if (cluster === null) return skipped(portsInUse);
    await assertReplicasAgree(cluster);
    for (const node of cluster.nodes) {
      assert.is((await node.status()).mending, null, `node ${node.id}`);
      await assertRecordReads(node, folder);
    }
    await until("no job is a key", commandMs, async () => {
      return (await json(cluster.node(1), "/v1/kv?prefix=ticks/&count=true"))["count"] === 0;
    });
    await assertRecordChanges(cluster.node(2), folder);
    await assertReplicasAgree(cluster);
  });
}

test.run();
