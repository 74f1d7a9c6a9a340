/** Time on a single node: `skipTime`, and fake timers. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { object, serve } from "../../../node/service/service.ts";
import { skipTime } from "../../../node/start-node.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { stopTime, suspendMachine } from "../../fake-time.ts";
import { limitMs, rejectsWith, startSingle } from "./single-nodes.ts";

const hourMs = 3_600_000;

// This test comes first, because the process has no thread for syncs yet.
scenario("the first syncs of a process need no global `setImmediate`", async (scope) => {
  const node = await startSingle(scope);
  const real = setImmediate;
  let calls = 0;
  const counted = (...given: Parameters<typeof real>) => {
    calls++;
    return real(...given);
  };
  Object.assign(globalThis, { setImmediate: counted });
  scope.onEnd(() => void (globalThis.setImmediate = real));
  for (let done = 0; done < 30; done++) await node.kv.put("a", "x");
  assert.is(calls, 0);
});

scenario("keys expire by their ttl and by their date, and not before", async (scope) => {
  const node = await startSingle(scope);
  const nowMs = await skipTime(node, "30d");
  await node.kv.put("ttl", "x", { ttl: "2h" });
  await node.kv.put("date", "x", { expiresAt: nowMs + 2 * hourMs });
  await skipTime(node, "1h");
  assert.is(await node.kv.count({ prefix: "" }), 2);
  await skipTime(node, "1h");
  assert.equal([await node.kv.get("ttl"), await node.kv.get("date")], [undefined, undefined]);
});

scenario("the first write after a skip needs no retry", async (scope) => {
  const node = await startSingle(scope);
  await skipTime(node, "1h");
  const init = { method: "PUT", body: "x", headers: { "idempotency-key": "kv-10m-a" } };
  const response = await node.fetch(new Request("http://localhost/v1/kv/a", init));
  assert.ok(response.ok, await response.text());
});

scenario("writes in flight during a skip are executed once", async (scope) => {
  const node = await startSingle(scope);
  const write = async (): Promise<void> => {
    for (let done = 0; done < 10; done++) await node.kv.incr("n");
  };
  await Promise.all([write(), skipTime(node, "2d"), write()]);
  assert.is((await node.kv.get("n"))?.text(), "20");
});

scenario("jobs with a delay, a date or a schedule become due", async (scope) => {
  const node = await startSingle(scope);
  const dayMs = 24 * hourMs;
  const midnightMs = await skipTime(node, dayMs - (Date.now() % dayMs) + 60_000);
  await node.kv.jobs("delay").add("x", { delay: "2h" });
  await node.kv.jobs("date").add("x", { at: new Date(midnightMs + 2 * hourMs) });
  await node.kv.jobs("cron").schedule("nightly", { cron: "0 2 * * *" }, "x");
  for (const expected of [undefined, "x"]) {
    await skipTime(node, "1h");
    for (const queue of ["delay", "date", "cron"])
      assert.is((await node.kv.jobs(queue).take({ wait: 0 }))?.text(), expected, queue);
  }
});

scenario("a worker gets the retry of a job that has failed just before the skip", async (scope) => {
  const node = await startSingle(scope);
  const jobs = node.kv.jobs("mail");
  await jobs.add("x", { retry: ["1h", "1d"] });
  let tried = Promise.withResolvers<number>();
  void jobs.work(({ attempt }) => {
    tried.resolve(attempt);
    if (attempt < 3) throw new Error("not yet");
  });
  await tried.promise;
  for (const [pause, attempt] of [
    ["1h", 2],
    ["1d", 3],
  ] as const) {
    tried = Promise.withResolvers<number>();
    await skipTime(node, pause);
    assert.is(await tried.promise, attempt);
  }
});

/** Work outside kv, such as a request. */
const workOutside = () => new Promise((resolve) => void setTimeout(resolve, 30));

scenario("a skip lets a job begin its sleeps, and ends after the job", async (scope) => {
  const node = await startSingle(scope);
  const jobs = node.kv.jobs("trials");
  const done: string[] = [];
  void jobs.work(async (job) => {
    for (const name of ["remind", "bill", "close"]) {
      await job.step(`prepare ${name}`, workOutside);
      await job.sleep(`before ${name}`, "7d");
      await job.step(name, () => workOutside().then(() => void done.push(name)));
    }
  });
  await jobs.add("ada", { id: "ada" });
  await skipTime(node, "15d");
  assert.equal(done, ["remind", "bill"]);
  await skipTime(node, "5d");
  assert.equal((await jobs.get("ada"))?.waitsFor, ["before close"]);
  await skipTime(node, "2d");
  assert.equal(done, ["remind", "bill", "close"]);
});

