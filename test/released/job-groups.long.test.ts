/** Groups of jobs beside released workers, on real nodes. */

import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Job } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { lastRelease, root } from "../e2e/executable.ts";
import { outcomeAt } from "../e2e/keyspaces.ts";
import { KvProcess } from "../e2e/process.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";
import { leftOfQueue } from "../server/domains/jobs/lab/left-of-queue.ts";

const waitMs = 120_000;
const inOrder = { group: "g", groupMax: 1 };
const endpointsOf = ({ nodes }: Cluster) =>
  nodes.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`);

const pythonWorker = (endpoints: readonly string[], log: string): string => `
from worker import Client
def handle(job):
    with open(${JSON.stringify(log)}, "ab") as file: file.write(b"python " + job.value + b"\\n")
    if job.attempt == 1: raise Exception("503")
Client(${JSON.stringify(endpoints)}).work("q", handle)`;

scopedTest("workers of 2.0.0, Python and the shell keep the order of a group", async (scope) => {
  const reason = whyNoHistory(lastRelease);
  if (reason !== null) return skipped(reason);
  const cluster = await Cluster.start(scope, { size: 1 });
  const endpoints = endpointsOf(cluster);
  using kv = connect(endpoints, { timeout: waitMs });
  const jobs = kv.jobs("q");
  const log = join(scope.temporaryDirectory(), "runs");
  const runs = (): string[] => readFileSync(log, "utf8").split("\n").slice(0, -1);
  /** Each job fails once, so a worker that ignored the group would run the next job before the retry. */
  async function workOff(
    name: string,
    start: () => Promise<() => Promise<unknown>>,
  ): Promise<void> {
    writeFileSync(log, "");
    for (const value of ["1", "2", "3"]) await jobs.add(value, { ...inOrder, retry: ["50ms"] });
    const stop = await start();
    await until("the queue is empty", waitMs, async () => (await leftOfQueue(kv, "q")) === 0);
    await stop();
    assert.equal(
      runs(),
      [..."112233"].map((value) => `${name} ${value}`),
    );
  }

  const library = await import(join(checkOutReleased(scope, lastRelease), "client/client.ts"));
  const old = library.connect(endpoints, { timeout: waitMs });
  scope.onEnd(() => old.close());
  await workOff("released", async () => {
    const stop = new AbortController();
    const working = old.jobs("q").work(
      (job: Job) => {
        appendFileSync(log, `released ${job.text()}\n`);
        if (job.attempt === 1) throw new Error("503");
      },
      { concurrency: 4, signal: stop.signal, onError() {} },
    );
    return () => (stop.abort(), working);
  });
  await workOff("shell", async () => {
    const script = join(scope.temporaryDirectory(), "handle.sh");
    writeFileSync(
      script,
      `echo "shell $(cat)" >>'${log}'; [ "$KV_JOB_GROUP $KV_JOB_ATTEMPT" = "g 2" ]`,
    );
    for (let run = 0; run < 6; run++)
      await outcomeAt(scope, cluster, `job take q --wait 2m -- sh ${script}`);
    return async () => {};
  });
  await workOff("python", async () => {
    const python = new KvProcess(scope, {
      name: "python",
      command: ["python3", "-B", "-u", "-c", pythonWorker(endpoints, log)],
      environment: { PYTHONPATH: join(root, "examples") },
    });
    return () => python.kill();
  });
});

test.run();
