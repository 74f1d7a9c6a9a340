/** A queue in a keyspace that is above its quota, on real nodes, because the size of the database is what counts. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "../../../../../e2e/scope.ts";
import { until } from "../../../../../e2e/wait.ts";
import { rejection } from "../../../../../lab/relayed-client.ts";
import { keyspaceNodes, settleMs } from "../../../../../node/shards/keyspace-nodes.ts";
import { queueOf, takeFrom } from "./sample-queue.ts";

const maxBytes = 1_000_000;

scenario(
  "a queue above its quota is worked off, and its schedule adds one job at a time",
  async (scope) => {
    const nodes = await keyspaceNodes(scope);
    await nodes.create({ name: "full", on: [1], maxBytes });
    const kv = nodes.nodeOf(1).kv.keyspace("full");
    const jobs = queueOf(kv);
    const ids = ["back", "fails", "result", "effects", "cancelled"];
    for (const [at, id] of ids.entries())
      await jobs.add(id, { id, priority: -at, keepResult: "1h", retry: ["1h"] });
    await jobs.limit({ max: 100, per: "1h" });
    await jobs.schedule("tick", { every: "100ms" }, "tick", { priority: -9, catchUp: true });
    await kv.put("large", new Uint8Array(maxBytes));
    assert.is((await rejection(jobs.add("new"))).code, "no_space");
    const isOverdue = async (): Promise<boolean> => {
      const [schedule] = await Array.fromAsync(jobs.schedules());
      return Number(schedule?.nextAt) < Date.now();
    };
    await until("the schedule is due", settleMs, isOverdue);

    await jobs.pause();
    assert.is(await jobs.take(), undefined);
    await jobs.resume();
    const post = async (path: string, json: object) => {
      const question = {
        headers: { "content-type": "application/json" },
        body: JSON.stringify(json),
      };
      const answer = await nodes.ask(
        1,
        `POST /keyspaces/full/v1/jobs/%7Bmail%7D/${path}`,
        question,
      );
      assert.is(answer.status, 200, answer.text);
      return answer.json();
    };
    const { token } = (await post("take", { wait: "5s" }))["job"] as { token: string };
    await post(`${token}/back`, { error: "\u0001".repeat(5_000) });
    assert.is((await jobs.get("back"))?.error?.length, 1_024);
    await (await takeFrom(jobs)).fail("x".repeat(5_000));
    await (await takeFrom(jobs)).finish({ result: "r".repeat(50_000) });
    const effect = kv.txn().do({ op: "put", key: "effect", value: "e".repeat(50_000) });
    assert.ok((await (await takeFrom(jobs)).commit(effect)).succeeded);
    assert.ok(await jobs.cancel("cancelled"));
    const states = async () => Promise.all(ids.map(async (id) => (await jobs.get(id))?.state));
    assert.equal(await states(), ["delayed", "failed", "finished", "finished", undefined]);
    assert.is(await jobs.retryFailed(), 1);
    const retried = await takeFrom(jobs);
    assert.is(retried.id, "fails");
    await retried.finish();
    await jobs.limit(null);
    await (await takeFrom(jobs)).finish();
    const held = await takeFrom(jobs);
    assert.is(held.schedule?.name, "tick");
    await until("the next occurrence has passed", settleMs, isOverdue);
    assert.is(await jobs.take(), undefined);
    assert.is((await rejection(jobs.add("new"))).code, "no_space");

    await kv.delete("large");
    await held.finish();
    const occurrence = await until("there is room", settleMs, () => jobs.take());
    assert.is(occurrence.schedule?.name, "tick");
    await occurrence.finish();
  },
);

scenario("a group above the quota is worked off in its order", async (scope) => {
  const nodes = await keyspaceNodes(scope);
  await nodes.create({ name: "full", on: [1], maxBytes });
  const kv = nodes.nodeOf(1).kv.keyspace("full");
  const jobs = queueOf(kv);
  const job = { op: "addJob", queue: jobs.name, value: "", group: "g", groupMax: 1 } as const;
  const add = (id: string) =>
    kv
      .txn()
      .do({ ...job, id })
      .commit();
  for (const id of ["d", "c", "b", "a"]) await add(id);
  await kv.put("large", new Uint8Array(maxBytes));
  assert.is((await rejection(add("new"))).code, "no_space");
  await (await takeFrom(jobs)).fail();
  assert.equal([await jobs.retryFailed(), await jobs.cancel("b")], [1, true]);
  for (const id of ["c", "a", "d"]) {
    const taken = await takeFrom(jobs);
    assert.is(taken.id, id);
    await taken.finish();
  }
});

scenario(
  "a job above the quota stores its steps, sleeps, gets its signal and ends",
  async (scope) => {
    const nodes = await keyspaceNodes(scope);
    await nodes.create({ name: "full", on: [1], maxBytes });
    const kv = nodes.nodeOf(1).kv.keyspace("full");
    const jobs = queueOf(kv);
    const { result } = await jobs.add("", { id: "j", retry: [], keepResult: "1h" });
    await kv.put("large", new Uint8Array(maxBytes));
    assert.is((await rejection(jobs.add("new"))).code, "no_space");
    const stop = new AbortController();
    const working = jobs.work(
      async (job) => {
        await job.step("ask", (txn) => txn.do({ op: "put", key: `${jobs.name}/asked`, value: "" }));
        await job.sleep("rest", "50ms");
        await job.step("tell", () => jobs.signal("j", "go", 7));
        return job.waitFor("go", { timeout: "1h" });
      },
      { signal: stop.signal },
    );
    assert.equal(await result(), { value: 7 });
    stop.abort();
    await working;
  },
);

scenario(
  "records give way at the quota, and a queue with records works off its backlog",
  async (scope) => {
    const nodes = await keyspaceNodes(scope);
    await nodes.create({ name: "full", on: [1], maxBytes });
    const kv = nodes.nodeOf(1).kv.keyspace("full");
    const jobs = queueOf(kv);
    await jobs.records({ all: true });
    const value = new Uint8Array(maxBytes / 25);
    const bytesOfRecords = async () => (await jobs.status()).records?.bytes ?? 0;
    for (let nth = 0; nth < 60; nth++) {
      await jobs.add(value);
      await (await takeFrom(jobs)).finish();
    }
    await until(
      "the oldest records are deleted",
      settleMs,
      async () => (await bytesOfRecords()) < maxBytes,
    );
    assert.ok((await bytesOfRecords()) > 0);

    await jobs.add(value);
    await jobs.add(new Uint8Array(maxBytes));
    assert.is((await rejection(jobs.add("new"))).code, "no_space");
    for (let nth = 0; nth < 2; nth++) await (await takeFrom(jobs)).finish();
    await until("there is room", settleMs, () => jobs.add("new").catch(() => undefined));
  },
);

test.run();
