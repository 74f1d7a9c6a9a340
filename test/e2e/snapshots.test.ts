/** Nodes that come back when the log has gone on without them: a snapshot brings them back. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { CheckedLoad } from "./load.ts";
import { watchTerm } from "./machine-stalls.ts";
import { scenario } from "./scope.ts";
import {
  assertNothingLeft,
  leaveBehind,
  sharedShortLogCluster,
  snapshotCatchUpMs,
} from "./snapshots-scene.ts";
import { until } from "./wait.ts";

const shortLogCluster = sharedShortLogCluster();

scenario("a follower down past compaction is brought back while writes go on", async (scope) => {
  const cluster = shortLogCluster();
  const { down, lastLogIndex } = await leaveBehind(cluster);
  const load = CheckedLoad.start(cluster);
  scope.onEnd(() => load.stop());
  await load.progresses(20, 10_000);
  const leader = await cluster.leader();
  const { appliedIndex } = await leader.status();
  const assertSameTerm = await watchTerm(scope, cluster.running);
  down.start();
  await until("the follower has caught up", snapshotCatchUpMs, async () => {
    const [own, its] = await Promise.all([leader.status(), down.status()]);
    return its.appliedIndex > appliedIndex && its.appliedIndex + 200 > own.appliedIndex;
  });
  await load.progresses(20, 10_000);
  await load.stop();
  await load.verify();
  await cluster.assertSameState();
  await assertSameTerm();
  const { firstLogIndex } = await down.status();
  assert.ok(firstLogIndex > lastLogIndex + 1, `its log begins at ${firstLogIndex}`);
  await assertNothingLeft(cluster);
});

test.run();
