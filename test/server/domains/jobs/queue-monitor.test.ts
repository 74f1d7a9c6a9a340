/** The numbers of the queues for `/metrics`: they are right, bounded and cheap. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { jobMetrics } from "../../../../node/metrics/job-metrics.ts";
import { metricsText } from "../../../../server/api/metrics/metrics.ts";
import {
  emptyShownMs,
  namedQueuesMax,
  QueueMonitor,
  unscrapedMsMax,
  type MonitoredReplica,
} from "../../../../server/domains/jobs/store/queue-monitor.ts";
import { dueKey, jobToken } from "../../../../server/domains/jobs/state/job-rows.ts";
import { TestTime } from "../../../test-time.ts";
import { JobScene } from "./job-scene.ts";
import { JobEndTally } from "../../../../server/domains/jobs/state/job-ends.ts";

class Monitored extends JobScene {
  readonly time = new TestTime();
  /** It is ahead of `time` while timers fire, so that a survey takes no time. */
  nowMs = 0;
  readonly reads = { list: 0, count: 0, linearizable: 0 };
  /** The time that a count takes. */
  countMs = 0;
  replicas: MonitoredReplica[] = [{ keyspace: "default", store: this.store }];
  readonly monitor = new QueueMonitor({
    clock: {
      monotonicMs: () => this.nowMs,
      after: (ms, run) => this.time.clock().after(this.nowMs + ms - this.time.nowMs, run),
      wallMs: () => this.wallMs,
    },
    replicas: () => this.replicas,
    onBug: (error) => assert.unreachable(String(error)),
  });

  constructor(...given: ConstructorParameters<typeof JobScene>) {
    super(...given);
    const { store, reads } = this;
    const [list, count] = [store.list.bind(store), store.count.bind(store)];
    store.list = (options) => {
      reads.list++;
      if (options.level !== "local") reads.linearizable++;
      return list(options);
    };
    store.count = (options) => {
      reads.count++;
      this.nowMs += this.countMs;
      return count(options);
    };
  }

  async pass(ms: number, stepMs = 1_000): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      this.store.timeMs += stepMs;
      this.nowMs += stepMs;
      this.time.run(this.nowMs - this.time.nowMs);
      await new Promise(setImmediate);
    }
  }

  /** Due, delayed, taken, failed and the age in seconds, by queue. */
  async shown() {
    const { queues } = await this.monitor.scrape();
    return Object.fromEntries(
      queues.map(({ queue, due, delayed, taken, failed, oldestDueMs }) => [
        queue,
        [due, delayed, taken, failed, oldestDueMs / 1_000],
      ]),
    );
  }

  async fail(queue: string): Promise<void> {
    await this.add(queue, "bad", { retry: [] });
    await this.ok("POST", `${queue}/${String((await this.take(queue))?.["token"])}/back`, {});
  }

  /** The reads during `run`. */
  async readsOf(run: () => Promise<unknown>) {
    Object.assign(this.reads, { list: 0, count: 0, linearizable: 0 });
    await run();
    return { ...this.reads };
  }
}

test("the first scrape has all states, and later scrapes follow the jobs and the time", async () => {
  const scene = new Monitored();
  await scene.fail("mail");
  await scene.fail("old");
  await scene.add("mail", "a");
  await scene.take("mail", { ttl: "10s" });
  await scene.add("mail", "b", { priority: 5 });
  await scene.add("mail", "c", { delay: "5s" });
  await scene.ok("PUT", "nightly/schedule?name=n", { every: "1h", value: "" });
  const [old, nightly] = [
    [0, 0, 0, 1, 0],
    [0, 0, 0, 0, 0],
  ];
  assert.equal(await scene.shown(), { mail: [1, 1, 1, 1, 0], old, nightly });
  const { linearizable } = await scene.readsOf(() => scene.pass(12_000));
  assert.is(linearizable, 0);
  assert.equal(await scene.shown(), { mail: [3, 0, 0, 1, 12], old, nightly });
});

test("a later scrape reads nothing, and a backlog without writes is not counted again", async () => {
  const scene = new Monitored();
  await scene.add("mail", "a");
  await scene.shown();
  assert.is((await scene.readsOf(() => scene.pass(3_000))).count, 0);
  assert.is((await scene.readsOf(() => scene.shown())).list, 0);
  assert.equal(await scene.shown(), { mail: [1, 0, 0, 0, 3] });
});

test("slow counts take a fiftieth of the time", async () => {
  const scene = new Monitored();
  await scene.add("mail", "a", { delay: "1h" });
  scene.countMs = 100;
  await scene.shown();
  await scene.pass(20_000);
  const { count } = await scene.readsOf(() => scene.pass(200_000));
  assert.ok(count >= 36 && count <= 44, `${count} counts`);
});

