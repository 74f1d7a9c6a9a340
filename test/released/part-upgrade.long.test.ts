/** Jobs with ids, steps and results pass a rolling upgrade from 2.0.0, while a worker runs and leaders are killed. `KV_JOBS` sets their number. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, json, type Client } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { assertSameDigest } from "./digest.ts";
import { whyNoHistory } from "./history.ts";
import { replaceNode, startReleased } from "./upgrade.ts";

const jobCount = Number(process.env["KV_JOBS"] ?? 100_000);
const patienceMs = 900_000;
const ids = Array.from({ length: jobCount }, (_, at) => `o${at}`);
/** These jobs keep their steps through the whole upgrade. */
const waits = (id: string): boolean => id.endsWith("0");
const plainKeys = ["7", "job/7", "job/8.done", "job/8.result"].map((name) => `orders/${name}`);

async function inParts(all: readonly string[], run: (part: string[]) => Promise<unknown>) {
  for (let at = 0; at < all.length; at += 50) await run(all.slice(at, at + 50));
}

/** Both the step and the finish count in the transaction that commits them. */
const startWorker = (kv: Client, concurrency: number) =>
  kv.jobs("orders").work(
    async (job) => {
      await job.step("charge", (tx) => void tx.do({ op: "incr", key: `charged/${job.id}` }));
      if (waits(job.id)) await job.waitFor("go", { timeout: "1d" });
      await job.commit((tx) => {
        tx.do({ op: "incr", key: `finished/${job.id}` });
        return job.id;
      });
    },
    { concurrency, ttl: "2m" },
  );

async function assertEachOnce(kv: Client, prefix: string): Promise<void> {
  let count = 0;
  for await (const entry of kv.list({ prefix })) {
    assert.is(entry.text(), "1", entry.key);
    count++;
  }
  assert.is(count, jobCount, prefix);
}

scopedTest("jobs with ids, steps and results finish once through an upgrade", async (scope) => {
  const released = await startReleased(scope, lastRelease);
  if (released === null) return skipped(whyNoHistory(lastRelease) ?? "");
  const { cluster, modules } = released;
  const endpoints = cluster.nodes.map(urlOfNode);
  using kv = connect(endpoints, { timeout: patienceMs });
  using old = must(modules[0], "the released client").connect(endpoints, { timeout: patienceMs });
  const untilCount = (prefix: string, holds: (count: number) => boolean) =>
    until(`the keys of ${prefix}`, patienceMs, async () => holds(await kv.count({ prefix })));
  async function killLeader(): Promise<void> {
    const leader = await cluster.leader(patienceMs);
    await leader.kill();
    await cluster.leader(patienceMs);
    leader.start();
    await cluster.whole(patienceMs);
  }

  for (const key of plainKeys) await old.put(key, "mine");
  const terms = { op: "addJob", queue: "orders", value: "", keepResult: "1d" } as const;
  await inParts(ids, (part) =>
    old
      .txn()
      .do(...part.map((id) => ({ ...terms, id })))
      .commit(),
  );
  const first = startWorker(old, 64);
  await untilCount("finished/", (count) => count > jobCount / 2);
  await first.stop();
  // The client of this version also deletes on nodes that do not know `queues`.
  const store = kv.typed(json(), "other/");
  await store.deleteRange();
  await store.txn().do({ op: "deleteRange", all: true }).commit();

  const slow = startWorker(old, 1);
  const storedCount = await kv.count({ prefix: "orders/" });
  assert.ok(storedCount > jobCount, "2.0.0 stores parts as keys");
  for (const { id } of cluster.nodes) {
    await killLeader();
    await replaceNode(cluster, id, "executable");
  }
  await untilCount("orders/", (count) => count < storedCount);
  await killLeader();
  await untilCount("orders/", (count) => count === plainKeys.length);
  await slow.stop();

  const [jobs, last] = [kv.jobs("orders"), startWorker(kv, 64)];
  await inParts(ids.filter(waits), (part) => Promise.all(part.map((id) => jobs.signal(id, "go"))));
  await inParts(ids, async (part) => {
    const results = part.map((id) => old.jobs("orders").result(id, { wait: "5m" }));
    assert.equal(await Promise.all(results), part);
  });
  await last.stop();
  for (const prefix of ["charged/", "finished/"]) await assertEachOnce(kv, prefix);
  assert.equal(await kv.keys({ prefix: "orders/" }).toArray(), plainKeys);
  await assertSameDigest(scope, cluster);
});

test.run();
