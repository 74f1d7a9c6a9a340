/** Steps beside released nodes and workers, on real nodes. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { root } from "../e2e/executable.ts";
import { outcomeAt } from "../e2e/keyspaces.ts";
import { KvProcess } from "../e2e/process.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { startWorker } from "../lab/job-scene.ts";
import { rejection } from "../lab/relayed-client.ts";
import { assertSameDigest } from "./digest.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";
import { replaceNode, startReleased } from "./upgrade.ts";

const waitMs = 120_000;
const endpointsOf = ({ nodes }: Cluster) =>
  nodes.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`);

scopedTest(
  "a cluster with a node of 1.3.0 or a hold runs no step, and goes back",
  async (scope) => {
    const released = await startReleased(scope, "b7abc4ed");
    if (released === null) return skipped(whyNoHistory("b7abc4ed") ?? "");
    const { cluster } = released;
    for (const node of cluster.nodes) node.environment["KV_FEATURES_OF"] = "1.3.0";
    const [first = "", , last = ""] = endpointsOf(cluster);
    using kv = connect([first], { discover: false, timeout: waitMs });
    using ofLast = connect([last], { discover: false, timeout: waitMs });
    const jobs = kv.jobs("q");
    let runs = 0;
    async function assertRejected(queue: typeof jobs, message: string): Promise<void> {
      const added = await queue.add("v", { retry: [], keepResult: "1h" });
      assert.match((await rejection(queue.signal(added.id, "go"))).message, message);
      const worker = startWorker(queue, (job) => job.step("count", () => ++runs));
      assert.match((await rejection(added.result())).message, message);
      await worker.stop();
      assert.equal([runs, await queue.cancel(added.id)], [0, true]);
    }
    await replaceNode(cluster, 1, "executable");
    await assertRejected(jobs, "upgrade");
    await assertRejected(ofLast.jobs("q"), "1.4.0");

    // A program may write the rows of steps by itself. All versions must then do the same with them.
    const parent = { queue: "q", id: "a", link: "x", at: 0 };
    const state = { attempt: 0, clearedLeases: 1, suspension: { sinceMs: 1, wakeAt: 1 }, parent };
    const page = { key: "q/job/a.steps000", value: '{"name":"s","at":0,"kind":"step"}\n' };
    await kv.put(page.key, page.value);
    await kv.put("q/job/a", "v");
    await kv.put("q/due/00000000000001-a", JSON.stringify(state));
    await (await jobs.take())?.fail();
    assert.is(await jobs.retryFailed(), 1);
    await (await jobs.take())?.finish();
    await cluster.assertSameState();
    assert.equal(await Array.fromAsync(kv.keys({ prefix: "q/" })), [page.key]);

    for (const id of [2, 3]) await replaceNode(cluster, id, "executable");
    await assertRejected(jobs, "--features-of, which excludes the feature step-records");
    const input = `${JSON.stringify(page)}\n`;
    assert.match(await outcomeAt(scope, cluster, "import", { input }), /^[1-9] .*jobs with steps/s);
    for (const { id } of cluster.nodes) await replaceNode(cluster, id, "b7abc4ed");
    await assertSameDigest(scope, cluster);
  },
);

const pythonWorker = (endpoints: readonly string[]): string => `
from worker import Client
Client(${JSON.stringify(endpoints)}).work("python", lambda job: 10 // int(job.value))`;

scopedTest(
  "workers of 1.3.0 and Python run children, and finish jobs with steps",
  async (scope) => {
    const reason = whyNoHistory("b7abc4ed");
    if (reason !== null) return skipped(reason);
    const cluster = await Cluster.start(scope, { size: 1 });
    const endpoints = endpointsOf(cluster);
    const library = await import(join(checkOutReleased(scope, "b7abc4ed"), "client/client.ts"));
    using kv = connect(endpoints, { timeout: waitMs });
    const old = library.connect(endpoints, { timeout: waitMs });
    scope.onEnd(() => old.close());
    const python = new KvProcess(scope, {
      name: "python",
      command: ["python3", "-B", "-u", "-c", pythonWorker(endpoints)],
      environment: { PYTHONPATH: join(root, "examples") },
    });
    const ofOld = startWorker(old.jobs("old"), (job) => Number(10n / BigInt(job.text())));
    const jobs = kv.jobs("q");
    let ends: unknown[] = [];
    const worker = startWorker(jobs, async (job) => {
      const calls = ["python", "old"].map((name) =>
        job.children(name, kv.jobs(name), ["2", "0"], { retry: [] }),
      );
      ends = (await Promise.all(calls))
        .flat()
        .map((end) =>
          end.status === "fulfilled" ? end.value : /by zero/.test(end.reason.message),
        );
      await job.waitFor("go", { timeout: "1d" });
    });
    await jobs.add("", { id: "j", keepResult: "1h" });
    await until("the job waits", waitMs, async () => (await jobs.get("j"))?.waitsFor?.[0] === "go");
    assert.equal(ends, [5, true, 5, true]);
    await Promise.all([worker.stop(), ofOld.stop(), python.kill()]);

    await jobs.signal("j", "go");
    await (await old.jobs("q").take({ wait: "1m" })).finish({ result: "old" });
    assert.is(await jobs.result("j"), "old");
    const keys = await Array.fromAsync(kv.keys({ prefix: "q/" }));
    assert.not.match(keys.join(), ".steps");
  },
);

test.run();
