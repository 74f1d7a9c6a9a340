/** Ids, priorities and times of jobs, and the calls about a whole queue. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Jobs } from "../../../../../client/client.ts";
import { startWorker, story, taken, until } from "./job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../lab/relayed-client.ts";
import { leftOfQueue } from "./left-of-queue.ts";

const idsIn = async (listing: ReturnType<Jobs["list"]>): Promise<string[]> =>
  (await Array.fromAsync(listing)).map(({ id }) => id);

const ways = {
  "requests of their own": {},
  "shared requests": { sharesRequests: true },
};

for (const [way, options] of Object.entries(ways)) {
  story(
    `of 50 racing adds with one id, one adds the job: ${way}`,
    async (lab) => {
      let requests = 0;
      const clients = lab.nodes.map((node) =>
        relayedClient(node, (_, send) => (requests++, send()), options),
      );
      const add = (at: number) =>
        (clients[at % 3] ?? lab).kv.jobs("mail").add(`${at}`, { id: "Ada & Bob" });
      const all = await Promise.all(Array.from({ length: 50 }, (_, at) => add(at)));
      assert.is(requests < 50, "sharesRequests" in options);
      assert.equal([...new Set(all.map(({ id }) => id))], ["Ada & Bob"]);
      const winners = all.flatMap(({ added }, at) => (added ? [`${at}`] : []));
      const jobs = lab.kv.jobs("mail");
      const job = await taken(jobs);
      assert.equal([[job.text()], job.id, await jobs.take()], [winners, "Ada & Bob", undefined]);
    },
    3,
  );
}

story("a job that was taken has the id that `add` has told", async ({ kv }) => {
  const jobs = kv.jobs("mail");
  const added = await jobs.add("a");
  assert.is(added.added, true);
  const job = await taken(jobs);
  assert.equal(Object.keys(job), ["value", "contentType", "attempt"]);
  assert.equal([job.id, job.attemptsLeft, job.schedule], [added.id, 5, undefined]);
  assert.is((await jobs.get(added.id))?.state, "taken");
});

story("a job with a priority or a time has the id that `add` has told", async ({ kv }) => {
  const jobs = kv.jobs("mail");
  for (const options of [{ priority: -7 }, { priority: 7 }, { at: Date.now() - 1_000 }]) {
    const { id } = await jobs.add("a", options);
    assert.is((await taken(jobs)).id, id);
  }
});

story("`cancel` of an add that has added nothing leaves the other job alone", async ({ kv }) => {
  const jobs = kv.jobs("mail");
  const [first, second] = [await jobs.add("a", { id: 7 }), await jobs.add("b", { id: "7" })];
  assert.equal([first.id, first.added, second.id, second.added], ["7", true, "7", false]);
  const { code, outcome } = await rejection(second.cancel());
  assert.equal([code, outcome, (await jobs.get(7))?.state], ["conflict", "not_applied", "due"]);
  await first.cancel();
  assert.is((await jobs.add("c", { id: 7 })).added, true);
});

story("an id stays taken for `keepId` after its job has finished", async (lab) => {
  const jobs = lab.kv.jobs("mail");
  await jobs.add("a", { id: "kept", keepId: "5s" });
  await jobs.add("b", { id: "free", keepId: 0 });
  for (const _ of "ab") await (await taken(jobs)).finish();
  const isAdded = async (id: string) => (await jobs.add("c", { id })).added;
  assert.equal(await jobs.get("kept"), { id: "kept", state: "finished", attempts: 1, priority: 0 });
  assert.equal([await isAdded("kept"), await isAdded("free")], [false, true]);
  await lab.sleep("6s");
  assert.is(await isAdded("kept"), true);
});

story("jobs are taken by their priority, and not before their time", async ({ kv }) => {
  const jobs = kv.jobs("mail");
  const at = new Date(Date.now() + 5_000);
  await jobs.add("later", { at, priority: 100 });
  await jobs.add("low", { priority: -1 });
  await jobs.add("plain");
  await jobs.add("high", { priority: 3 });
  const order: string[] = [];
  while (order.length < 4) order.push((await taken(jobs)).text());
  assert.equal(order, ["high", "plain", "low", "later"]);
  assert.ok(Date.now() >= at.getTime());
});

story("`addJob` takes the options as they are at `do`, and skips a taken id", async ({ kv }) => {
  const at = new Date(Date.now() + 60_000);
  const job = { op: "addJob", queue: "mail", value: "a", id: 41, at, priority: 2 } as const;
  const transaction = kv.txn().do(job, job, { op: "incr", key: "n" });
  at.setTime(Date.now());
  const { results, revision } = await transaction.commit();
  const result = { op: "addJob", revision, id: "41" };
  assert.equal(results, [
    { ...result, added: true },
    { ...result, added: false },
    { op: "incr", value: 1 },
  ]);
  const info = await kv.jobs("mail").get(41);
  assert.equal([info?.state, info?.priority], ["delayed", 2]);
});

story("wrong arguments are rejected by name, and change nothing", async ({ kv }) => {
  const jobs = kv.jobs("mail");
  const add = (options: object) => () => jobs.add("a", options);
  const schedule = (times: unknown, options?: object) => () =>
    jobs.schedule("s", times as never, "a", options);
  const calls: [string, () => Promise<unknown>][] = [
    ...["", "a\n", NaN, {}, "x".repeat(257)].map((id) => ["id", add({ id })] as never),
    ...[101, 0.5, NaN, "1"].map((priority) => ["priority", add({ priority })] as never),
    ...[new Date(NaN), "noon", 1_700_000_000].map((at) => ["at", add({ at })] as never),
    ["at", add({ at: Date.now(), delay: "1s" })],
    ["keepId", add({ keepId: "long" })],
    ["keepResult", add({ keepResult: true })],
    ["id", () => jobs.get(undefined as never)],
    ["id", () => jobs.cancel("")],
    ["id", () => jobs.retryFailed({ id: null as never })],
    ["options", () => jobs.retryFailed("a" as never)],
    ["jobId", () => jobs.retryFailed({ jobId: "a", signal: undefined } as never)],
    ["state", () => jobs.list("done" as never).next()],
    ["limit", () => jobs.list("due", { limit: -1 }).next()],
    ["options", () => jobs.limit(undefined as never)],
    ["max", () => jobs.limit({ max: 0, per: "1s" })],
    ["duration", () => jobs.limit({ max: 1, duration: 1_000 } as never)],
    ["cron", schedule({ cron: "daily" })],
    ["timeZone", schedule({ cron: "0 9 * * *", timeZone: "Mars/Base" })],
    ["tz", schedule({ cron: "0 9 * * *", tz: "Europe/Berlin" })],
    ["every", schedule({ every: "10ms" })],
    ["options", schedule("0 9 * * *")],
    ["delay", schedule({ every: "1s" }, { delay: "1s", priority: 1 })],
    ["name", () => jobs.unschedule(undefined as never)],
  ];
  for (const [name, call] of calls) {
    const { code, field, message } = await rejection(call());
    assert.equal([code, field], ["bad_request", name], message);
  }
  assert.is(await leftOfQueue(kv, "mail"), 0);
});

story("the errors for options of BullMQ name the right ones", async ({ kv }) => {
  const messageOf = async (options: object) =>
    (await rejection(kv.jobs("mail").add("a", options))).message;
  assert.match(await messageOf({ jobId: "a" }), "use `id`");
  assert.match(await messageOf({ attempts: 3 }), "use `retry`");
});

story("`get`, `list`, `status` and `cancel` know each state", async ({ kv }) => {
  const jobs = kv.jobs("mail");
  await jobs.add("a", { id: "failed" });
  await (await taken(jobs)).fail("no such address");
  await jobs.add("b", { id: "taken" });
  await taken(jobs);
  await jobs.add("c", { id: "delayed", delay: "1h" });
  await jobs.add("d", { id: "due" });
  const states = ["due", "delayed", "taken", "failed"] as const;
  for (const state of states) {
    assert.equal([(await jobs.get(state))?.state, await idsIn(jobs.list(state))], [state, [state]]);
  }
  const failed = await jobs.get("failed");
  assert.equal(
    [failed?.error, failed?.attempts, failed?.value],
    ["no such address", 1, Uint8Array.of(97)],
  );
  assert.instance(failed?.endedAt, Date);
  const { oldestDueMs, ...status } = await jobs.status();
  assert.equal(status, { due: 1, delayed: 1, taken: 1, failed: 1, paused: false, limit: null });
  assert.type(oldestDueMs, "number");
  const cancelled = await Promise.all([...states, "unknown"].map((id) => jobs.cancel(id)));
  assert.equal(cancelled, [true, true, false, true, false]);
  assert.is(await jobs.get("due"), undefined);
});

story("`list` and `retryFailed` go through all pages", async (lab) => {
  let [retries, failsAt] = [0, 2];
  const { kv } = relayedClient(lab, ({ path }, send) =>
    path.endsWith("/retry") && ++retries === failsAt ? refusal(403, "forbidden") : send(),
  );
  const jobs = kv.jobs("mail");
  const ids = Array.from({ length: 250 }, (_, at) => `j${at}`);
  await Promise.all(ids.map((id) => jobs.add("", { id })));
  assert.equal((await idsIn(jobs.list("due"))).sort(), ids.toSorted());
  for (const limit of [0, 3, 120])
    assert.is((await idsIn(jobs.list("due", { limit }))).length, limit);
  const worker = startWorker(lab.kv.jobs("mail"), (job) => job.fail("no"), { concurrency: 25 });
  await until(lab, async () => (await jobs.status()).failed === 250);
  await worker.stop();
  assert.equal([await jobs.retryFailed({ id: "j7" }), await idsIn(jobs.list("due"))], [1, ["j7"]]);
  failsAt = 3;
  assert.is((await rejection(jobs.retryFailed())).outcome, "unknown");
  const { failed } = await jobs.status();
  assert.equal([await jobs.retryFailed(), (await jobs.status()).due], [failed, 250]);
});

story("a write whose response is lost resolves as if it had arrived", async (lab) => {
  let writes = 0;
  const { kv } = relayedClient(lab, async ({ method }, send) => {
    const response = await send();
    if (method !== "GET" && ++writes % 2 === 1) throw new TypeError("connection lost");
    return response;
  });
  const jobs = kv.jobs("mail");
  const { added } = await jobs.add("a", { id: "a" });
  const job = await taken(lab.kv.jobs("mail"));
  await job.fail("no");
  await jobs.schedule("s", { every: "1d" }, "a");
  const results = [
    added,
    await jobs.retryFailed(),
    await jobs.cancel("a"),
    await jobs.unschedule("s"),
  ];
  assert.equal([results, writes], [[true, 1, true, true], 10]);
});

story("a paused queue gives no job until it is resumed", async ({ kv }) => {
  const jobs = kv.jobs("mail");
  await jobs.pause();
  await jobs.add("a");
  assert.equal([await jobs.take({ wait: "2s" }), (await jobs.status()).paused], [undefined, true]);
  await jobs.resume();
  assert.is((await taken(jobs)).text(), "a");
});

story("a rate limit holds for two workers together, until it is removed", async (lab) => {
  const jobs = lab.kv.jobs("mail");
  await jobs.limit({ max: 3, per: "10s" });
  assert.equal((await jobs.status()).limit, { max: 3, perMs: 10_000 });
  await lab.times(10, () => jobs.add("a"));
  let count = 0;
  const workers = [1, 4].map((concurrency) => startWorker(jobs, () => count++, { concurrency }));
  await lab.sleep("15s");
  assert.is(count, 6);
  await jobs.limit(null);
  await lab.sleep("2s");
  assert.is(count, 10);
  await Promise.all(workers.map(({ stop }) => stop()));
});

story("a schedule that is declared twice adds each occurrence once", async (lab) => {
  const jobs = lab.kv.jobs("mail", json<{ to: string }>());
  const declare = () => jobs.schedule("tick", { every: "10s" }, { to: "Ada" }, { priority: 2 });
  const [{ nextAt }] = await Promise.all([declare(), declare()]);
  assert.equal(await Array.fromAsync(jobs.schedules()), [
    {
      ...{ name: "tick", everyMs: 10_000, catchUp: false, nextAt, priority: 2 },
      ...{ value: { to: "Ada" }, contentType: "application/json" },
    },
  ]);
  const seen: unknown[] = [];
  const worker = startWorker(jobs, (job) => seen.push([job.schedule, job.value.to]));
  await until(lab, () => seen.length === 2);
  assert.equal([await jobs.unschedule("tick"), await jobs.unschedule("tick")], [true, false]);
  await lab.sleep("30s");
  await worker.stop();
  const times = [nextAt, new Date(nextAt.getTime() + 10_000)];
  assert.equal(
    seen,
    times.map((at) => [{ name: "tick", at }, "Ada"]),
  );
});

story("a schedule has its time zone and `catchUp`", async ({ kv }) => {
  const jobs = kv.jobs("mail");
  const times = { cron: "0 9 * * *", timeZone: "Asia/Tokyo" };
  const { nextAt } = await jobs.schedule("a/b?", times, "a", { catchUp: true });
  const [{ name, cron, timeZone, catchUp } = {}] = await Array.fromAsync(jobs.schedules());
  assert.equal({ name, cron, timeZone, catchUp }, { name: "a/b?", ...times, catchUp: true });
  assert.is(nextAt.getUTCHours(), 0);
});

story("`cancel` says so if the id has more jobs than one call covers", async ({ kv }) => {
  for (const [finished, covered] of [
    [false, 64],
    [true, 62],
  ] as const) {
    const jobs = kv.jobs(`q${covered}`);
    for (const count of [covered, covered + 1]) {
      for (let added = 0; added < count; added++) {
        await jobs.add("", { id: "a", idUntil: "ended", keepResult: "1h" });
        const job = await taken(jobs);
        await (finished ? job.finish({ result: 1 }) : job.fail());
      }
      await jobs.retryFailed();
      if (count > covered)
        assert.match(
          (await rejection(jobs.cancel("a", { finished }))).message,
          "cancel the id again",
        );
      assert.equal([await jobs.cancel("a", { finished }), await jobs.get("a")], [true, undefined]);
    }
  }
});

test.run();
