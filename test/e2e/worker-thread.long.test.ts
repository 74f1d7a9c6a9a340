/**
 * Nodes in a program whose thread is blocked by a method that takes seconds: its own node stops leading, and nodes in
 * worker threads go on.
 */

import { Worker } from "node:worker_threads";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { object, serve } from "../../node/service/service.ts";
import { freeCluster } from "../node/embedded-nodes.ts";
import { watchMachine } from "./machine-stalls.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

/** Longer than the other nodes wait for a silent leader. */
const blockedMs = 2_500;
const limitMs = 20_000;

function block(): void {
  const end = performance.now() + blockedMs;
  while (performance.now() < end);
}

const report = object(
  "report",
  { count: 0 },
  {
    write(self) {
      block();
      return ++self.state.count;
    },
  },
);

scenario(
  "a node in a worker thread leads on while a method of the program computes",
  async (scope) => {
    const [cluster, dataDir] = [await freeCluster(), scope.temporaryDirectory()];
    for (const id of [2, 3]) {
      const file = new URL("node-in-worker.ts", import.meta.url);
      const worker = new Worker(file, { workerData: { id, cluster, dataDir } });
      scope.onEnd(async () => void (await worker.terminate()));
    }
    const node = await serve([report], { id: 1, cluster, dataDir, log: () => {} });
    scope.onEnd(() => node.stop());
    const { kv } = node;
    const leader = async () => (await kv.status()).leaderId;
    if ((await leader()) !== 1) await kv.cluster.transferLeadership(1);
    await until("this thread leads", limitMs, async () => (await leader()) === 1);

    assert.is(await node.get(report, "year").write(), 1);
    const next = await until("a worker thread leads", limitMs, async () => {
      const id = await leader();
      return id !== 1 && id;
    });
    const unlessStalled = await watchMachine(scope);
    const { term } = await kv.status();
    block();
    await kv.put("greeting", "hello");
    assert.is((await kv.get("report/year"))?.text(), '{"count":1}');
    const { leaderId, term: later } = await kv.status();
    await unlessStalled(() => assert.equal([leaderId, later], [next, term]));
  },
);

test.run();
