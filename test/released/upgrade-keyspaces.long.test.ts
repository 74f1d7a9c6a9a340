/**
 * A service of 1cac0c90 with keyspaces and standbys is upgraded under load, by the steps of `docs/operate/upgrades.md`. The
 * stages use one cluster, each as the stage before has left it. The last tests upgrade 1.0.0 and 1.1.0.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Cluster, type ClusterNode, formationMs } from "../e2e/cluster.ts";
import { commandLineOf, root } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import { type Scope, scopedTest, shared } from "../e2e/scope.ts";
import {
  assertShardsCaughtUp,
  kvAt,
  standbyCatchUpMs,
  standbyCommandMs,
  urlOfNode,
} from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { skipped } from "../harness/skipped.ts";
import { whyNoHistory } from "./history.ts";
import { batchStatusesAt } from "./shared-calls.ts";
import { assertDatesRejected, assertDatesWork, assertDeadlinesKept } from "./upgrade-deadlines.ts";
import {
  assertFollows,
  assertNewFeatures,
  mixVersions,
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

const manual = readFileSync(join(root, "docs/operate/upgrades.md"), "utf8");

const started = shared(async (scope) => ({ scene: await startScene(scope, "1cac0c90") }));

function stage(name: string, run: (scene: Scene, scope: Scope) => Promise<void>): void {
  scopedTest(name, async (scope) => {
    const { scene } = started();
    if (scene === null) skipped(whyNoHistory("1cac0c90") ?? "");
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

stage("the old standby stops, says so, and serves reads", async ({ oldStandby }, scope) => {
  await until("the old standby says why it has stopped", standbyCatchUpMs, async () => {
    return /needs a newer version of kv/.test((await kvAt(scope, oldStandby, "standby")).text);
  });
  for (const path of ["", "/keyspaces/mail"]) {
    const { status, text } = await oldStandby.ask("GET", `${path}/v1/kv?limit=1&level=local`);
    assert.is(status, 200, text);
  }
  await oldStandby.stop();
});

stage("the released kv does with upgraded data what the manual says", async (scene, scope) => {
  const node = scene.cluster.node(3);
  await node.stop();
  node.program = null;
  node.form = scene.release;
  assert.is((await node.start().endsWithin(standbyCommandMs)).code, 5, node.process.stderr);
  for (const text of [node.process.stderr, manual]) assert.match(text, "needs a newer kv");
  await replace(scope, scene, 3, "new");
  assert.is((await node.status()).mending, null);
});

stage("the standby is promoted with all data, and its service continues", async (scene, scope) => {
  const { cluster, standby, callers } = scene;
  await assertShardsCaughtUp(standby, cluster);
  const rows = await rowsAt(cluster.node(1));
  await cluster.stopAll();
  const { code, text } = await kvAt(scope, standby, "standby", "promote");
  assert.is(code, 0, text);
  assert.equal(await rowsAt(standby), rows);
  await Promise.all(callers.map((caller) => caller.continueAt([urlOfNode(standby)])));
  // It would run beside the remaining tests.
  await standby.kill();
});

scopedTest(
  "a service of 4ab1c1f5 is upgraded under load, and a node can go back meanwhile",
  async (scope) => {
    const scene = await startScene(scope, "4ab1c1f5");
    if (scene === null) return skipped(whyNoHistory("4ab1c1f5") ?? "");
    const { cluster, standby, oldStandby } = scene;
    await whileServing(scope, scene, 4, mixVersions(scope, scene));
    for (const each of [standby, oldStandby]) {
      await assertShardsCaughtUp(each, cluster);
      await each.stop();
    }
    const refused = await cluster.node(1).ask("PUT", "/v1/members/2/maintenance?evictLeaders=true");
    assert.is(refused.status, 409);
    assert.match(refused.text, "upgrade node 2");
    const { code, text } = await kvAt(
      scope,
      cluster.node(2),
      ...["member", "maintenance", "3", "--evict-leaders"],
    );
    assert.is(code, 2, text);
    // The released node reads a maintenance that evicts leaders, and ends both.
    const path = "/v1/members/3/maintenance";
    assert.match(
      (await cluster.node(1).ask("PUT", `${path}?evictLeaders=true`)).text,
      '"evicted":[3]',
    );
    assert.match((await cluster.node(2).ask("DELETE", path)).text, '"maintenance":[]');
    assert.not.match((await cluster.node(1).ask("DELETE", path)).text, "evicted");
    await forceSnapshot(cluster, cluster.node(1), cluster.node(2));
    await forceSnapshot(cluster, cluster.node(2), cluster.node(3));
    await cluster.assertSameState();
    const pause = () => cluster.node(1).ask("POST", "/keyspaces/mail/v1/jobs/idle/pause");
    const early = await pause();
    assert.equal([early.status, /about jobs: 2;/.test(early.text)], [409, true], early.text);
    await whileServing(scope, scene, 5, [
      () => replace(scope, scene, 2, "new"),
      async () => {
        await until("the options of jobs", formationMs, async () => (await pause()).status === 200);
      },
    ]);
    await cluster.assertSameState();
  },
);

scopedTest(
  "a service of 6755b4cf is upgraded at full load, keeps its deadlines, and gets dates after the last node",
  async (scope) => {
    const scene = await startScene(scope, "6755b4cf", { isFull: true });
    if (scene === null) return skipped(whyNoHistory("6755b4cf") ?? "");
    const { cluster, standby, oldStandby } = scene;
    // The first start of the standbys is no part of the upgrade.
    for (const each of [standby, oldStandby]) await assertFollows(each, cluster);
    await whileServing(scope, scene, 6, mixVersions(scope, scene));
    for (const leader of [1, 2]) {
      await lead(cluster, cluster.node(leader));
      await assertDeadlinesKept(scene);
      await assertDatesRejected(scene);
    }
    for (const each of [standby, oldStandby]) await assertShardsCaughtUp(each, cluster);
    await oldStandby.stop();
    await forceSnapshot(cluster, cluster.node(2), cluster.node(3));
    await forceSnapshot(cluster, cluster.node(1), cluster.node(2));
    await whileServing(scope, scene, 7, [() => upgradeLastNode(scope, scene, 2)]);
    await assertDeadlinesKept(scene);
    await assertDatesWork(scene);
    await cluster.assertSameState();
    await assertShardsCaughtUp(standby, cluster);
  },
);

test.run();
