/** Data directories that were deleted: all of them are a new cluster, and an old one does not come back. */

import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, formationMs } from "./cluster.ts";
import { kvTo } from "./members-scene.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";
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

scenario("two wiped nodes name the third, and start over when it is wiped too", async (scope) => {
  const cluster = await Cluster.start(scope);
  const [one, two, three] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await one.mustPut("old", "x");
  for (const node of [one, two]) {
    await node.kill();
    node.wipe();
  }
  cluster.startAll();
  const advice = /node 3 may have the data .* to start over .*, stop all nodes/;
  await until("both log the advice", formationMs, () =>
    [one, two].every(({ process }) => advice.test(process.stderr)),
  );
  assert.match((await kvTo(scope, [one], "health")).error, advice);
  await three.kill();
  three.wipe();
  three.start();
  await cluster.whole();
  assert.is((await two.get("old")).status, 404);
});

async function assertNoticesDeletion({ process }: ClusterNode): Promise<void> {
  assert.is((await process.endsWithin(formationMs)).code, 1);
  assert.match(process.errorLines.at(-1) ?? "", /was deleted or moved.* stop all nodes/);
}

scenario(
  "nodes that wait or serve end if their shared directory is gone, and say so",
  async (scope) => {
    const cluster = await Cluster.prepare(scope);
    const waiting = cluster.node(1).start();
    await until("node 1 waits", formationMs, () => waiting.stderr.includes("waiting for nodes"));
    rmSync(cluster.dataDirectory, { recursive: true });
    await assertNoticesDeletion(cluster.node(1));
    cluster.startAll();
    await cluster.whole();
    renameSync(cluster.dataDirectory, `${cluster.dataDirectory}-moved`);
    await Promise.all(cluster.nodes.map(assertNoticesDeletion));
  },
);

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
