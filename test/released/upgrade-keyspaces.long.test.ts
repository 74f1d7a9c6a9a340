/**
 * A service of 1cac0c90 with keyspaces and standbys is upgraded under load, by the steps of `docs/operate/upgrades.md`. The
 * stages use one cluster, each as the stage before has left it. The last tests upgrade the later releases.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { knownFeatures } from "../../server/state/keys/known-features.ts";
import { Cluster, type ClusterNode, formationMs } from "../e2e/cluster.ts";
import { commandLineOf, type Release, root } from "../e2e/executable.ts";
import { createKeyspaceAt, shardStatusAt } from "../e2e/keyspaces.ts";
import { KvProcess } from "../e2e/process.ts";
import { type Scope, scopedTest, shared } from "../e2e/scope.ts";
import {
  assertShardsCaughtUp,
  farNode,
  followFlags,
  kvAt,
  standbyCatchUpMs,
  standbyCommandMs,
  urlOfNode,
} from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { skipped } from "../harness/skipped.ts";
import withKeyspaces from "./1cac0c90.json" with { type: "json" };
import { whyNoHistory } from "./history.ts";
import { serviceProgram } from "./service-program.ts";
import { batchStatusesAt } from "./shared-calls.ts";
import { UpgradeClient } from "./upgrade-client.ts";
import { assertDatesRejected, assertDatesWork, assertDeadlinesKept } from "./upgrade-deadlines.ts";
import { objectsKeyspace, objectsLayout, TallyCaller, tallyService } from "./upgrade-service.ts";
import {
  forceSnapshot,
  lead,
  prepareReleased,
  type Released,
  replaceNode,
  underLoad,
} from "./upgrade.ts";

const releasedFeatures = withKeyspaces.features;
const newFeatures = knownFeatures.filter((name) => !releasedFeatures.includes(name)).toSorted();
const manual = readFileSync(join(root, "docs/operate/upgrades.md"), "utf8");

/** Only the upgrade from this release runs at full load, because that takes much processor time. */
const fullyLoaded: Release = "6755b4cf";

const shardCounts = { default: 1, mail: 1, [objectsKeyspace]: objectsLayout.shards };
const allShards = Object.entries(shardCounts).flatMap(([keyspace, length]) =>
  Array.from({ length }, (_, shard) => [keyspace, shard] as const),
);

interface Scene extends Released {
  /** The service with the released package, and with the package of this version. */
  readonly programs: Readonly<Record<"old" | "new", readonly string[]>>;
  /** It runs the service too, and is upgraded first. */
  readonly standby: ClusterNode;
  /** The released executable, which is never upgraded. */
  readonly oldStandby: ClusterNode;
  /** The file for the backup before the upgrade. */
  readonly backup: string;
  /** Of the loads so far. */
  readonly callers: TallyCaller[];
}

async function startScene(scope: Scope, release: Release): Promise<Scene | null> {
  const released = await prepareReleased(scope, release);
  if (released === null) return null;
  const { cluster, source } = released;
  const programs = {
    old: serviceProgram(scope, tallyService, source),
    new: serviceProgram(scope, tallyService, root),
  };
  for (const node of cluster.nodes) node.program = programs.old;
  cluster.startAll();
  const leader = await cluster.whole();
  await createKeyspaceAt(leader, { name: "mail" });
  await createKeyspaceAt(leader, { name: objectsKeyspace, shards: objectsLayout.shards });
  const standby = await farNode(scope, followFlags(...cluster.nodes));
  standby.program = programs.old;
  const oldStandby = await farNode(scope, followFlags(...cluster.nodes));
  oldStandby.form = release;
  for (const node of [standby, oldStandby]) node.start();
  const backup = join(scope.temporaryDirectory(), "backup.tar");
  return { ...released, programs, standby, oldStandby, backup, callers: [] };
}

const started = shared(async (scope) => ({ scene: await startScene(scope, "1cac0c90") }));

function stage(name: string, run: (scene: Scene, scope: Scope) => Promise<void>): void {
  scopedTest(name, async (scope) => {
    const { scene } = started();
    if (scene === null) skipped(whyNoHistory("1cac0c90") ?? "");
    else await run(scene, scope);
  });
}

/** Waits until the standby has all entries that its source has committed by now. The load can continue. */
async function assertFollows(standby: ClusterNode, cluster: Cluster): Promise<void> {
  for (const [keyspace, shard] of allShards) {
    const { commitIndex } = await until("a status", formationMs, () =>
      shardStatusAt(cluster.node(1), keyspace, shard),
    );
    await until(`the standby follows ${keyspace}, shard ${shard}`, standbyCatchUpMs, async () => {
      return (await shardStatusAt(standby, keyspace, shard)).appliedIndex >= commitIndex;
    });
  }
}

