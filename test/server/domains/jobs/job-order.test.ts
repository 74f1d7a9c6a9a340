/** Priorities, dates, the pause and the rate limit of a queue, over HTTP. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, type JobJson } from "./job-scene.ts";

const valuesOf = (jobs: unknown): unknown[] => (jobs as JobJson[]).map((job) => job["value"]);
const next = async (scene: JobScene, take: number) =>
  valuesOf((await scene.ok("POST", "q/next", { take }))["jobs"]);

/** Starts a waiting take. The function that it returns tells the value of its job so far. */
function waitingTake(scene: JobScene): () => unknown {
  let value: unknown;
  void scene.take("q", { wait: "1m" }).then((job) => (value = job?.["value"]));
  return () => value;
}

for (const batch of [1, 3, 60]) {
  test(`batches of ${batch} take the highest priority first, and then the oldest job`, async () => {
    const scene = new JobScene();
    const priorities = [0, -100, 7, 100, 0, -1, 7, 1, -100];
    for (const [at, priority] of priorities.entries()) {
      await scene.add("q", `${priority}/${at}`, { priority });
      scene.store.timeMs++;
    }
    await scene.add("q", "later", { priority: 50, delay: "1h" });
    await scene.store.put("q/due/_r05 of a program", new Uint8Array());
    const taken: unknown[] = [];
    for (let at = 0; at < priorities.length; at++) taken.push(...(await next(scene, batch)));
    assert.equal(taken, ["100/3", "7/2", "7/6", "1/7", "0/0", "0/4", "-1/5", "-100/1", "-100/8"]);
  });
}

test("a job keeps its priority when it is renewed, given back or lost", async () => {
  const scene = new JobScene();
  for (let at = 0; at < 100; at++) await scene.add("q", "plain");
  await scene.add("q", "urgent", { priority: 1 });
  const { token } = await scene.ok("POST", `q/${String((await scene.take("q"))?.["token"])}/renew`);
  await scene.ok("POST", `q/${String(token)}/back`, { delay: "1s" });
  assert.is((await scene.take("q", { ttl: "1h" }))?.["value"], "plain");
  for (const attempt of [2, 3]) {
    scene.store.timeMs += 30_000;
    const job = await scene.take("q");
    assert.equal([job?.["value"], job?.["attempt"]], ["urgent", attempt]);
  }
});

test("a date passes during an outage, and a delay does not", async () => {
  const scene = new JobScene();
  scene.setWall("2027-01-01T00:00Z");
  await scene.add("q", "date", { at: "2027-01-01T02:00+01:00" });
  await scene.add("q", "delay", { delay: "1h" });
  scene.setWall("2027-01-01T00:59:59.999Z");
  assert.equal(await scene.drain("q"), []);
  scene.setWall("2027-01-01T01:00Z");
  assert.equal(valuesOf(await scene.drain("q")), ["date"]);
});

test("a taker that waits gets a job of any lane when it is due, and writes nothing before", async () => {
  const scene = new JobScene();
  scene.setWall("2027-01-01T00:00Z");
  for (let at = 0; at < 100; at++) await scene.add("q", "plain", { delay: "1h" });
  for (const options of [
    () => ({ at: scene.wallMs + 500 }),
    () => ({ priority: -3, delay: "500ms" }),
  ]) {
    const got = waitingTake(scene);
    await scene.run(100);
    await scene.add("q", "awaited", options());
    const { writes } = scene.store;
    await scene.run(450);
    assert.equal([got(), scene.store.writes], [undefined, writes]);
    await scene.run(100);
    assert.is(got(), "awaited");
  }
});

test("a taker that waits for a date notices that the wall clock was corrected", async () => {
  const scene = new JobScene();
  scene.setWall("2027-01-01T00:00Z");
  await scene.add("q", "date", { at: "2027-01-01T00:30Z" });
  const got = waitingTake(scene);
  await scene.run(100);
  scene.setWall("2027-01-01T00:30Z");
  await scene.run(10_000);
  assert.is(got(), "date");
});

test("a paused queue gives no job, but its jobs can be added and finished", async () => {
  const scene = new JobScene();
  await scene.add("q", "held");
  const held = await scene.take("q");
  await scene.ok("POST", "q/pause");
  const got = waitingTake(scene);
  await scene.add("q", "a");
  const done = await scene.ok("POST", "q/next", { finish: [held?.["token"]], take: 1 });
  assert.equal(done, { finished: [true], jobs: [] });
  const { writes } = scene.store;
  await scene.run(3_000);
  assert.equal([got(), scene.store.writes, await scene.count("q")], [undefined, writes, [1, 0]]);
  await scene.ok("POST", "q/resume");
  await scene.run(0);
  assert.is(got(), "a");
});

test("no window has more takes than the limit, and a busy queue comes close to it", async () => {
  const scene = new JobScene();
  const [max, perMs] = [50, 1_000];
  await scene.ok("PUT", "q/limit", { max, per: `${perMs}ms` });
  const jobs = Array.from({ length: 60 }, () => ({ value: "v" }));
  for (let at = 0; at < 10; at++) await scene.ok("POST", "q/add", { jobs });
  const times: number[] = [];
  for (let step = 0, endMs = scene.store.timeMs + 10 * perMs; scene.store.timeMs < endMs; step++) {
    times.push(...(await next(scene, 1 + (step % 5))).map(() => scene.store.timeMs));
    scene.store.timeMs += 1 + ((step * 7) % 23);
  }
  assert.ok(times.every((ms, at) => at < max || ms - (times[at - max] ?? 0) >= perMs));
  assert.ok(times.length >= 0.95 * 10 * max, String(times.length));
});

test("a taker waits for the rate limit without writing, and goes on when it is removed", async () => {
  const scene = new JobScene();
  await scene.ok("PUT", "q/limit", { max: 1, per: "2s" });
  for (const value of ["a", "b", "c"]) await scene.add("q", value);
  await scene.take("q");
  const second = waitingTake(scene);
  const { writes } = scene.store;
  await scene.run(1_950);
  assert.equal([second(), scene.store.writes], [undefined, writes]);
  await scene.run(50);
  const third = waitingTake(scene);
  await scene.run(100);
  assert.equal([second(), third()], ["b", undefined]);
  await scene.ok("DELETE", "q/limit");
  await scene.run(0);
  assert.is(third(), "c");
});

test.run();
