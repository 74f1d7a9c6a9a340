/** A typed store whose prefix is a folder of a queue meets none of its parts. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../../../client/client.ts";
import { KvError } from "../../../../../client/values/error.ts";
import { json } from "../../../../../client/values/json.ts";
import { progressType } from "../../../../../client/wire/job-progress.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { startWorker } from "./job-scene.ts";

const labTest = (name: string, run: (kv: Client) => Promise<void>): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, (lab) => run(lab.kv)));

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "accepted",
    (error: unknown) => (KvError.is(error) ? error.code : String(error)),
  );

/** The job `7` has ended with a result and with progress. The job `8` has returned nothing. */
async function finishedJobs(kv: Client) {
  const jobs = kv.jobs("hr");
  const worker = startWorker(jobs, async (job) => {
    if (job.id === "8") return undefined;
    job.progress({ done: 5 });
    // The result comes after the finish.
    await job.finish();
    return "R1";
  });
  for (const id of ["7", "8"]) {
    await jobs.add("", { id, keep: "1h" });
    await jobs.result(id, { wait: "1m" });
  }
  await worker.stop();
  const seen = async () => [
    await jobs.result("7"),
    await jobs.result("8"),
    await jobs.progress("7"),
    (await jobs.add("", { id: "7" })).added,
  ];
  const before = await seen();
  assert.equal([before[0] !== undefined, before.slice(1)], [true, [undefined, { done: 5 }, false]]);
  return { jobs, assertUnchanged: async () => assert.equal(await seen(), before) };
}

const addresses = ["job/7.done", "job/7.result", "progress/7"];

labTest("no write of a key replaces or hides the data of a finished job", async (kv) => {
  const { assertUnchanged } = await finishedJobs(kv);
  const store = kv.typed(json<number>(), "hr/");
  for (const key of [...addresses, "job/7", "failed/job/7", "job/8.result"]) {
    const codes = [
      await codeOf(store.put(key, 1)),
      await codeOf(store.update(key, () => 1)),
      await codeOf(store.incr(key)),
    ];
    assert.equal(codes, ["conflict", "conflict", "conflict"], key);
  }
  for (const key of addresses) {
    const codes = [
      await codeOf(store.put(key, 1, { ttl: "1d" })),
      await codeOf(store.touch(key, null)),
    ];
    assert.equal(codes, ["conflict", "conflict"], key);
    assert.is(await store.getAndDelete(key), undefined, key);
  }
  await assertUnchanged();
});

labTest("a store reads and takes a key, but no unfinished job", async (kv) => {
  const [jobs, store] = [kv.jobs("hr"), kv.typed(json<number>(), "hr/")];
  await jobs.add("1", { id: "7" });
  await store.put("job/8", 2);
  const valuesAt = async (key: string) => [
    (await store.get(key))?.value,
    (await store.getMany([key]))[0]?.value,
    await kv.transact((tx) => tx.get(store, key)),
    (await store.txn().do({ op: "get", key }).commit()).results[0].entry?.value,
  ];
  assert.equal(await valuesAt("job/7"), [undefined, undefined, undefined, undefined]);
  assert.equal(await valuesAt("job/8"), [2, 2, 2, 2]);
  assert.is(await store.getAndDelete("job/7"), undefined);
  assert.is((await jobs.get("7"))?.state, "due");
  assert.is((await store.getAndDelete("job/8"))?.value, 2);
  assert.is(await store.getAndDelete("job/8"), undefined);
});

labTest("an update beside an unfinished job names the collision at once", async (kv) => {
  const [jobs, store] = [kv.jobs("hr"), kv.typed(json<number>(), "hr/")];
  await jobs.add("1", { id: "7" });
  const seen: unknown[] = [];
  const code = await codeOf(store.update("job/7", (value) => seen.push(value)));
  assert.equal([code, seen, (await jobs.get("7"))?.state], ["conflict", [undefined], "due"]);
  assert.is(await store.update("job/7", () => undefined), undefined);
});

labTest("the watch, the mirror and the range of a store show no job", async (kv) => {
  const [jobs, store] = [kv.jobs("hr"), kv.typed(json<number>(), "hr/")];
  const { revision: since } = await kv.put("other", "");
  await jobs.add("1", { id: "7", keepId: 0 });
  const mirrors = [await store.mirror(), await store.mirror({ prefix: "job/" })];
  await jobs.add("1", { id: "8" });
  const { results } = await store.txn().do({ op: "range", prefix: "job/" }).commit();
  assert.equal(results[0].entries, []);
  await (await jobs.take())?.finish();
  const { revision } = await store.put("job/7", 2);
  for (const selection of [{ key: "job/7" }, { prefix: "job/" }, {}]) {
    const changes = store.watch({ ...selection, since });
    assert.is((await changes.next()).value?.revision, revision);
    await changes.return();
  }
  for (const mirror of mirrors) {
    await mirror.reached(revision);
    assert.equal(mirror.keys(), ["job/7"]);
    mirror.close();
  }
});