test("the surveys end without queues, without scrapes, and with the node", async () => {
  const scene = new Monitored();
  const isQuiet = async () => (await scene.readsOf(() => scene.pass(5_000))).list === 0;
  assert.equal(await scene.shown(), {});
  assert.ok(await isQuiet());
  await scene.add("mail", "a");
  await scene.shown();
  assert.not(await isQuiet());
  await scene.pass(unscrapedMsMax);
  assert.ok(await isQuiet());
  await scene.shown();
  assert.not(await isQuiet());
  scene.monitor.stop();
  assert.ok(await isQuiet());
  scene.replicas = [];
  assert.equal(await scene.shown(), {});
});

test("an empty queue shows zeros for some time", async () => {
  const scene = new Monitored();
  await scene.add("mail", "a");
  await scene.shown();
  await scene.drain("mail");
  await scene.pass(emptyShownMs - 60_000, 60_000);
  assert.equal(await scene.shown(), { mail: [0, 0, 0, 0, 0] });
  await scene.pass(120_000, 60_000);
  assert.equal(await scene.shown(), {});
});

test("queues above the limit are summed, with their failed jobs and the age of those that are not paused", async () => {
  const scene = new Monitored();
  for (let at = 0; at < namedQueuesMax; at++) await scene.add(`m${at}`, "a");
  await scene.shown();
  await scene.add("a-paused", "a");
  await scene.ok("POST", "a-paused/pause");
  await scene.pass(5_000);
  await scene.fail("z");
  await scene.add("z", "a");
  await scene.pass(2_000);
  const shown = await scene.shown();
  assert.is(Object.keys(shown).length, namedQueuesMax + 1);
  assert.equal(shown[""], [2, 0, 0, 1, 2]);
});

test("a queue without rows in the index is shown after a request has named it", async () => {
  const scene = new Monitored();
  const key = dueKey("old", jobToken(scene.store.timeMs, "a"));
  await scene.store.put(key, new TextEncoder().encode('{"attempt":0}'));
  scene.dropIndex();
  assert.equal(await scene.shown(), {});
  await scene.count("old");
  await scene.count("unused");
  assert.equal(await scene.shown(), { old: [1, 0, 0, 0, 0] });
});

test("on shards, a queue whose shard key ends with `failed` keeps its name", async () => {
  const scene = new Monitored();
  scene.replicas = [{ keyspace: "shop", shardDepth: 2, store: scene.store }];
  await scene.add("payments%2Ffailed", "a");
  await scene.fail("mail%2Feu");
  const expected = { "payments/failed": [1, 0, 0, 0, 0], "mail/eu": [0, 0, 0, 1, 0] };
  assert.equal(await scene.shown(), expected);
});

test("the name of a queue is escaped in its label", async () => {
  const scene = new Monitored();
  const path = encodeURIComponent('a"\\\nb');
  await scene.add(path, "a");
  await scene.ok("POST", `${path}/pause`);
  const text = metricsText(jobMetrics(await scene.monitor.scrape()));
  assert.ok(text.includes(String.raw`kv_jobs_paused{keyspace="default",queue="a\"\\\nb"} 1`), text);
});

test("each job that finishes or fails counts once", async () => {
  const scene = new Monitored();
  const takeOne = async (options = {}) => {
    await scene.add("mail", "a", options);
    return String((await scene.take("mail"))?.["token"]);
  };
  const step = { finish: [await takeOne()], take: 0 };
  for (let survey = 0; survey < 2; survey++)
    await scene.ok("POST", "mail/next", step, { "idempotency-key": "k" });
  await scene.monitor.scrape();
  const finish = { op: "finishJob", queue: "mail", token: await takeOne() };
  const commit = (max: number) =>
    scene.ask("POST", "/v1/txn", { then: [finish, { op: "incr", key: "n", max }] });
  assert.equal([(await commit(0)).status, (await commit(1)).status], [409, 200]);
  await scene.ok("DELETE", `mail/${await scene.add("mail", "cancelled")}`);
  await scene.ok("POST", `mail/${await takeOne()}/back`, { delay: "1h" });
  const intoKey = await takeOne({ id: "a", keysIfFailed: ["mail/lost"] });
  await scene.ok("POST", `mail/${intoKey}/back`, { retry: false });
  await scene.fail("mail");
  await scene.ok("POST", "mail/retry", {});
  const { ended } = await scene.monitor.scrape();
  assert.equal(ended, [{ keyspace: "default", queue: "mail", finished: 2, failed: 2 }]);
});

test("the counters of many queues have a limited number of series", async () => {
  const scene = new Monitored();
  for (const survey of [1, 2]) {
    for (let at = 0; at < 150; at++)
      scene.store.listeners?.of(JobEndTally).hear({ queue: `${survey}-${at}`, end: "finished" });
    const { ended } = await scene.monitor.scrape();
    const total = ended.reduce((sum, { finished }) => sum + finished, 0);
    assert.equal([ended.length, total], [namedQueuesMax + 1, survey * 150]);
  }
  await scene.pass(2 * emptyShownMs, emptyShownMs);
  assert.equal((await scene.monitor.scrape()).ended, []);
});

test.run();
