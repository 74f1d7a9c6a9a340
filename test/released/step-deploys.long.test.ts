/** Workers of this version and of the last release replay each other's children, patches and signals, on nodes of both versions. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { connect, type Client, type ResumableJob } from "../../client/client.ts";
import { Cluster } from "../e2e/cluster.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { startWorker } from "../server/domains/jobs/lab/job-scene.ts";
import { buildReleased, checkOutReleased, whyNoHistory } from "./history.ts";

const waitMs = 120_000;
const long = { timeout: "1d" };

type Part = (job: ResumableJob, kv: Client) => Promise<unknown>;

const children =
  (...values: object[]): Part =>
  async (job, kv) =>
    (await job.children("all", kv.jobs("parts"), values)).length;

const approval: Part = async (job) =>
  (await job.waitFor("approval", { ...long, schema: v.string() }))?.value;

for (const form of [lastRelease, "executable"] as const)
  scopedTest(`on a node of ${form}, no worker misreads the records of another`, async (scope) => {
    const reason = whyNoHistory(lastRelease);
    if (reason !== null) return skipped(reason);
    const isOldNode = form === lastRelease;
    if (isOldNode) buildReleased(scope, lastRelease);
    const cluster = await Cluster.prepare(scope, { size: 1, forms: [form] });
    cluster.node(1).start();
    await cluster.whole();
    const endpoint = `http://127.0.0.1:${cluster.node(1).httpPort}`;
    const library = await import(join(checkOutReleased(scope, lastRelease), "client/client.ts"));
    using kv = connect(endpoint, { timeout: waitMs });
    const old: Client = library.connect(endpoint, { timeout: waitMs });
    scope.onEnd(() => old.close());
    const child = startWorker(kv.jobs("parts"), () => {});

    let count = 0;
    /** Each worker runs its part, and then waits. Resolves to the result, or to the first error of the job. */
    const handOver = async (signals: unknown[], ...turns: (readonly [Client, Part])[]) => {
      const name = `q${count++}`;
      const jobs = kv.jobs(name);
      await jobs.add("", { id: "j", keepResult: "1h", retry: [] });
      for (const value of signals) await jobs.signal("j", "approval", value);
      for (const [at, [client, part]] of turns.entries()) {
        const worker = startWorker(client.jobs(name), async (job) => {
          const result = await part(job, client);
          await job.waitFor("go", long);
          return result;
        });
        if (at > 0) await jobs.signal("j", "go");
        const info = await until("the job rests", waitMs, async () => {
          const found = await jobs.get("j");
          const waits = at === 0 && found?.waitsFor?.includes("go") === true;
          return (waits || found?.state === "finished" || found?.error !== undefined) && found;
        });
        await worker.stop();
        if (info.error !== undefined) return info.error;
      }
      return jobs.result("j");
    };

    const [plain, more] = [children({ id: 1 }), children({ id: 1, to: "ada" })];
    assert.is(await handOver([], [kv, plain], [kv, more]), 1);
    assert.is(await handOver([], [kv, plain], [old, plain]), 1);
    assert.is(await handOver([], [old, plain], [kv, plain]), 1);
    assert.match(String(await handOver([], [kv, plain], [old, more])), "other values");
    assert.match(String(await handOver([], [old, plain], [kv, more])), "other values");

    assert.is(await handOver(["ada", "bob"], [kv, approval], [old, approval]), "ada");
    const caught: Part = (job) => approval(job, kv).catch(() => "caught");
    assert.is(await handOver([7, "ada"], [old, caught], [kv, caught]), "caught");
    assert.match(
      String(await handOver([7, "ada"], [kv, approval], [old, approval])),
      isOldNode ? "cannot be decoded" : "waits for a worker of 3.0",
    );

    const [before, patched]: [Part, Part] = [async () => false, (job) => job.patched("p")];
    assert.match(
      String(await handOver([], [kv, patched], [old, before])),
      isOldNode ? "release-3" : "waits for a worker of 3.0",
    );
    if (!isOldNode) assert.is(await handOver([], [old, before], [kv, patched]), false);
    await child.stop();
  });

test.run();
