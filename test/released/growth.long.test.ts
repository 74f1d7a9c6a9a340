/** The command splits a backup itself, so the nodes need no upgrade. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "../e2e/cluster.ts";
import { GrowthScene, homes } from "../e2e/growth/scene.ts";
import { finishJobs, Stock } from "../e2e/growth/stock.ts";
import { scopedTest } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { buildReleased, whyNoHistory } from "./history.ts";

const release = "27f6b16c";

scopedTest("nodes of 1.2.0 go from default to three shards, and then to six", async (scope) => {
  const obstacle = whyNoHistory(release);
  if (obstacle !== null) return skipped(obstacle);
  buildReleased(scope, release);
  const cluster = await Cluster.prepare(scope, { forms: [release, release, release] });
  const scene = await GrowthScene.start(scope, cluster);
  const [first, ...later] = homes;
  const stock = new Stock(scene);
  let tenant = await scene.enter(first);
  await stock.declare(tenant);
  await stock.addRound(tenant);
  for (const home of later) {
    await tenant.kv.jobs(tenant.mail).add(`from ${tenant.keyspace}`);
    await scene.split(tenant, home);
    tenant = await scene.enter(home);
    await stock.resume(tenant);
    await stock.addRound(tenant);
  }
  await stock.assertIn(tenant.kv);
  assert.equal(await finishJobs(tenant.kv, tenant.mail), ["from default", "from three"]);
  await scene.stopAndCheck();
});

test.run();
