/** Data directories that were deleted: all of them are a new cluster, and an old one does not come back. */

import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { healed } from "./wipe.ts";

scenario("everything deleted and started again is a new cluster", async (scope) => {
  const cluster = await Cluster.start(scope);
  await cluster.node(1).mustPut("old", "x");
  const before = (await cluster.node(1).status()).clusterId;
  await cluster.killAll();
  rmSync(cluster.dataDirectory, { recursive: true });
  cluster.startAll();
  await cluster.whole();
  assert.is.not((await cluster.node(1).status()).clusterId, before);
  assert.is((await cluster.node(2).get("old")).status, 404);
  await cluster.node(3).mustPut("new", "x");
});

scenario("a directory that was healed over does not come back", async (scope) => {
  const cluster = await Cluster.start(scope);
  await cluster.node(1).mustPut("kept", "value");
  const three = cluster.node(3);
  await three.kill();
  const saved = join(cluster.dataDirectory, "saved");
  renameSync(three.directory, saved);
  three.start();
  await healed(cluster, three);
  await three.kill();
  three.wipe();
  renameSync(saved, three.directory);
  three.start();
  const ending = await three.process.endsWithin(10_000);
  assert.is(ending.code, 1);
  assert.match(three.process.errorLines.at(-1) ?? "", /removed from cluster .* cannot join again/);
  three.start({ flags: ["--removed-exit-code", "6"] });
  assert.is((await three.process.endsWithin(10_000)).code, 6);
  three.wipe();
  three.start();
  await healed(cluster, three);
});

test.run();
