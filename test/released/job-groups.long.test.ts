/** Groups of jobs beside released nodes and workers, on real nodes. */

import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Job } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { Cluster } from "../e2e/cluster.ts";
import { lastRelease, root } from "../e2e/executable.ts";
import { outcomeAt } from "../e2e/keyspaces.ts";
import { KvProcess } from "../e2e/process.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { rejection } from "../lab/relayed-client.ts";
import { assertSameDigest } from "./digest.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";
import { replaceNode, startReleased } from "./upgrade.ts";

const waitMs = 120_000;
const inOrder = { group: "g", groupMax: 1 };
const sender = object(
  "sender",
  {},
  { send: ({ addJob }) => addJob("{q}", "v", inOrder) },
  { sendsTo: ["{q}"] },
);
const endpointsOf = ({ nodes }: Cluster) =>
  nodes.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`);

scopedTest(
  "before the feature, this version and 1.4.0 do the same with the rows of a group",
  async (scope) => {
    const released = await startReleased(scope, lastRelease, ["--features-of", "1.3.0"]);
    if (released === null) return skipped(whyNoHistory(lastRelease) ?? "");
    const { cluster } = released;
    using kv = connect(endpointsOf(cluster), { timeout: waitMs });
    const jobs = kv.jobs("q");
    await replaceNode(cluster, 1, "executable");

    const state = JSON.stringify({ attempt: 0, errorDetail: "x", ...inOrder });
    const waitingKey = `q/due/_g.${"a".repeat(32)}.00000000000001-b`;
    const rows = {
      "q/job/a": "v",
      "q/job/b": "v",
      "q/due/00000000000001-a": state,
      [waitingKey]: state,
    };
    for (const [key, value] of Object.entries(rows)) await kv.put(key, value);
    await (await jobs.take())?.fail();
    assert.equal(
      [await jobs.retryFailed(), await jobs.take().then((job) => job?.finish())],
      [1, undefined],
    );
    await cluster.assertSameState();
    await assertSameDigest(scope, cluster);
  },
);

scopedTest(
  "with a hold, an object stores no job with a group for another shard key",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1, flags: ["--features-of", "1.3.0"] });
    using kv = connect(endpointsOf(cluster), { timeout: waitMs });
    assert.match(
      await outcomeAt(scope, cluster, "keyspace create shop --shards 2 --replicas 1"),
      /^0 /,
    );
    const shop = kv.keyspace("shop");
    const ofObject = await rejection(shop.object(sender, "1").send());
    assert.equal([ofObject.code, ofObject.outcome], ["conflict", "not_applied"]);
    assert.is(await shop.count({ prefix: "sender/" }), 0);
  },
);

const pythonWorker = (endpoints: readonly string[], log: string): string => `
from worker import Client
def handle(job):
    with open(${JSON.stringify(log)}, "ab") as file: file.write(b"python " + job.value + b"\\n")
    if job.attempt == 1: raise Exception("503")
Client(${JSON.stringify(endpoints)}).work("q", handle)`;

scopedTest("workers of 1.4.0, Python and the shell keep the order of a group", async (scope) => {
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
    await until("the queue is empty", waitMs, async () => (await kv.count({ prefix: "q/" })) === 0);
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