labTest("an import may replace a result, and a key of the program stays writable", async (kv) => {
  await kv.put("hr/job/9.result", "mine");
  const state = '{"attempt":1,"keepResultMs":5}';
  for (const result of ["a", "b", "b"]) {
    if ((await kv.get("hr/job/7.result"))?.text() !== result)
      await kv.put("hr/job/7.done", state, { ttl: "1h" });
    await kv.put("hr/job/7.result", result, { ttl: "1h" });
  }
  await kv.put("hr/job/9", "mine");
  await kv.put("hr/job/9.done", state, { ttl: "1h" });
  for (const key of ["hr/job/9", "hr/job/9.result"]) await kv.put(key, "still mine");
});

labTest("a store neither reads nor deletes a part", async (kv) => {
  const { jobs, assertUnchanged } = await finishedJobs(kv);
  await jobs.pause();
  const store = kv.typed(json(), "hr/");
  for (const key of [...addresses, "due/_paused"]) {
    const found = [
      await store.get(key),
      ...(await store.getMany([key])),
      await store.update(key, (value) => assert.is(value, undefined)),
      await kv.transact((tx) => tx.get(store, key)),
    ];
    assert.equal(found, [undefined, undefined, undefined, undefined], key);
    assert.is((await store.delete(key)).deleted, false, key);
    await store.txn().do({ op: "delete", key }).commit();
    await kv.transact((tx) => tx.delete(store, key));
    assert.ok(await kv.get(`hr/${key}`), key);
  }
  await assertUnchanged();
  await jobs.add("", { id: "waits" });
  await store.delete("job/waits");
  assert.ok(await jobs.get("waits"));
  assert.equal(await store.keys({ prefix: "due/" }).toArray(), []);
  for (const key of ["job/1", "job/1.result", "due/_limit", "progress/1"]) {
    const { revision } = await store.put(key, 1);
    assert.is((await store.get(key))?.value, 1, key);
    assert.is(await codeOf(store.delete(key, { ifMatch: revision + 1 })), "condition_failed");
    assert.is((await store.delete(key, { ifMatch: revision })).deleted, true, key);
    await store.put(key, 1);
    const seen = await kv.transact((tx) => (tx.delete(store, key), tx.get(store, key)));
    assert.equal([seen, await store.get(key)], [undefined, undefined], key);
  }
});

labTest("a store below `progress/` and the progress of jobs stay apart", async (kv) => {
  const store = kv.typed(json<number>(), "hr/progress/");
  const { revision: since } = await kv.put("other", "");
  const { jobs, assertUnchanged } = await finishedJobs(kv);
  const progress = { op: "put", value: "1", contentType: progressType } as const;
  const both = store.txn().do({ op: "put", key: "ada", value: 1 });
  const { revision } = await both.and(kv.txn().do({ ...progress, key: "hr/progress/z" })).commit();
  await kv.delete("hr/progress/z");
  assert.is(await jobs.progress("ada"), undefined);
  const mirror = await store.mirror();
  const reads = store.txn().do({ op: "range", prefix: "" }, { op: "get", key: "7" });
  const [range, got] = (await reads.commit()).results;
  const lists = [
    await store.list().toArray(),
    await store.list({ revision }).toArray(),
    await store.list({ limit: 1 }).toArray(),
    await kv.transact((tx) => tx.list(store)),
    range.entries,
  ];
  for (const list of lists)
    assert.equal(
      list.map(({ key }) => key),
      ["ada"],
    );
  assert.equal([await store.count(), mirror.size, got.entry], [1, 1, undefined]);
  assert.is(await codeOf(kv.transact((tx) => tx.list(store, { limit: 1 }))), "conflict");
  mirror.close();
  assert.is((await store.deleteRange({ delimiter: "/" } as never)).deleted, 1);
  const changes: unknown[] = [];
  for await (const { type, key, last, prev } of store.watch({ since }))
    if (changes.push([type, key, last, prev]) === 2) break;
  assert.equal(changes, [
    ["put", "ada", true, undefined],
    ["delete", "ada", true, undefined],
  ]);
  await assertUnchanged();
});

test.run();
