/** Backups whose parts come from nodes of this version and of 2.0.0. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, formationMs } from "../e2e/cluster.ts";
import { commandLineOf, lastRelease } from "../e2e/executable.ts";
import { kvOutput, kvTo } from "../e2e/members-scene.ts";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { buildReleased, whyNoHistory } from "./history.ts";

scenario("both versions make a backup with and without --displace-history", async (scope) => {
  const obstacle = whyNoHistory(lastRelease);
  if (obstacle !== null) return skipped(obstacle);
  buildReleased(scope, lastRelease);
  const cluster = await Cluster.prepare(scope);
  cluster.node(2).program = commandLineOf(lastRelease);
  cluster.startAll();
  await cluster.whole();
  const create = "keyspace create mail --shards 3 --replicas 1".split(" ");
  await until("the keyspace exists", formationMs, () => kvOutput(scope, cluster.nodes, ...create));
  const backup = ["backup", `${scope.temporaryDirectory()}/backup`, "--force"];
  for (const node of cluster.nodes.slice(0, 2)) {
    for (const flags of [[], ["--displace-history"]])
      assert.match(await kvOutput(scope, [node], ...backup, ...flags), "mail, shard 2");
    const { code, error } = await kvTo(scope, [node], "health");
    assert.ok(code === 0 && !error.includes("backup"), error);
  }
});

test.run();
