/** Workers of this version, of 2.0.0 and of Python share a queue on real nodes. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as current from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { Cluster } from "../e2e/cluster.ts";
import { lastRelease, root } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

const waitMs = 120_000;

const pythonWorker = (endpoints: readonly string[]): string => `
from worker import Client
Client(${JSON.stringify(endpoints)}).work("mail", lambda job: print(job.value.decode(), job.attempt))`;

scopedTest("each worker gets jobs, and each job runs once", async (scope) => {
  const reason = whyNoHistory(lastRelease);
  if (reason !== null) return skipped(reason);
  const cluster = await Cluster.start(scope);
  const endpoints = cluster.nodes.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`);
  const released = join(checkOutReleased(scope, lastRelease), "client/client.ts");
  const libraries = [current, (await import(released)) as typeof current];
  const stop = new AbortController();
  const workers = libraries.map(({ connect }) => {
    const [kv, runs] = [connect(endpoints, { timeout: waitMs }), [] as string[]];
    scope.onEnd(() => kv.close());
    const jobs = kv.jobs("mail");
    const working = jobs.work((job) => void runs.push(`${job.text()} ${job.attempt}`), {
      signal: stop.signal,
    });
    return { jobs, runs, working };
  });
  const python = new KvProcess(scope, {
    name: "python",
    command: ["python3", "-B", "-u", "-c", pythonWorker(endpoints)],
    environment: { PYTHONPATH: join(root, "examples") },
  });
  const allRuns = () => [
    ...workers.map(({ runs }) => runs),
    python.stdout.split("\n").slice(0, -1),
  ];

  const added: string[] = [];
  const { jobs } = must(workers[0], "this version has a worker");
  const add = () => jobs.add(String(added.push(`${added.length + 1} 1`)));
  // A worker that waits with reads wins a race only by chance, so bursts come in between.
  await until("each worker has had five jobs", waitMs, async () => {
    await Promise.all(Array.from({ length: added.length % 20 === 19 ? 8 : 1 }, add));
    await until("the jobs have run", waitMs, () => allRuns().flat().length >= added.length);
    return allRuns().every((runs) => runs.length >= 5);
  });
  stop.abort();
  await Promise.all(workers.map(({ working }) => working));
  assert.equal(allRuns().flat().toSorted(), added.toSorted());
});

test.run();