/** Each replica has exactly these of the features that 1cac0c90 lacks. */
async function assertNewFeatures({ nodes }: Cluster, expected: readonly string[]): Promise<void> {
  for (const node of nodes) {
    for (const [keyspace, shard] of allShards) {
      const { features = [] } = await shardStatusAt(node, keyspace, shard);
      const found = features.filter((name) => !releasedFeatures.includes(name));
      assert.equal(found, expected, `node ${node.id}, ${keyspace}, shard ${shard}`);
    }
  }
}

/** Restarts a node with another program, and waits for `kv health`. */
async function replace(
  scope: Scope,
  { release, cluster, programs }: Scene,
  id: number,
  version: "old" | "new",
): Promise<void> {
  cluster.node(id).program = programs[version];
  await replaceNode(cluster, id, version === "old" ? release : "executable");
  await until("kv health reports all nodes as ready", formationMs, async () => {
    const { code, text } = await kvAt(scope, cluster.nodes.map(urlOfNode), "health");
    if (code !== 0) throw new Error(text);
    return true;
  });
}

async function upgradeStandby({ cluster, standby, programs }: Scene): Promise<void> {
  await assertFollows(standby, cluster);
  await standby.stop();
  standby.program = programs.new;
  standby.start();
  await assertFollows(standby, cluster);
}

/** Takes the steps while clients use all keyspaces and call objects. */
function whileServing(
  scope: Scope,
  scene: Scene,
  seed: number,
  steps: readonly (() => Promise<void>)[],
): Promise<void> {
  const endpoints = scene.cluster.nodes.map(urlOfNode);
  const name = `load${seed}`;
  const callers = scene.modules.map(
    (module, at) => new TallyCaller(module, endpoints, `${name}-${at}`),
  );
  scene.callers.push(...callers);
  const inMail = scene.modules.slice(0, 1).map((module) => {
    return new UpgradeClient({ module, endpoints, name, keyspace: "mail", hasJobsAndSeries: true });
  });
  const programs = [...callers, ...inMail];
  const isFull = scene.release === fullyLoaded;
  const load = { name, seed, keyspaces: [objectsKeyspace], programs, isFull };
  return underLoad(scope, scene, load, steps);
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
      await replace(scope, scene, 3, "new");
      await until("the features are in force", formationMs, () =>
        assertNewFeatures(cluster, newFeatures).then(() => true),
      );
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
    await whileServing(scope, scene, 4, [
      () => upgradeStandby(scene),
      () => replace(scope, scene, 1, "new").then(() => lead(cluster, cluster.node(1))),
      () => replace(scope, scene, 2, "new").then(() => lead(cluster, cluster.node(3))),
      () => replace(scope, scene, 2, "old"),
      () => replace(scope, scene, 3, "new"),
    ]);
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
    const scene = await startScene(scope, "6755b4cf");
    if (scene === null) return skipped(whyNoHistory("6755b4cf") ?? "");
    const { cluster, standby, oldStandby } = scene;
    // The first start of the standbys is no part of the upgrade.
    for (const each of [standby, oldStandby]) await assertFollows(each, cluster);
    await whileServing(scope, scene, 6, [
      () => upgradeStandby(scene),
      () => replace(scope, scene, 1, "new").then(() => lead(cluster, cluster.node(1))),
      () => replace(scope, scene, 2, "new").then(() => lead(cluster, cluster.node(3))),
      () => replace(scope, scene, 2, "old"),
      () => replace(scope, scene, 3, "new"),
    ]);
    for (const leader of [1, 2]) {
      await lead(cluster, cluster.node(leader));
      await assertDeadlinesKept(scene);
      await assertDatesRejected(scene);
    }
    for (const each of [standby, oldStandby]) await assertShardsCaughtUp(each, cluster);
    await oldStandby.stop();
    await forceSnapshot(cluster, cluster.node(2), cluster.node(3));
    await forceSnapshot(cluster, cluster.node(1), cluster.node(2));
    await whileServing(scope, scene, 7, [
      async () => {
        await replace(scope, scene, 2, "new");
        await until("the features are in force", formationMs, () =>
          assertNewFeatures(cluster, newFeatures).then(() => true),
        );
      },
    ]);
    await assertDeadlinesKept(scene);
    await assertDatesWork(scene);
    await cluster.assertSameState();
    await assertShardsCaughtUp(standby, cluster);
  },
);

test.run();
