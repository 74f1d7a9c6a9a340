/** Steps beside released workers, on real nodes. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client, type ResumableJob } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { lastRelease, root } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { startWorker } from "../server/domains/jobs/lab/job-scene.ts";
import { buildReleased, checkOutReleased, whyNoHistory } from "./history.ts";
import { replaceNode } from "./upgrade.ts";
import { addressesBelow } from "../server/domains/jobs/lab/left-of-queue.ts";

const waitMs = 120_000;
const endpointsOf = ({ nodes }: Cluster) =>
  nodes.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`);

const pythonWorker = (endpoints: readonly string[]): string => `
from worker import Client
Client(${JSON.stringify(endpoints)}).work("python", lambda job: 10 // int(job.value))`;

scopedTest(
  "workers of 2.0.0 and Python run children, and the former continue a job of this version",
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
    const older = startWorker(old.jobs("q"), async (job) => {
      const children = await job.children("old", old.jobs("old"), ["2", "0"], { retry: [] });
      await job.waitFor("go", { timeout: "1d" });
      return [job.attempt, ...children.map(({ status }) => status)];
    });
    assert.equal(await jobs.result("j"), [1, "fulfilled", "rejected"]);
    await older.stop();
    const keys = await addressesBelow(kv, "q/");
    assert.not.match(keys.join(), ".steps");
  },
);

const long = { timeout: "1d" };
const mark = (job: ResumableJob, name: string) =>
  job.step(name, (txn) => txn.do({ op: "incr", key: `done/${job.id}/${name}` }));

/** Parts of handlers. `gate` tells them apart from their earlier rounds. */
const parts: Record<string, (job: ResumableJob, gate: string, kv: Client) => Promise<unknown>> = {
  async sequence(job, gate, kv) {
    await job.sleep(`${gate} sleep`, 50);
    await job.waitFor(`${gate} none`, { timeout: 50 });
    await job.children(`${gate} children`, kv.jobs("parts"), ["a", "b"]);
  },
  parallel: (job, gate) => Promise.all([mark(job, `${gate} a`), job.sleep(`${gate} b`, 50)]),
  nested: (job, gate) =>
    job.step(`${gate} outer`, async () => {
      await mark(job, `${gate} inner`);
    }),
  async race(job, gate) {
    const won = job.step(`${gate} fast`, () => "step");
    await mark(
      job,
      `${gate} ${String(await Promise.race([job.sleep(`${gate} limit`, "1d"), won]))}`,
    );
  },
};

scopedTest(
  "a service upgrades its node and its workers with a hold, goes back, and upgrades for good",
  async (scope) => {
    const reason = whyNoHistory(lastRelease);
    if (reason !== null) return skipped(reason);
    buildReleased(scope, lastRelease);
    const cluster = await Cluster.prepare(scope, { size: 1, forms: [lastRelease] });
    const node = cluster.node(1);
    node.environment["KV_FEATURES_OF"] = "2.0.0";
    node.start();
    await cluster.whole();
    const library = await import(join(checkOutReleased(scope, lastRelease), "client/client.ts"));
    using kv = connect(endpointsOf(cluster), { timeout: waitMs });
    const old: Client = library.connect(endpointsOf(cluster), { timeout: waitMs });
    scope.onEnd(() => old.close());
    const [jobs, ids] = [kv.jobs("q"), Object.keys(parts)];
    const rounds = { old, held: kv, back: old, ended: kv };
    const failed = new Set<string>();
    const handlerOf = (client: Client) => async (job: ResumableJob) => {
      for (const gate of Object.keys(rounds)) {
        await parts[job.id]?.(job, gate, client);
        await job.step(`${gate} flaky`, () => {
          if (failed.size < failed.add(`${job.id} ${gate}`).size) throw new Error("once");
        });
        await mark(job, `${gate} end`);
        await job.waitFor(gate, long);
      }
    };
    for (const id of ids) await jobs.add("", { id, retry: [10] });
    for (const [gate, client] of Object.entries(rounds)) {
      if (gate === "ended") delete node.environment["KV_FEATURES_OF"];
      if (gate !== "old")
        await replaceNode(cluster, 1, client === old ? lastRelease : "executable");
      if (gate === "ended")
        await until("the hold ends", waitMs, async () =>
          (await node.status()).features?.includes("release-3"),
        );
      const worker = startWorker(client.jobs("q"), handlerOf(client), { concurrency: 4 });
      const child = startWorker(kv.jobs("parts"), () => {});
      for (const id of ids)
        await until(`${id} waits for ${gate}`, waitMs, async () =>
          (await jobs.get(id))?.waitsFor?.includes(gate),
        );
      await Promise.all([worker.stop(), child.stop()]);
      assert.equal([worker.errors.map(String), worker.lost], [ids.map(() => "Error: once"), []]);
      for (const id of ids) await jobs.signal(id, gate);
    }
    const done = await Array.fromAsync(kv.list({ prefix: "done/" }));
    assert.equal(
      done.map((entry) => entry.text()),
      Array(28).fill("1"),
    );
  },
);

test.run();
