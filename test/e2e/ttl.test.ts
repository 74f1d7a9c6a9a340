/** TTLs on the executable: a key expires, and never before its time. `resting-with-ttl.test.ts` checks how soon. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { promised } from "../faults/form.ts";
import { Cluster, type ClusterNode, kvPath } from "./cluster.ts";
import { askPort } from "./http.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

async function isThere(node: ClusterNode, key: string): Promise<boolean> {
  const { status } = await askPort(node.httpPort, "GET", kvPath(key));
  if (status !== 200 && status !== 404) throw new Error(`a get is answered with ${status}`);
  return status === 200;
}

/** Milliseconds from before the put was sent to the first answer that the key is gone. */
async function lifetime(node: ClusterNode, key: string, ttl: string): Promise<number> {
  const start = performance.now();
  const { status } = await askPort(node.httpPort, "PUT", `${kvPath(key)}?ttl=${ttl}`, {
    body: "v",
  });
  assert.is(status, 201);
  await until(`${key} is gone`, promised(20_000), async () => !(await isThere(node, key)) || null);
  return performance.now() - start;
}

scenario("keys go when their time is over, not earlier", async (scope) => {
  const cluster = await Cluster.start(scope);
  const lives = await Promise.all(
    [500, 1_000, 2_500].map((ms, at) => lifetime(cluster.node(at + 1), `k${ms}`, `${ms}ms`)),
  );
  for (const [at, ms] of [500, 1_000, 2_500].entries()) {
    const life = lives[at] as number;
    assert.ok(life >= ms, `${ms} ms were ${life}`);
  }
  await cluster.assertSameState();
});

test.run();
