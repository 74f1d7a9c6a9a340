/** Steps beside released nodes and workers, on real nodes. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { lastRelease, root } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { startWorker } from "../lab/job-scene.ts";
import { assertSameDigest } from "./digest.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";
import { replaceNode, startReleased } from "./upgrade.ts";

const waitMs = 120_000;
const endpointsOf = ({ nodes }: Cluster) =>
  nodes.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`);

scopedTest(
  "before the feature, this version and 1.4.0 do the same with the rows of steps",
  async (scope) => {
    const released = await startReleased(scope, lastRelease, ["--features-of", "1.3.0"]);
    if (released === null) return skipped(whyNoHistory(lastRelease) ?? "");
    const { cluster } = released;
    using kv = connect(endpointsOf(cluster), { timeout: waitMs });
    const jobs = kv.jobs("q");
    await replaceNode(cluster, 1, "executable");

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
    await assertSameDigest(scope, cluster);
  },
);

const pythonWorker = (endpoints: readonly string[]): string => `
from worker import Client
Client(${JSON.stringify(endpoints)}).work("python", lambda job: 10 // int(job.value))`;

scopedTest(
  "workers of 1.4.0 and Python run children, and finish jobs with steps",
  async (scope) => {
    const reason = whyNoHistory(lastRelease);
    if (reason !== null) return skipped(reason);
    const cluster = await Cluster.start(scope, { size: 1 });
    const endpoints = endpointsOf(cluster);
    const library = await import(join(checkOutReleased(scope, lastRelease), "client/client.ts"));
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
