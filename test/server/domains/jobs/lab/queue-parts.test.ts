/** A queue and the keys of a program share a name, and neither meets the other. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../../../client/client.ts";
import { json } from "../../../../../client/values/json.ts";
import { KvError } from "../../../../../client/values/error.ts";
import { progressType } from "../../../../../client/wire/job-progress.ts";
import { simulate, type Lab } from "../../../../../lab/simulate.ts";
import { receiptType } from "../../../../../server/domains/jobs/state/job-rows.ts";
import { startWorker, until } from "./job-scene.ts";
import { leftOfQueue } from "./left-of-queue.ts";

const labTest = (name: string, run: (kv: Client, lab: Lab) => Promise<void>): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, (lab) => run(lab.kv, lab)));

async function assertConflict(call: Promise<unknown>, text: string): Promise<void> {
  const error: unknown = await call.catch((reason: unknown) => reason);
  assert.ok(KvError.is(error, "conflict"), `${text}: ${String(error)}`);
  assert.equal([String(error).includes(text), (error as KvError).outcome], [true, "not_applied"]);
}

/** The job `done` has ended with a result. The job `waits` has charged in a step, and waits for a signal. */
async function startOrders(kv: Client, lab: Lab) {
  const jobs = kv.jobs("orders");
  const charged: string[] = [];
  const worker = startWorker(jobs, async (job) => {
    job.progress({ done: 100 });
    await job.step("charge", () => void charged.push(job.id));
    if (job.id === "waits") await job.waitFor("go", { timeout: "1d" });
    return { paid: true };
  });
  await jobs.limit({ max: 100, per: "1s" });
  for (const id of ["done", "waits"]) await jobs.add("", { id, keepResult: "1h" });
  await jobs.result("done", { wait: "1m" });
  await until(lab, () => charged.length === 2);
  await lab.sleep("10s");
  return {
    jobs,
    async assertChargedOnce(): Promise<void> {
      await jobs.signal("waits", "go");
      await jobs.result("waits", { wait: "1m" });
      await worker.stop();
      assert.equal([charged.toSorted(), worker.errors], [["done", "waits"], []]);
    },
  };
}

labTest("a store with the name of a queue has only its own keys", async (kv, lab) => {
  const store = kv.typed(json<{ paid: boolean; done: number }>(), "orders/");
  await store.index(["done"], { unique: true }).create();
  const paid = store.index(["paid"]);
  await paid.create();
  const { revision } = await store.put("1", { paid: true, done: 100 });
  const orders = await startOrders(kv, lab);
  assert.equal(await orders.jobs.progress("done"), { done: 100 });
  assert.equal([await store.keys().toArray(), await store.count()], [["1"], 1]);
  assert.is(await paid.count({ equals: [true] }), 1);
  assert.is((await store.deleteRange()).deleted, 1);
  const [first] = await kv.watch({ prefix: "orders/", since: revision }).next().then(Object.values);
  assert.equal([first.type, first.key], ["delete", "orders/1"]);
  await orders.assertChargedOnce();
});

labTest("a deletion of a range with a queue must say what happens to it", async (kv, lab) => {
  const orders = await startOrders(kv, lab);
  await kv.put("orders/job/7", "mine");
  for (const prefix of ["orders/", "orders/job/", "orders/due/", "orders/progress/"])
    await assertConflict(kv.deleteRange({ prefix }), 'the queue "orders"');
  const page = "orders/job/waits.steps000";
  await assertConflict(kv.deleteRange({ prefix: "orders/job/", queues: "delete" }), page);
  await assertConflict(kv.delete(page), page);
  await assertConflict(kv.put(page, "other bytes"), page);
  await assertConflict(kv.txn().do({ op: "touch", key: page, ttl: "1s" }).commit(), page);
  const keeping = kv.txn().do({ op: "deleteRange", prefix: "orders/", queues: "keep" });
  assert.is((await keeping.commit()).results[0].deleted, 1);
  await orders.assertChargedOnce();
  await orders.jobs.add("");
  await kv.deleteRange({ prefix: "orders/", queues: "delete" });
  assert.is(await leftOfQueue(kv, "orders"), 0);
  await orders.jobs.add("");
  await orders.jobs.pause();
  assert.is((await kv.deleteRange({ all: true })).deleted, 2);
});

labTest(
  "the deletion of a queue leaves the keys that only look like its parts",
  async (kv, lab) => {
    const { jobs } = await startOrders(kv, lab);
    const names = ["7", "8.done", "8.result", "8.steps000"];
    const own = ["orders/due/_concurrency", ...names.map((name) => `orders/job/${name}`)];
    for (const key of own) await kv.put(key, "mine");
    await jobs.delete();
    assert.equal(await kv.keys({ prefix: "orders/" }).toArray(), own);
    assert.is(await leftOfQueue(kv, "orders"), own.length);
  },
);

