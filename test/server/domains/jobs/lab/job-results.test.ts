/** The results of jobs, and the wait for them. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, text, type Job } from "../../../../../client/client.ts";
import { hasState, post, startWorker, story, taken } from "./job-scene.ts";
import { rejection, relayedClient } from "../../../../lab/relayed-client.ts";

const kept = { keepResult: "1m", retry: [] };

story("the adder gets what the handler has returned", async (lab) => {
  const jobs = lab.kv.jobs("sum");
  const results = ["text", '"quoted"', "", Uint8Array.of(97), { a: [1] }, 0, null, undefined];
  const worker = startWorker(jobs, (job) => results[Number(job.text())]);
  for (const [at, result] of results.entries()) {
    const added = await jobs.add(String(at), kept);
    assert.equal(await added.result(), result);
    assert.equal((await jobs.get(added.id))?.result, result);
  }
  await worker.stop();
  assert.equal([worker.errors, worker.lost], [[], []]);
});

story("without `keepResult`, the result of the handler is ignored", async (lab) => {
  const jobs = lab.kv.jobs("sum");
  const added = await jobs.add("a", { id: "a" });
  for (const call of [added.result(), jobs.result("a")])
    assert.is((await rejection(call)).field, "keepResult");
  const worker = startWorker(jobs, () => 1n);
  await lab.sleep("1s");
  await worker.stop();
  assert.equal([await hasState(jobs, "a", "finished"), worker.errors], [true, []]);
});

story("a job whose result cannot be stored runs once, and finishes without it", async (lab) => {
  const jobs = lab.kv.jobs("sum");
  const results = [1n, new Response(""), "x".repeat(1_100_000), new Uint8Array(7_000_000)];
  const endings = [
    (_: Job, result: unknown) => result,
    (job: Job, result: unknown) => job.finish({ result }),
  ];
  for (const end of endings) {
    const worker = startWorker(jobs, (job) => end(job, results[Number(job.text())]));
    for (const at of results.keys()) {
      const added = await jobs.add(String(at), { keepResult: "1m" });
      const { code, message } = await rejection(added.result({ wait: "1s" }));
      assert.equal([code, await hasState(jobs, added.id, "finished")], ["not_found", true]);
      assert.match(message, "its worker has not stored it");
    }
    await worker.stop();
    assert.equal([worker.errors.length, worker.lost], [results.length, []]);
    for (const error of worker.errors)
      assert.match(String(error), "the result of the job cannot be stored: ");
  }
});

story("a commit whose result cannot be stored writes once, and finishes its job", async (lab) => {
  const jobs = lab.kv.jobs("sum");
  const [result, count] = [new Response(""), { op: "incr", key: "n" } as const];
  let runs = 0;
  const worker = startWorker(jobs, (job) => {
    runs++;
    return job.text() === "function"
      ? job.commit((tx) => (tx.do(count), result))
      : job.commit(lab.kv.txn().do(count), { result });
  });
  for (const form of ["function", "transaction"]) {
    const added = await jobs.add(form, { keepResult: "1m", retry: [10] });
    const { message } = await rejection(added.result({ wait: "5s" }));
    assert.match(message, "its worker has not stored it");
  }
  await worker.stop();
  assert.equal([runs, (await lab.kv.get("n"))?.text(), worker.errors.length], [2, "2", 2]);
  for (const error of worker.errors)
    assert.match(String(error), "the result of the job cannot be stored: ");
});

story("a handler that catches the rejection of its result decides about the job", async (lab) => {
  const jobs = lab.kv.jobs("sum");
  const worker = startWorker(jobs, (job) =>
    job.finish({ result: NaN }).catch(() => (job.attempt === 1 ? Promise.reject(Error("no")) : 0)),
  );
  assert.is(await (await jobs.add("", { keepResult: "1m" })).result(), 0);
  await worker.stop();
});

story(
  "a typed result passes its codec, and a rejected one leaves the job with its taker",
  async ({ kv }) => {
    const jobs = kv.jobs("sum", text, json(z.object({ sum: z.number() })));
    const added = await jobs.add("1+2", kept);
    const job = await taken(jobs);
    assert.is((await rejection(job.finish({ result: { sum: "3" } as never }))).field, "result");
    await job.finish({ result: { sum: 3 } });
    assert.is((await added.result()).sum, 3);
    const empty = await jobs.add("", kept);
    await (await taken(jobs)).finish();
    assert.is((await rejection(empty.result())).code, "undecodable");
  },
);

story(
  "after the last lease has ended, `result` says so, and a slow worker can still finish",
  async (lab) => {
    const jobs = lab.kv.jobs("sum");
    const added = await jobs.add("a", kept);
    const { job } = await post(lab, "sum/take", { ttl: "2s" });
    const { code, message } = await rejection(added.result({ wait: "1m" }));
    assert.is(code, "timeout");
    assert.match(message, "no worker has asked for it. Its last error: the lease has ended");
    const late = added.result();
    await post(lab, "sum/next", { take: 0, finish: [job.token] });
    assert.is(await late, undefined);
  },
);

story("`result` tells why there is no result", async (lab) => {
  const jobs = lab.kv.jobs("sum");
  const assertRejected = async (call: Promise<unknown>, code: string, words: string) => {
    const error = await rejection(call);
    assert.is(error.code, code);
    assert.match(error.message, words);
  };
  await assertRejected(jobs.result("a"), "not_found", "is unknown");
  await jobs.add("a", { id: "a", ...kept });
  for (const wait of [0, "25s"])
    await assertRejected(jobs.result("a", { wait }), "timeout", "`wait`");
  await assertRejected(jobs.result("a", { signal: AbortSignal.timeout(500) }), "aborted", "abort");
  const cancelled = assertRejected(jobs.result("a"), "not_found", '"a" was cancelled');
  await lab.sleep("1s");
  await jobs.cancel("a");
  await cancelled;
  await jobs.add("a", { id: "a", keepResult: "5s" });
  await (await taken(jobs)).finish({ result: 1 });
  assert.is(await (await jobs.add("again", { id: "a" })).result(), 1);
  await lab.sleep("6s");
  await assertRejected(jobs.result("a"), "not_found", "is no longer kept");
});

story(
  "`result` waits through an outage and through retries",
  async (lab) => {
    const jobs = lab.kv.jobs("sum");
    const waiting = (await jobs.add("a", { keepResult: "1m" })).result();
    await lab.sleep("1s");
    for (const node of lab.nodes) node.kill();
    await lab.sleep("40s");
    for (const node of lab.nodes) node.start();
    const worker = startWorker(jobs, ({ attempt }) => attempt === 3 || assert.unreachable());
    assert.is(await waiting, true);
    await worker.stop();
  },
  3,
);

story("a missing result is `undefined` only if its schema allows that", async ({ kv }) => {
  const { id } = await kv.jobs("sum").add("a", kept);
  await (await taken(kv.jobs("sum"))).finish();
  assert.is(await kv.jobs("sum", text, json(z.number().optional())).result(id), undefined);
  for (const codec of [json<string>(), json(z.string().default("made up")), text])
    assert.is((await rejection(kv.jobs("sum", text, codec).result(id))).code, "undecodable");
});

story("a result that is returned after the job has finished is kept", async (lab) => {
  const { kv, warnings } = relayedClient(lab);
  const txn = () => kv.txn().do({ op: "put", key: "k", value: "v" });
  const handlers: Record<string, (job: Job) => Promise<unknown>> = {
    afterCommit: (job) => job.commit(txn()).then(() => 7),
    afterFinish: (job) => job.finish().then(() => 7),
    response: (job) => job.commit(txn()),
    nothing: (job) => job.finish(),
    stored: (job) =>
      job
        .commit(txn(), { result: 7 })
        .then(() => job.finish())
        .then(() => 7),
    failed: (job) => job.fail().then(() => 7),
    unwanted: (job) => job.commit(txn()).then(() => 7),
  };
  for (const [name, handler] of Object.entries(handlers)) {
    const jobs = kv.jobs(name);
    const { id } = await jobs.add("a", name === "unwanted" ? { id: "a" } : kept);
    const worker = startWorker(jobs, handler);
    await lab.sleep("1s");
    await worker.stop();
    assert.equal(worker.errors, []);
    const hasResult = ["afterCommit", "afterFinish", "stored"].includes(name);
    assert.is((await jobs.get(id))?.result, hasResult ? 7 : undefined, name);
  }
  assert.equal(warnings, []);
});

test.run();
