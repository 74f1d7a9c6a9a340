/** A long queue of 1.4.0 is converted after a stop of all nodes, while a worker runs and leaders are killed. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client } from "../../client/client.ts";
import { textOf } from "../../client/values/bytes.ts";
import { must } from "../../server/base/assert.ts";
import { earlierRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { leftOfQueue } from "../server/domains/jobs/lab/left-of-queue.ts";
import { assertSameDigest } from "./digest.ts";
import { whyNoHistory } from "./history.ts";
import { startReleased } from "./upgrade.ts";

const [jobCount, jobsPerAdd] = [100_000, 50];
const patienceMs = 300_000;

/** One transaction follows the other, so the values of each queue are in their order. */
async function fill(kv: Client, queue: string, count: number): Promise<void> {
  for (let first = 0; first < count; first += jobsPerAdd) {
    const jobs = Array.from({ length: jobsPerAdd }, (_, at) => String(first + at));
    await kv
      .txn()
      .do(...jobs.map((value) => ({ op: "addJob", queue, value }) as const))
      .commit();
  }
}

interface TakenJob {
  readonly token: string;
  readonly value: string;
  readonly attempt: number;
}

/** A worker of the library has several requests in flight, so its handlers would not show the order of the takes. */
async function exchange(kv: Client, finish: readonly string[], take: number): Promise<TakenJob[]> {
  const answer = await kv.request({
    method: "POST",
    path: "/v1/jobs/mail/next",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ finish, take, ttl: "1h" }),
  });
  const { jobs, finished } = JSON.parse(textOf(answer.bytes)) as {
    jobs: TakenJob[];
    finished: boolean[];
  };
  assert.not.ok(finished.includes(false), "no job is lost");
  return jobs;
}

/** A wider list shows only the jobs that are still keys. */
const keysOfJobs = (kv: Client): Promise<number> => kv.count({ prefix: "mail/job/" });

scopedTest("100,000 jobs run once and in their order through an upgrade", async (scope) => {
  const released = await startReleased(scope, earlierRelease);
  if (released === null) return skipped(whyNoHistory(earlierRelease) ?? "");
  const { cluster, modules } = released;
  const endpoints = cluster.nodes.map(urlOfNode);
  using kv = connect(endpoints, { timeout: patienceMs });
  using old = must(modules[0], "the released client").connect(endpoints, { timeout: patienceMs });
  await fill(old, "mail", jobCount);

  const runs: number[] = [];
  /** Each stage runs only some further jobs, so that most jobs wait for the migration. */
  async function workUntil(count: number, meanwhile?: () => Promise<unknown>): Promise<void> {
    const working = async (): Promise<void> => {
      for (let finish: string[] = []; ;) {
        const jobs = await exchange(kv, finish, Math.min(meanwhile ? 8 : 64, count - runs.length));
        if (jobs.length === 0) return;
        for (const { value, attempt } of jobs) runs.push(attempt === 1 ? Number(value) : NaN);
        finish = jobs.map(({ token }) => token);
      }
    };
    await Promise.all([working(), meanwhile?.()]);
  }
  async function killLeader(): Promise<void> {
    const leader = await cluster.leader(patienceMs);
    await leader.kill();
    await cluster.leader(patienceMs);
    leader.start();
    await cluster.whole(patienceMs);
  }

  await workUntil(3_000);
  const waiting = await keysOfJobs(kv);
  assert.is(waiting, jobCount - runs.length);
  await cluster.stopAll();
  for (const node of cluster.nodes) node.form = "executable";
  cluster.startAll();
  await workUntil(runs.length + 3_000, async () => {
    await until("the migration begins", patienceMs, async () => {
      return (await keysOfJobs(kv)) < waiting - 5_000;
    });
    assert.ok((await keysOfJobs(kv)) > 0, "the migration is under way");
    await killLeader();
  });
  await workUntil(runs.length + 3_000, killLeader);
  await until("the migration ends", patienceMs, async () => (await keysOfJobs(kv)) === 0);
  assert.is((await kv.jobs("mail").status()).due, jobCount - runs.length);
  await assertSameDigest(scope, cluster);
  await workUntil(jobCount);

  const wrong = runs.findIndex((value, at) => value !== at);
  assert.is(
    wrong,
    -1,
    `run ${wrong} and the next ones have ${runs.slice(wrong, wrong + 5).join()}`,
  );
  assert.equal([runs.length, await leftOfQueue(kv, "mail")], [jobCount, 0]);
  await assertSameDigest(scope, cluster);
});

test.run();
