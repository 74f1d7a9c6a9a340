/** The step of a rolling restart that the manual waits for. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, formationMs } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const megabyte = new Uint8Array(1_000_000);

scenario("a node that says it is ready has the writes that it missed", async (scope) => {
  const cluster = await Cluster.start(scope);
  const [leader, [late]] = [await cluster.leader(), await cluster.followers()];
  assert.ok(late);
  await late.stop();
  let revision = 0;
  for (let count = 0; count < 50; count++) revision = await leader.mustPut(`${count}`, megabyte);
  late.start();
  await until("the node is ready", 2 * formationMs, () => late.isReady());
  const { appliedIndex } = await late.status();
  assert.ok(appliedIndex >= revision, `it has applied ${appliedIndex} of ${revision}`);
});

test.run();
