/** Stories with `lab.skip`. Each runs with and without shards. Without leaps, each would fail after a simulated day. */

import * as assert from "uvu/assert";
import { object } from "../../client/objects/object.ts";
import { jsonOf } from "../../client/requests/reply.ts";
import type { Lab, Story } from "../../lab/simulate.ts";

const [hourMs, dayMs] = [3_600_000, 86_400_000];

/** Notes the times at which its alarms and messages run. */
export const diary = object(
  "diary",
  { times: [] as number[] },
  {
    once: ({ alarms }, delay: number) => alarms.set("once", { delay }, "note"),
    at: ({ alarms }, at: number) => alarms.set("at", { at }, "note"),
    begin: ({ alarms }) => alarms.set("daily", { delay: dayMs }, "daily"),
    daily({ alarms, now, send, state }): void {
      state.times.push(now);
      send(diary, "reader").note();
      alarms.set("daily", { delay: dayMs }, "daily");
    },
    note: ({ now, state }) => void state.times.push(now),
    endAfter(self, delay: number) {
      self.state.times.push(self.now);
      self.expire(delay);
    },
    times: ({ state }) => state.times,
  },
);

/** Asserts that each time is its number of days after `startMs`, and at most `lateMs` later. */
function assertDays(times: readonly number[], startMs: number, days: number[], lateMs = 1_000) {
  assert.equal(
    times.map((ms) => Math.floor((ms - startMs) / dayMs)),
    days,
  );
  for (const ms of times) assert.ok((ms - startMs) % dayMs <= lateMs, `${(ms - startMs) % dayMs}`);
}

const upTo = (last: number): number[] => Array.from({ length: last }, (_, at) => at + 1);
const timesOf = (lab: Lab, id: string) => lab.kv.object(diary, id).times();
const leaderOf = (lab: Lab, id: string) =>
  lab.shards.length === 0 ? lab.leader : lab.shardOf(`diary/${id}`).leader;

export const dailyAlarm: Story = async (lab) => {
  const startMs = Date.now();
  const leaders = () => [lab.leader, ...lab.shards.map(({ leader }) => leader)].map(({ id }) => id);
  const before = leaders();
  await lab.get(diary, "writer").begin();
  await lab.skip(30 * dayMs + hourMs);
  assertDays(await timesOf(lab, "writer"), startMs, upTo(30));
  assertDays(await timesOf(lab, "reader"), startMs, upTo(30));
  assert.equal(leaders(), before);
};

