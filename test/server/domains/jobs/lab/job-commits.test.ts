/** `job.commit`: the writes of a job count once. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../../../../client/client.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { hasState, startWorker, story, taken, until } from "./job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../lab/relayed-client.ts";

const increment = { op: "incr", key: "n" } as const;
const counter = async (kv: Client) => (await kv.get("n"))?.text();

story(
  "a commit finishes the job with a result, and leaves the transaction as it is",
  async ({ kv }) => {
    const jobs = kv.jobs("pay");
    const added = await jobs.add("a", { keepResult: "1m" });
    const job = await taken(jobs);
    const accounts = kv.typed(json<{ cents: number }>(), "account/");
    const transaction = accounts
      .txn()
      .do({ op: "put", key: "ada", value: { cents: 5 } }, { op: "get", key: "ada" });
    assert.is((await rejection(job.commit(transaction.commit() as never))).field, "transaction");
    const { succeeded, results } = await job.commit(transaction, { result: "paid" });
    assert.equal([succeeded, results.length, results[1].entry?.value.cents], [true, 2, 5]);
    assert.equal([job.isOver, await added.result()], [true, "paid"]);
    assert.is((await rejection(job.commit(transaction))).code, "conflict");
    await job.finish();
    assert.is((await transaction.commit()).results.length, 2);
  },
);

for (const exists of [false, true]) {
  story(`the commit of a lost job writes nothing if its condition is ${!exists}`, async (lab) => {
    const { kv } = relayedClient(lab, ({ path }, send) =>
      path.endsWith("/renew") ? refusal(403, "forbidden") : send(),
    );
    await kv.jobs("pay").add("a");
    const lost = await taken(kv.jobs("pay"), "1s");
    const other = await taken(lab.kv.jobs("pay"));
    const transaction = kv.txn().when({ key: "a", exists }).do(increment).otherwise(increment);
    const { code, outcome, message } = await rejection(lost.commit(transaction));
    assert.match(message, /^this client no longer has the job, because/);
    assert.equal([code, outcome, await counter(kv)], ["conflict", "not_applied", undefined]);
    await other.commit(kv.txn().do(increment));
    assert.is(await counter(kv), "1");
  });
}

story("after `otherwise`, or an impossible operation, the taker still has the job", async (lab) => {
  const { kv } = lab;
  const jobs = kv.jobs("pay");
  await Promise.all([jobs.add("a", { id: "a" }), kv.put("text", "a")]);
  const job = await taken(jobs, "1s");
  const unmet = await job.commit(kv.txn().when({ key: "a", exists: true }).otherwise(increment));
  assert.equal([unmet.succeeded, unmet.results], [false, [{ op: "incr", value: 1 }]]);
  assert.is(
    (await rejection(job.commit(kv.txn().do({ op: "incr", key: "text" })))).code,
    "conflict",
  );
  await lab.sleep("5s");
  assert.equal([job.isOver, job.signal.aborted, await jobs.take()], [false, false, undefined]);
  await job.commit(kv.txn().do(increment));
  assert.equal([await counter(kv), await hasState(jobs, "a", "finished")], ["2", true]);
});

story("a commit and a renewal never overlap", async (lab) => {
  const { kv } = relayedClient(lab, async ({ path }, send) => {
    if (path === "/v1/txn") await lab.sleep("900ms");
    const response = await send();
    if (path.endsWith("/renew")) await lab.sleep("400ms");
    return response;
  });
  for (let waitMs = 100; waitMs <= 2_000; waitMs += 100) {
    await kv.jobs("pay").add("a");
    const job = await taken(kv.jobs("pay"), "3s");
    await lab.sleep(waitMs);
    const transaction = kv.txn().do(increment);
    const committing = job.commit(transaction);
    // This operation comes too late, although the commit may still wait for its turn.
    transaction.do(increment);
    await committing;
  }
  assert.is(await counter(kv), "20");
});

story("a commit whose response is lost is retried, and counts once", async (lab) => {
  let tries = 0;
  const { kv } = relayedClient(lab, async ({ path }, send) => {
    const response = await send();
    if (path === "/v1/txn" && ++tries === 1) throw new TypeError("connection lost");
    return response;
  });
  await kv.jobs("pay").add("a");
  const { results } = await (await taken(kv.jobs("pay"))).commit(kv.txn().do(increment));
  assert.equal([tries, results[0].value, await counter(kv)], [2, 1, "1"]);
});

for (const isExecuted of [false, true]) {
  story(
    `an unknown outcome counts once if the commit was ${isExecuted ? "" : "not "}executed`,
    async (lab) => {
      let isCut = true;
      const { kv } = relayedClient(lab, async ({ path }, send) => {
        if (path !== "/v1/txn" || !isCut) return send();
        if (isExecuted) await send();
        throw new TypeError("connection lost");
      });
      const jobs = kv.jobs("pay");
      await jobs.add("a", { id: "a" });
      const outcomes: unknown[] = [];
      const worker = startWorker(jobs, async (job) => {
        const commit = () => job.commit(kv.txn().do(increment));
        if (job.attempt > 1) return commit();
        outcomes.push((await rejection(commit())).outcome);
        isCut = false;
        for (const call of [commit, () => job.finish()])
          outcomes.push((await rejection(call())).code);
        return undefined;
      });
      await until(lab, async () => !isCut && (await hasState(jobs, "a", "finished")));
      await worker.stop();
      assert.equal([outcomes, await counter(kv)], [["unknown", "conflict", "conflict"], "1"]);
    },
  );
}

story(
  "a failed commit that the handler has not awaited is an error of the handler",
  async (lab) => {
    const { kv } = lab;
    const jobs = kv.jobs("pay");
    await Promise.all([jobs.add("a", { id: "a", retry: [] }), kv.put("n", "text")]);
    const worker = startWorker(
      jobs,
      (job) => void job.commit(kv.txn().do(increment)).catch(() => {}),
    );
    await until(lab, () => hasState(jobs, "a", "failed"));
    await worker.stop();
  },
);

test("with leaders that die and handlers that time out, each job counts once", () =>
  simulate({ seeds: 3 }, async (lab) => {
    const { kv } = lab;
    const jobs = kv.jobs("pay");
    await lab.times(40, (id) => jobs.add("", { id, retry: Array.from({ length: 60 }, () => 0) }));
    const handler: Parameters<typeof jobs.work>[0] = async (job) => {
      await lab.sleep(1 + Math.floor(lab.random() * 1_200));
      await job.commit(kv.txn().do({ op: "incr", key: `paid/${job.id}` }));
    };
    const worker = startWorker(jobs, handler, { concurrency: 4, ttl: "600ms", timeout: "1s" });
    for (let cycle = 0; cycle < 3; cycle++) {
      await lab.sleep("1500ms");
      const { leader } = lab;
      leader.kill();
      await lab.sleep("2s");
      leader.start();
    }
    await until(lab, async () => (await kv.count({ prefix: "pay/due/" })) === 0);
    await worker.stop();
    const counts = (await Array.fromAsync(kv.list({ prefix: "paid/" }))).map((each) => each.text());
    assert.equal(counts.join(""), "1".repeat(40));
    assert.ok(worker.errors.length > 0);
  }));

test("with shards, a commit needs the shard key of its queue", () =>
  simulate({ seeds: 1, keyspace: { shards: 2 } }, async ({ kv }) => {
    const jobs = kv.jobs("{ada}pay");
    const added = await jobs.add("a", { keepResult: "1m" });
    const job = await taken(jobs);
    assert.is((await rejection(job.commit(kv.txn().do(increment)))).code, "cross_shard");
    await job.commit(kv.txn().do({ op: "incr", key: "{ada}n" }), { result: 1 });
    assert.is(await added.result(), 1);
  }));

test.run();