labTest("a folder with the name of a queue's folder shows no queue below it", async (kv, lab) => {
  for (const folder of ["app/progress/", "app/due/", "app/imported/"]) {
    const { revision: since } = await kv.put("other", "");
    const jobs = kv.jobs(`${folder}q`);
    await jobs.limit({ max: 100, per: "1s" });
    await kv.put(`${folder}q/progress/7`, "1", { contentType: progressType });
    await kv.put(`${folder}q/imported/7`, "", { contentType: receiptType });
    const key = `${folder}mine`;
    const { revision } = await kv.put(key, "");
    await lab.sleep("1s");
    for (const at of [{}, { revision }])
      assert.equal(await kv.keys({ prefix: folder, ...at }).toArray(), [key]);
    assert.is(await kv.count({ prefix: folder }), 1);
    const [first] = await kv.watch({ prefix: folder, since }).next().then(Object.values);
    assert.is(first.key, key);
    assert.is(await kv.count({ prefix: `${folder}q/progress/` }), 1);
  }
});

labTest("a deletion finds progress whose id looks like a folder", async (kv, lab) => {
  const [jobs, inner] = [kv.jobs("q"), kv.jobs("q/progress/inner")];
  const ids = ["a/progress/b", "a/imported/b", "g/progress/b", "g/imported/b"];
  const workers = [jobs, inner].map((each) => startWorker(each, (job) => job.progress(1)));
  for (const id of ids) await jobs.add("", { id, group: id.charAt(0) });
  await inner.add("", { id: "b" });
  await lab.sleep("5s");
  for (const worker of workers) await worker.stop();
  const left = () => Promise.all([...ids.map((id) => jobs.progress(id)), inner.progress("b")]);
  await jobs.group("g").delete();
  assert.equal(await left(), [1, 1, undefined, undefined, 1]);
  await jobs.delete();
  assert.equal(await left(), [undefined, undefined, undefined, undefined, 1]);
});

labTest("a job and a key never replace each other", async (kv) => {
  const jobs = kv.jobs("q");
  for (const key of ["job/7", "failed/job/7", "job/7.done", "job/7.result", "job/7.steps000"]) {
    await kv.put(`q/${key}`, "mine");
    await assertConflict(jobs.add("", { id: "7", keepResult: "1h" }), `"q/${key}"`);
    await kv.delete(`q/${key}`);
    await jobs.add("", { id: "7", keepResult: "1h" });
    await assertConflict(kv.put(`q/${key}`, "mine"), `"q/${key}"`);
    assert.is((await jobs.add("", { id: "7" })).added, false);
    await jobs.cancel("7");
  }
  const both = kv
    .txn()
    .do({ op: "put", key: "q/job/7", value: "" }, { op: "addJob", queue: "q", id: "7", value: "" });
  await assertConflict(both.commit(), '"q/job/7"');
  await kv.put("q/progress/7", "mine");
  await assertConflict(kv.put("q/progress/7", "1", { contentType: progressType }), "q/progress/7");
  // A job that keeps no result leaves that name to the program.
  await jobs.add("", { id: "8" });
  await kv.put("q/job/8.result", "mine");
});

labTest("an address has the watch, the history and the deadline of its part", async (kv, lab) => {
  const key = "q/progress/7";
  const { revision: since } = await kv.put("other", "");
  await kv.put(key, "1", { contentType: progressType });
  const { revision } = await kv.put(key, "2", { contentType: progressType, ttl: "1s" });
  await lab.sleep("5s");
  const versions = ["put 1", "put 2", "expire undefined"];
  for (const selection of [{ key }, { prefix: "q/progress/" }, { start: key, end: `${key}1` }]) {
    const seen: string[] = [];
    for await (const change of kv.watch({ ...selection, since })) {
      assert.is(change.key, key);
      if (seen.push(`${change.type} ${change.value && change.text()}`) === versions.length) break;
    }
    assert.equal(seen, versions);
  }
  const history = await kv.history(key).toArray();
  assert.equal(
    history.map(({ type, entry }) => `${type} ${entry?.text()}`),
    versions.toReversed(),
  );
  assert.is((await kv.get(key, { revision }))?.text(), "2");
  assert.equal(await kv.keys({ prefix: "q/progress/", revision }).toArray(), [key]);
  assert.equal(await kv.keys({ prefix: "q/", revision }).toArray(), []);
});

test.run();