export const skipStories: Readonly<Record<string, Story>> = {
  "a daily alarm runs 30 times, and each of its messages arrives on its day": dailyAlarm,

  async "all clocks and timers of the story move by the skipped time"(lab) {
    const [startMs, monotonicMs, fired] = [Date.now(), performance.now(), [] as number[]];
    const note = (): void => void fired.push(Date.now());
    const interval = setInterval(note, 3 * dayMs);
    setTimeout(note, dayMs);
    void lab.sleep("2d").then(note);
    void lab.skip("4d").then(note);
    await lab.skip("7d");
    clearInterval(interval);
    assertDays([...fired, Date.now()], startMs, [1, 2, 3, 4, 6, 7], 1);
    assert.is(Math.round(lab.now), 7 * dayMs);
    assert.is(Math.round(performance.now() - monotonicMs), 7 * dayMs);
  },

  async "keys, leases and objects expire in order, and none expires early"(lab) {
    const startMs = Date.now();
    await lab.kv.put("k/late", "", { ttl: "9d" });
    await lab.kv.put("k/early", "", { ttl: "1d" });
    await lab.get(diary, "short").endAfter(3 * dayMs);
    const granted = await lab.kv.request({
      method: "POST",
      path: lab.shards.length === 0 ? "/v1/leases" : "/v1/leases?key=k/leased",
      headers: { "Content-Type": "application/json" },
      body: '{"ttl":"2d"}',
    });
    const { id } = jsonOf(granted) as { readonly id: number };
    await lab.kv.put("k/leased", "", { lease: id });
    const ended = new Map<string, number>();
    void (async () => {
      for await (const { key } of lab.kv.watch({ prefix: "k/" })) ended.set(key, Date.now());
    })();
    await lab.skip(3 * dayMs - 1_000);
    assert.is((await timesOf(lab, "short")).length, 1);
    await lab.skip("5d");
    assert.equal(await timesOf(lab, "short"), []);
    assert.equal([...ended.keys()], ["k/early", "k/leased"]);
    assertDays([...ended.values()], startMs, [1, 2]);
    assert.ok(await lab.kv.get("k/late"));
  },

  async "a worker gets jobs, their retries and the jobs that they add in time"(lab) {
    const [startMs, jobs, stop] = [Date.now(), lab.kv.jobs("{mail}"), new AbortController()];
    const [names, times] = [[] as string[], [] as number[]];
    // After an election, a follower knows the time of the log exactly only from the next write.
    await lab.kv.put("{mail}/first write", "");
    await jobs.add("second", { delay: "2d", retry: ["3d"] });
    await jobs.add("first", { delay: "1d" });
    await lab.kv.jobs("{unread}").add("no worker takes it", { delay: "1h" });
    const working = jobs.work(
      async (job) => {
        names.push(job.text());
        times.push(Date.now());
        if (job.text() === "first") await jobs.add("added", { delay: "2d" });
        if (job.text() === "second" && job.attempt === 1) throw new Error("not yet");
      },
      { signal: stop.signal, onError: () => {} },
    );
    await lab.skip("30d");
    stop.abort();
    await working;
    assert.equal(names, ["first", "second", "added", "second"]);
    assertDays(times, startMs, [1, 2, 3, 5]);
  },

  async "a worker gets dates, occurrences and jobs behind a rate limit in time"(lab) {
    const [startMs, jobs, stop] = [Date.now(), lab.kv.jobs("{mail}"), new AbortController()];
    const [limited, times] = [lab.kv.jobs("{limited}"), new Map<string, number[]>()];
    await lab.kv.put("{limited}/first write", "");
    await jobs.add("dated", { at: startMs + 2 * dayMs, priority: 3 });
    await jobs.schedule("often", { every: "10d" }, "often");
    await lab.kv.jobs("{unread}").schedule("no worker", { every: "1s" }, "");
    await limited.limit({ max: 1, per: "3d" });
    for (let count = 0; count < 3; count++) await limited.add("limited");
    const note = (name: string) => void times.set(name, [...(times.get(name) ?? []), Date.now()]);
    const working = [jobs, limited].map((each) =>
      each.work((job) => note(job.text()), { signal: stop.signal }),
    );
    await lab.skip("30d");
    stop.abort();
    await Promise.all(working);
    assertDays(times.get("dated") ?? [], startMs, [2]);
    assertDays(times.get("limited") ?? [], startMs, [0, 3, 6]);
    const firstMs = Math.ceil(startMs / (10 * dayMs)) * 10 * dayMs;
    assertDays(times.get("often") ?? [], firstMs, [0, 10, 20]);
  },

  async "a lock that a client renews stays held, and the next client gets it in time"(lab) {
    const startMs = Date.now();
    const lock = await lab.kv.lock("deploy", { ttl: "1d" });
    const next = lab.kv.lock("deploy", { ttl: "1d", wait: "9d" }).then(() => Date.now());
    await lab.skip("3d");
    assert.not(lock.signal.aborted);
    await lock.release();
    assertDays([await next], startMs, [3]);
  },

  async "an alarm runs on its day after its leader has failed or was cut off"(lab) {
    const startMs = Date.now();
    await lab.get(diary, "a").once(dayMs);
    await lab.get(diary, "a").at(startMs + 3 * dayMs);
    const first = leaderOf(lab, "a");
    setTimeout(() => first.kill(), dayMs - 100);
    await lab.skip("2d");
    first.start();
    await lab.skip("1h");
    const second = leaderOf(lab, "a");
    lab.partition(lab.nodes.filter((node) => node !== second).map(({ id }) => id));
    await lab.skip("2d");
    lab.heal();
    assertDays(await timesOf(lab, "a"), startMs, [1, 3], 15_000);
  },

  async "an alarm that is due while all nodes are paused runs when the pause ends"(lab) {
    const startMs = Date.now();
    await lab.get(diary, "a").once(dayMs);
    for (const node of lab.nodes) node.pause("2d");
    await lab.skip("3d");
    assertDays(await timesOf(lab, "a"), startMs, [2], 15_000);
  },

  async "a skip ends while all nodes are down"(lab) {
    await lab.kv.put("a", "1");
    for (const node of lab.nodes) node.kill();
    await lab.skip("30d");
    for (const node of lab.nodes) node.start();
    assert.is((await lab.kv.get("a"))?.text(), "1");
  },
};