scenario("a skip stops for delays, retries and rate limits, but not for pauses", async (scope) => {
  const node = await startSingle(scope);
  const runs: string[] = [];
  const queue = (name: string) => {
    const jobs = node.kv.jobs(name);
    void jobs.work((job) => {
      runs.push(job.text());
      if (job.attemptsLeft === 2 || job.attemptsLeft === 1) void job.giveBack();
    });
    return jobs;
  };
  const [mail, limited, paused] = [queue("mail"), queue("limited"), queue("paused")];
  await Promise.all([limited.limit({ max: 1, per: "10h" }), paused.pause()]);
  await mail.add("retried", { delay: "1h", retry: ["1h", "2h"] });
  await mail.add("delayed", { delay: "3h" });
  await paused.add("paused");
  for (let count = 0; count < 4; count++) await limited.add("limited");
  await skipTime(node, "25h");
  assert.is(runs.join(" "), "limited retried retried delayed retried limited limited");
});

scenario("a skip waits once for a handler that hangs, and warns", async (scope) => {
  const lines: string[] = [];
  const node = await startSingle(scope, { log: (line) => void lines.push(line) });
  const jobs = node.kv.jobs("mail");
  const hanging = Promise.withResolvers<void>();
  void jobs.work(() => hanging.promise, { onLost: () => {} });
  await jobs.add("x", { id: "a" });
  await until("the take", limitMs, async () => (await jobs.get("a"))?.state === "taken");
  await skipTime(node, "1s");
  await skipTime(node, "1s");
  hanging.resolve();
  assert.is(lines.filter((line) => line.includes("skipTime")).length, 1);
});

scenario("the alarm of a service runs, also in a keyspace with shards", async (scope) => {
  const bell = object(
    "bell",
    { rings: 0 },
    {
      set: ({ alarms }) => alarms.set("ring", { delay: "1d" }, "ring"),
      ring: ({ state }) => void state.rings++,
      rings: ({ state }) => state.rings,
    },
  );
  for (const keyspace of ["default", "shop"]) {
    const service = await serve([bell], { single: true, keyspace, logLevel: "error" });
    scope.onEnd(() => service.stop());
    if (keyspace !== "default") {
      const body = JSON.stringify({ name: keyspace, shards: 2, replicas: 1 });
      const headers = { "content-type": "application/json" };
      const init = { method: "POST", headers, body };
      assert.ok((await service.fetch(new Request("http://localhost/v1/keyspaces", init))).ok);
    }
    const door = service.get(bell, "door");
    await door.set();
    await skipTime(service, "23h");
    assert.is(await door.rings(), 0);
    await skipTime(service, "1h");
    await until("the alarm", limitMs, async () => (await door.rings()) === 1);
  }
});

scenario("fake timers neither stop nor move the node", async (scope) => {
  const node = await startSingle(scope);
  using time = stopTime();
  await node.ready();
  await node.kv.put("a", "x", { ttl: "10m" });
  await time.pass(hourMs);
  assert.is((await node.kv.get("a"))?.text(), "x");
  await skipTime(node, "10m");
  assert.is(await node.kv.get("a"), undefined);
  await node.stop();
});

scenario("a node serves without waiting for a timer", async (scope) => {
  const never = () => ({ cancel: () => {} });
  const { kv } = await startSingle(scope, {
    clock: (own) => ({ ...own, after: never, every: never }),
  });
  await kv.put("a", "x");
  assert.is((await kv.get("a"))?.text(), "x");
});

scenario("the option `clock` builds on the clock that skips", async (scope) => {
  const node = await startSingle(scope, {
    clock: (own) => ({ ...own, wallMs: () => own.wallMs() + hourMs }),
  });
  assert.is(Math.round(((await skipTime(node, "1h")) - Date.now()) / hourMs), 2);
});

scenario("wrong durations, lasting data and stopped nodes are rejected", async (scope) => {
  const node = await startSingle(scope);
  for (const duration of [-1, NaN, "10", "3651d"])
    await rejectsWith(skipTime(node, duration), "`duration`");
  await node.stop();
  await rejectsWith(skipTime(node, "1s"), "has stopped");
  const lasting = await startSingle(scope, { dataDir: scope.temporaryDirectory() });
  await rejectsWith(skipTime(lasting, "1s"), "without `dataDir`");
});

const hourly = object(
  "hourly",
  { runs: 0 },
  {
    tick({ alarms, state }) {
      state.runs++;
      alarms.set("tick", { at: Date.now() + hourMs }, "tick");
    },
    runs: ({ state }) => state.runs,
  },
);

scenario("skips end beside an alarm that is always due, which then continues", async (scope) => {
  const service = await serve([hourly], { single: true });
  scope.onEnd(() => service.stop());
  const one = service.get(hourly, "one");
  await one.tick();
  await skipTime(service, "2h");
  await skipTime(service, "2h");
  const runs = await one.runs();
  assert.ok(runs < 500, `${runs} runs`);
  await until("further runs", limitMs, async () => (await one.runs()) > runs);
});

scenario("dates of the program are right if `Date` moves before each skip", async (scope) => {
  const service = await serve([hourly], { single: true });
  scope.onEnd(() => service.stop());
  const one = service.get(hourly, "one");
  await one.tick();
  using _date = suspendMachine(2 * hourMs);
  await skipTime(service, "2h");
  await until("the alarm", limitMs, async () => (await one.runs()) > 1);
  await service.kv.put("login", "ada", { expiresAt: Date.now() + hourMs });
  assert.is((await service.kv.get("login"))?.text(), "ada");
  assert.is(await one.runs(), 2);
});

test.run();
