/** Snapshots that are damaged, and transfers whose sender or receiver is killed. */

import { closeSync, openSync, readSync, writeSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { scenario } from "./scope.ts";
import {
  assertNothingLeft,
  bytesOnDisk,
  groupFile,
  leaveBehind,
  receivedBy,
  sharedShortLogCluster,
  shortLogFlags,
  snapshotCatchUpMs,
} from "./snapshots-scene.ts";
import { until } from "./wait.ts";

const shortLogCluster = sharedShortLogCluster();

/** Of a transfer. Ten where there is time: `KV_KILL_POINTS=10`. */
const killPoints = Number(process.env["KV_KILL_POINTS"] ?? 2);

/** Bytes that a node has made of a snapshot to send. */
const madeBy = (node: ClusterNode): number =>
  bytesOnDisk(groupFile(node, "snapshots/new")) +
  bytesOnDisk(groupFile(node, "snapshots/outgoing"));

scenario("a snapshot that is damaged is not taken in, and another one is sent", async () => {
  const cluster = shortLogCluster();
  const { down } = await leaveBehind(cluster);
  const leader = await cluster.leader();
  down.start();
  await until("a part of it has come", snapshotCatchUpMs, async () => receivedBy(down) > 200_000);
  const outgoing = groupFile(leader, "snapshots/outgoing");
  // Near its end, which is still to be sent.
  const offset = bytesOnDisk(outgoing) - 100_000;
  const file = openSync(outgoing, "r+");
  const byte = Buffer.alloc(1);
  readSync(file, byte, 0, 1, offset);
  writeSync(file, Buffer.of((byte[0] ?? 0) ^ 1), 0, 1, offset);
  closeSync(file);
  await cluster.whole();
  await cluster.assertSameState(snapshotCatchUpMs);
  assert.match(down.process.stderr, /sent a damaged snapshot/);
  await assertNothingLeft(cluster);
});

scenario(`the receiver is killed at ${killPoints} points of a transfer`, async () => {
  const cluster = shortLogCluster();
  const { down } = await leaveBehind(cluster);
  for (let point = 0; point < killPoints; point++) {
    down.start();
    const goal = 1 + point * 3_500_000;
    const { appliedIndex } = await (await cluster.leader()).status();
    await until(`the transfer has come to ${goal} bytes`, snapshotCatchUpMs, async () => {
      if (receivedBy(down) >= goal) return true;
      const its = await down.status();
      return its.appliedIndex >= appliedIndex;
    });
    await down.kill();
    await (await cluster.leader()).mustPut("point", String(point));
  }
  down.start();
  await cluster.whole();
  await cluster.assertSameState(snapshotCatchUpMs);
  await assertNothingLeft(cluster);
});

scenario(`the sender is killed at ${killPoints} points of a transfer`, async (scope) => {
  const cluster = await Cluster.start(scope, { flags: shortLogFlags });
  const { down } = await leaveBehind(cluster);
  for (let point = 0; point < killPoints; point++) {
    const leader = await cluster.leader();
    const { appliedIndex } = await leader.status();
    down.start();
    const goal = 1 + point * 3_500_000;
    await until(`the transfer has come to ${goal} bytes`, snapshotCatchUpMs, async () => {
      if (madeBy(leader) + receivedBy(down) >= goal) return true;
      return (await down.status()).appliedIndex >= appliedIndex;
    });
    await down.kill();
    await leader.kill();
    leader.start();
    await (await cluster.leader(20_000)).mustPut("point", String(point), 20_000);
  }
  down.start();
  await cluster.whole();
  await cluster.assertSameState(snapshotCatchUpMs);
});

test.run();
