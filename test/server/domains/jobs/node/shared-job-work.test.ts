/** Steps, commits and transactions with jobs share requests and log entries. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client, type Job } from "../../../../../client/client.ts";
import { must } from "../../../../../server/base/assert.ts";
import { scopedTest, type Scope } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";
import { startSingleNode } from "../../../../node/single-node.ts";

const count = 16;
const numbers = Array.from({ length: count }, (_, at) => at);
const revisionsIn = (all: readonly { readonly revision: number }[]): number =>
  new Set(all.map(({ revision }) => revision)).size;

async function start(scope: Scope) {
  const node = await startSingleNode(scope);
  const routes: string[] = [];
  const kv = connect(`127.0.0.1:${node.port}`, {
    onRequest: ({ route }) => void routes.push(route),
  });
  scope.onEnd(() => kv.close());
  const sent = (route: string): number => routes.filter((each) => each.endsWith(route)).length;
  return { node, kv, sent };
}

async function takenJobs(kv: Client, queueOf = (_at: number) => "q"): Promise<Job[]> {
  await Promise.all(numbers.map((at) => kv.jobs(queueOf(at)).add(String(at))));
  const jobs: Job[] = [];
  for (const at of numbers) jobs.push(must(await kv.jobs(queueOf(at)).take(), "a job is due"));
  return jobs;
}

/** Runs jobs whose steps begin together. Resolves to their results. */
async function runSteps(kv: Client): Promise<unknown[]> {
  const jobs = kv.jobs("steps");
  const added = await Promise.all(numbers.map((at) => jobs.add(String(at), { keepResult: "1h" })));
  const [stop, allBegun] = [new AbortController(), Promise.withResolvers<void>()];
  let begun = 0;
  const working = jobs.work(
    async (job) => {
      if (++begun === count) allBegun.resolve();
      await allBegun.promise;
      const value = await job.step("read", () => job.text());
      await job.step("count", (txn) => txn.do({ op: "incr", key: "n" }));
      return value;
    },
    { concurrency: count, signal: stop.signal },
  );
  const results = await Promise.all(added.map((job) => job.result()));
  stop.abort();
  await working;
  return results;
}

scopedTest("steps share requests, and their writes count once", async (scope) => {
  const { kv, sent } = await start(scope);
  assert.equal(await runSteps(kv), numbers.map(String));
  assert.is((await kv.get("n"))?.text(), String(count));
  assert.ok(sent("/txn") + sent("/calls") < count, `${sent("/txn")} + ${sent("/calls")} requests`);
});

scopedTest("commits share a revision, unless they write a key", async (scope) => {
  const { kv, sent } = await start(scope);
  const next = () => kv.jobs("next").adding("v");
  const bare = await Promise.all((await takenJobs(kv)).map((job) => job.commit(next())));
  assert.equal([revisionsIn(bare), sent("/calls"), sent("/txn")], [1, 1, 0]);
  const writing = await Promise.all(
    (await takenJobs(kv)).map((job) =>
      job.commit(kv.txn().do({ op: "put", key: job.id, value: "" })),
    ),
  );
  assert.equal([revisionsIn(writing), sent("/calls"), sent("/txn")], [count, 2, 0]);
  assert.equal(await kv.jobs("next").count(), { due: count, later: 0 });
});

scopedTest("a commit of a lost job fails alone, and adds nothing", async (scope) => {
  const { kv, sent } = await start(scope);
  const jobs = await takenJobs(kv);
  await kv.jobs("q").cancel(jobs[3]?.id ?? "", { running: true });
  const ends = await Promise.allSettled(jobs.map((job) => job.commit(kv.jobs("next").adding("v"))));
  const failed = ends.flatMap((end, at) =>
    end.status === "rejected" ? `${at} ${end.reason.code} ${end.reason.outcome}` : [],
  );
  assert.equal([failed, sent("/txn")], [["3 conflict not_applied"], 0]);
  assert.equal(await kv.jobs("next").count(), { due: count - 1, later: 0 });
});

scopedTest("shared transactions add an id once, and wake a waiting take", async (scope) => {
  const { kv, node } = await start(scope);
  const jobs = kv.jobs("q");
  const taking = jobs.take({ wait: "1m" });
  await until("the take waits", 20_000, async () => (await node.metric("kv_watchers")) > 0);
  const done = await Promise.all(
    numbers.map((at) => jobs.adding(String(at), { id: at % 2 }).commit()),
  );
  assert.equal(
    done.map(({ results: [result] }) => result.added),
    numbers.map((at) => at < 2),
  );
  assert.equal([revisionsIn(done), (await taking)?.text()], [1, "0"]);
});

scopedTest("a repeated batch adds its jobs once, and a query takes no job", async (scope) => {
  const { kv, node } = await start(scope);
  const item = ["txn", { then: [{ op: "addJob", queue: "q", value: "v", keepResult: "1m" }] }];
  const body = `${JSON.stringify([item, ["incr", "n"], item, ["incr", "n"]])}\n`;
  const post = { method: "POST", body, headers: { "idempotency-key": "once" } };
  const first = await (await node.ask("/v1/batch/calls", post)).text();
  assert.is(await (await node.ask("/v1/batch/calls", post)).text(), first);
  const query = { method: "POST", body: `${JSON.stringify([item])}\n` };
  assert.is((await node.ask("/v1/batch/queries", query)).status, 400);
  assert.equal(await kv.jobs("q").count(), { due: 2, later: 0 });
});

scopedTest("commits reach the shards of their queues", async (scope) => {
  const { kv: whole, node, sent } = await start(scope);
  const body = JSON.stringify({ name: "shop", shards: 2, replicas: 1 });
  await until("the keyspace exists", 20_000, async () => {
    return (await node.ask("/v1/keyspaces", { method: "POST", body })).ok;
  });
  const kv = whole.keyspace("shop");
  const jobs = await takenJobs(kv, (at) => `{q${at}}`);
  const done = await Promise.all(jobs.map((job) => job.commit(kv.txn())));
  assert.equal([revisionsIn(done), sent("/calls"), sent("/txn")], [2, 2, 0]);
});

test.run();
