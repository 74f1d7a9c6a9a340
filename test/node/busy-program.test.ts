/** A program that reads from its own node in a loop does not keep the node, or its own timers, from running. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { startNode } from "../../node/start-node.ts";
import { scenario } from "../e2e/scope.ts";
import { freeCluster } from "./embedded-nodes.ts";

scenario("a timer fires during a loop of reads that need no message", async (scope) => {
  const [cluster = ""] = (await freeCluster()).split(",");
  const node = await startNode({ id: 1, cluster, dataDir: scope.temporaryDirectory(), log() {} });
  scope.onEnd(() => node.stop());
  await node.ready();
  await node.kv.put("k", "v");
  const reads = {
    get: () => node.kv.get("k", { level: "local", minRevision: 1 }),
    list: () => Array.fromAsync(node.kv.list({ prefix: "k", level: "local" })),
    fetch: async () =>
      (await node.fetch(new Request("http://localhost/v1/kv/k?level=local"))).text(),
  };
  for (const [name, read] of Object.entries(reads)) {
    const timer = { hasFired: false };
    setTimeout(() => (timer.hasFired = true), 1);
    for (let count = 0; count < 50_000 && !timer.hasFired; count++) await read();
    assert.ok(timer.hasFired, name);
  }
});

test.run();
