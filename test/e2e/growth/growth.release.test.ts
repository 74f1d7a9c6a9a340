/**
 * A service whose processes are the nodes moves from `default` to three shards, and then to six, by the steps of the manual.
 * A standby and an archiver run from the start, and are never restarted.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { recordedName } from "../../../cmd/archive/read/heads.ts";
import { treeKey } from "../../../server/domains/series/state/tree-rows.ts";
import { ArchiveScene, clientOfCluster, patienceMs } from "../archive/scene.ts";
import { programOf } from "../bank-copies.ts";
import { Cluster, type ClusterNode } from "../cluster.ts";
import { scopedTest, type Scope } from "../scope.ts";
import { assertShardsCaughtUp, followFlags } from "../standby-scene.ts";
import { until } from "../wait.ts";
import { callsInFlight, deliverHalfway, Payments } from "./payments.ts";
import { GrowthScene, homes, type Home, type Tenant } from "./scene.ts";
import { Stock } from "./stock.ts";

const halfwayCalls = ["job", "message"].flatMap((call) => [
  `outgoing ${call}, receipt absent`,
  `outgoing ${call}, receipt "open"`,
  `outgoing ${call}, receipt "done"`,
  `delivered ${call}, receipt "done"`,
  `delivered ${call}, receipt absent`,
]);

/** Without a home, the node runs as plain `kv`. */
function deploy(node: ClusterNode, home: Home | null): void {
  node.program = home && programOf("growth/program.ts");
  node.environment = home ? { BANK_KEYSPACE: home.keyspace, BANK_QUEUE: home.mail } : {};
}

async function restartOneByOne(cluster: Cluster, home: Home | null): Promise<void> {
  for (const node of cluster.nodes) {
    node.process.signal("SIGTERM");
    assert.is((await node.process.endsWithin(patienceMs)).code, 0);
    deploy(node, home);
    node.start();
    await until(`node ${node.id} is safe`, patienceMs, async () => {
      return (await node.ask("GET", "/safez")).status === 200;
    });
  }
}

async function startFollowers(scope: Scope, scene: GrowthScene) {
  const { cluster } = scene;
  const environment = { KV_TOKEN: await scene.run("token create follower --backup") };
  const archive = new ArchiveScene(scope, cluster);
  const archiver = archive.start("archive run @", environment);
  const standby = await Cluster.prepare(scope, { size: 1, flags: followFlags(...cluster.nodes) });
  standby.token = cluster.token;
  standby.node(1).environment = environment;
  standby.startAll();
  async function catchUp({ keyspace, kv }: Tenant): Promise<void> {
    const nowMs = Date.now();
    await until(`the archive has all of ${keyspace}`, patienceMs, async () => {
      // An idle keyspace rarely gets a new point.
      await kv.incr("pulse");
      const { head } = await archive.archive.end(() => {});
      const found = head?.keyspaces.find((each) => recordedName(each) === keyspace);
      return found?.hasGap === false && (found.point?.startMs ?? 0) > nowMs;
    });
    await assertShardsCaughtUp(standby.node(1), cluster);
  }
  return { archive, archiver, standby, catchUp };
}

/** Steps 1 to 5. */
async function move(scene: GrowthScene, payments: Payments, [from, to]: [Tenant, Home]) {
  await scene.rehearse(from, to);
  await restartOneByOne(scene.cluster, null);
  // A stopped service leaves such calls behind only by chance.
  await payments.runInScript(from);
  await deliverHalfway(from);
  const rows = await scene.split(from, to);
  const expected = ["alarm", "message", ...(from.shards > 1 ? halfwayCalls : [])];
  assert.equal(callsInFlight(rows), expected.toSorted());
  assert.ok(rows.has(treeKey), "the backup has pending values of series");
  await restartOneByOne(scene.cluster, to);
  return scene.enter(to);
}

scopedTest("a service and its copies keep everything in two splits", async (scope) => {
  const [first, ...later] = homes;
  const cluster = await Cluster.prepare(scope);
  for (const node of cluster.nodes) deploy(node, first);
  const scene = await GrowthScene.start(scope, cluster);
  const { archive, archiver, standby, catchUp } = await startFollowers(scope, scene);
  const [stock, payments] = [new Stock(scene), new Payments()];
  let tenant = await scene.enter(first);
  await stock.declare(tenant);
  await stock.addCycle(tenant);
  await payments.callService(tenant);
  await catchUp(tenant);

  for (const home of later) {
    const old = tenant;
    tenant = await move(scene, payments, [old, home]);
    await stock.resume(tenant);
    await payments.retryCalls(tenant);
    await stock.addCycle(tenant);
    await payments.callService(tenant);
    await scene.leave(old);
    await stock.assertIn(tenant.kv);
    await payments.assertIn(tenant);
    await catchUp(tenant);
  }

  await archive.stop(archiver);
  await payments.assertOneJobEach(tenant);
  await standby.stopAll();
  await scene.run(`check --data-dir ${standby.dataDirectory}`);
  await scene.stopAndCheck();

  assert.match(await archive.run("archive verify @"), /^0 /);
  const restored = await archive.restored("--no-tokens");
  const copy = { ...tenant, kv: clientOfCluster(scope, restored.cluster, tenant.keyspace) };
  await stock.assertIn(copy.kv);
  await payments.assertIn(copy);
  await payments.assertOneJobEach(copy);
});

test.run();
