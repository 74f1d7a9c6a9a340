/** Steps beside released workers, on real nodes. */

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
import { checkOutReleased, whyNoHistory } from "./history.ts";

const waitMs = 120_000;
const endpointsOf = ({ nodes }: Cluster) =>
  nodes.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`);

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
