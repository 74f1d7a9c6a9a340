/** Groups of jobs beside released nodes and workers, on real nodes. */

import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Job } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { Cluster } from "../e2e/cluster.ts";
import { root } from "../e2e/executable.ts";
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
  "a cluster with a node of 1.3.0 or a hold rejects groups, and goes back",
  async (scope) => {
    const released = await startReleased(scope, "b7abc4ed");
    if (released === null) return skipped(whyNoHistory("b7abc4ed") ?? "");
    const { cluster } = released;
    for (const node of cluster.nodes) node.environment["KV_FEATURES_OF"] = "1.3.0";
    const [first, , last] = endpointsOf(cluster);
    const options = { edition: 2027, discover: false, timeout: waitMs };
    using kv = connect([first ?? ""], options);
    using ofLast = connect([last ?? ""], options);
    const jobs = kv.jobs("q");
    await replaceNode(cluster, 1, "executable");
    assert.is((await rejection(jobs.add("v", inOrder))).code, "conflict");
    assert.match((await rejection(ofLast.jobs("q").add("v", inOrder))).message, "1.4.0");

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
    await kv.deleteRange({ prefix: "q/" });

    for (const id of [2, 3]) await replaceNode(cluster, id, "executable");
    const ends = await Promise.allSettled(
      Array.from({ length: 20 }, (_, at) => jobs.add("v", at === 9 ? inOrder : {})),
    );
    const [reason, ...others] = ends.flatMap((end) =>
      end.status === "rejected" ? end.reason : [],
    );
    assert.equal([reason.code, reason.outcome, others], ["conflict", "not_applied", []]);
    assert.match(reason.message, "--features-of, which excludes the feature job-groups");
    const input = `${JSON.stringify({ key: waitingKey, value: state })}\n`;
    assert.match(
      await outcomeAt(scope, cluster, "import", { input }),
      /^[1-9] .*has jobs with a group/s,
    );

    for (const { id } of cluster.nodes) await replaceNode(cluster, id, "b7abc4ed");
    assert.equal(await jobs.count(), { due: 19, later: 0 });
    await assertSameDigest(scope, cluster);
  },
);

scopedTest(
  "with a hold, an object stores no job with a group for another shard key",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1, flags: ["--features-of", "1.3.0"] });
    using kv = connect(endpointsOf(cluster), { edition: 2027, timeout: waitMs });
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

scopedTest(
  "workers of 1.2.0, 1.3.0, Python and the shell keep the order of a group",
  async (scope) => {
    const commits = ["27f6b16c", "b7abc4ed"] as const;
    const reason = whyNoHistory(commits[0]) ?? whyNoHistory(commits[1]);
    if (reason !== null) return skipped(reason);
    const cluster = await Cluster.start(scope, { size: 1 });
    const endpoints = endpointsOf(cluster);
    using kv = connect(endpoints, { edition: 2027, timeout: waitMs });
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
      await until(
        "the queue is empty",
        waitMs,
        async () => (await kv.count({ prefix: "q/" })) === 0,
      );
      await stop();
      assert.equal(
        runs(),
        [..."112233"].map((value) => `${name} ${value}`),
      );
    }

    for (const commit of commits) {
      const library = await import(join(checkOutReleased(scope, commit), "client/client.ts"));
      const old = library.connect(endpoints, { timeout: waitMs });
      scope.onEnd(() => old.close());
      await workOff(commit, async () => {
        const stop = new AbortController();
        const working = old.jobs("q").work(
          (job: Job) => {
            appendFileSync(log, `${commit} ${job.text()}\n`);
            if (job.attempt === 1) throw new Error("503");
          },
          { concurrency: 4, signal: stop.signal, onError() {} },
        );
        return () => (stop.abort(), working);
      });
    }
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
  },
);

test.run();
