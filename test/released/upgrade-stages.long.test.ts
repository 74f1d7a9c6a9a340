/**
 * A service of 2.0.0 with keyspaces and standbys is upgraded under load, by the steps of `docs/operate/upgrades.md`. The
 * stages use one cluster, each as the stage before has left it.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { commandLineOf, lastRelease } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import { type Scope, scopedTest, shared } from "../e2e/scope.ts";
import { assertShardsCaughtUp, kvAt, standbyCommandMs, urlOfNode } from "../e2e/standby-scene.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { skipped } from "../harness/skipped.ts";
import { whyNoHistory } from "./history.ts";
import { batchStatusesAt } from "./shared-calls.ts";
import {
  assertFollows,
  assertNewFeatures,
  newFeatures,
  replace,
  type Scene,
  shardCounts,
  startScene,
  upgradeLastNode,
  upgradeStandby,
  whileServing,
} from "./upgrade-scene.ts";
import { forceSnapshot, lead } from "./upgrade.ts";

const started = shared(async (scope) => ({
  scene: await startScene(scope, lastRelease, { isFull: true }),
}));

function stage(name: string, run: (scene: Scene, scope: Scope) => Promise<void>): void {
  scopedTest(name, async (scope) => {
    const { scene } = started();
    if (scene === null) skipped(whyNoHistory(lastRelease) ?? "");
    else await run(scene, scope);
  });
}

/** Each key of each keyspace, with its value and its revision. */
async function rowsAt(node: ClusterNode): Promise<string[]> {
  using kv = connect(urlOfNode(node), { timeout: loadTimeoutMs });
  const rows: string[] = [];
  for (const keyspace of Object.keys(shardCounts)) {
    for await (const entry of kv.keyspace(keyspace).list({}))
      rows.push(`${keyspace} ${entry.key} ${entry.revision} ${entry.text()}`);
  }
  return rows;
}

stage("the standby is upgraded first, and the new kv makes a backup", async (scene, scope) => {
  const { cluster, backup } = scene;
  await whileServing(scope, scene, 1, [() => upgradeStandby(scene)]);
  const { code, text } = await kvAt(scope, cluster.node(1), "backup", backup);
  assert.is(code, 0, text);
});

stage("the released kv restores that backup", async ({ release, cluster, backup }, scope) => {
  const restored = await Cluster.prepare(scope, { size: 1, forms: [release] });
  const target = ["--data-dir", restored.dataDirectory, "--cluster", restored.spec];
  const command = [...commandLineOf(release), "restore", backup, ...target];
  const restore = new KvProcess(scope, { name: "kv restore", command });
  assert.is((await restore.endsWithin(standbyCommandMs)).code, 0, restore.stderr);
  restored.startAll();
  assert.equal(await rowsAt(await restored.whole()), await rowsAt(cluster.node(1)));
});

stage("mixed versions form one cluster without the new features", async (scene, scope) => {
  const { cluster, standby, oldStandby } = scene;
  const changes = [
    () => replace(scope, scene, 1, "new").then(() => lead(cluster, cluster.node(1))),
    () => replace(scope, scene, 2, "new").then(() => lead(cluster, cluster.node(3))),
    () => replace(scope, scene, 2, "old"),
  ];
  const steps = changes.map((change) => async () => {
    await change();
    for (const each of [standby, oldStandby]) await assertFollows(each, cluster);
  });
  await whileServing(scope, scene, 2, steps);
  await assertNewFeatures(cluster, []);
  const { members } = await cluster.node(1).status();
  assert.equal(
    members.map(({ holdsBack = [] }) => holdsBack.toSorted()),
    [[], newFeatures, newFeatures],
  );
  for (const each of [standby, oldStandby]) await assertShardsCaughtUp(each, cluster);
});

stage(
  "mixed versions serve concurrent calls, and send each other snapshots",
  async ({ cluster }) => {
    for (const id of [1, 2]) await batchStatusesAt(cluster.node(id), `mixed ${id}`);
    await forceSnapshot(cluster, cluster.node(1), cluster.node(2));
    await forceSnapshot(cluster, cluster.node(3), cluster.node(1));
    await cluster.assertSameState();
  },
);

stage("the new features come into force after the last node", async (scene, scope) => {
  const { cluster, standby } = scene;
  await whileServing(scope, scene, 3, [
    () => replace(scope, scene, 2, "new"),
    async () => {
      await assertNewFeatures(cluster, []);
      await upgradeLastNode(scope, scene, 3);
    },
  ]);
  await assertShardsCaughtUp(standby, cluster);
});

stage("the standby is promoted with all data, and its service continues", async (scene, scope) => {
  const { cluster, standby, callers } = scene;
  await assertShardsCaughtUp(standby, cluster);
  const rows = await rowsAt(cluster.node(1));
  await cluster.stopAll();
  const { code, text } = await kvAt(scope, standby, "standby", "promote", "--accept-loss");
  assert.is(code, 0, text);
  assert.equal(await rowsAt(standby), rows);
  await Promise.all(callers.map((caller) => caller.continueAt([urlOfNode(standby)])));
  // It would run beside the remaining tests.
  await standby.kill();
});

test.run();
