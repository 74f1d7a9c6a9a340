/** The limit on the taken jobs of a queue, over HTTP. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, type JobJson } from "./job-scene.ts";

async function sceneWith(max: number | null, scene = new JobScene()): Promise<JobScene> {
  for (let at = 0; at < 6; at++) await scene.add("q", `${at}`, { priority: at % 2 });
  if (max !== null) await scene.ok("PUT", "q/concurrency", { max });
  return scene;
}

/** The tokens of the jobs that one step takes. */
async function next(scene: JobScene, body: object = {}): Promise<string[]> {
  const { jobs } = await scene.ok("POST", "q/next", { take: 9, ...body });
  return (jobs as JobJson[]).map((job) => String(job["token"]));
}

test("a step takes only as many jobs as there are places, with those that it frees", async () => {
  const scene = await sceneWith(2);
  const [first, ...others] = await next(scene);
  assert.equal([others.length, await next(scene), await scene.take("q")], [1, [], null]);
  assert.is((await next(scene, { finish: [first] })).length, 1);
  assert.is((await scene.ok("GET", "q/status"))["concurrency"], 2);
});

test("jobs that were taken before the limit was set count", async () => {
  const scene = await sceneWith(null);
  const tokens = await next(scene, { take: 4 });
  await scene.ok("PUT", "q/concurrency", { max: 3 });
  assert.equal(await next(scene, { finish: tokens.slice(0, 1) }), []);
  assert.is((await next(scene, { finish: tokens.slice(1, 2) })).length, 1);
});

const releases: Record<string, (scene: JobScene, token: string) => Promise<unknown>> = {
  "a finish": (scene, token) => scene.ok("DELETE", `q/${token}`),
  "a give-back": (scene, token) => scene.ok("POST", `q/${token}/back`, { delay: "1h" }),
  "the give-back of a suspect": (scene, token) =>
    scene.ok("POST", `q/${token}/back`, { delay: "1h", tried: false, suspect: true }),
  "a failure": (scene, token) => scene.ok("POST", `q/${token}/back`, { retry: false }),
  "a cancel": (scene, token) => scene.ok("DELETE", `q/job?id=${token.split("-")[1]}&running=true`),
  "a deleted row": (scene, token) =>
    scene.ok("POST", "/v1/txn", { then: [{ op: "delete", key: `q/due/${token}` }] }),
  "the end of the lease": (scene) => scene.run(2_000),
  "a higher limit": (scene) => scene.ok("PUT", "q/concurrency", { max: 2 }),
  "the removal of the limit": (scene) => scene.ok("DELETE", "q/concurrency"),
};

for (const [name, release] of Object.entries(releases)) {
  test(`a taker waits without a read or a write, and ${name} wakes it`, async () => {
    const scene = await sceneWith(1);
    const [token = ""] = await next(scene, { ttl: "5s" });
    const { writes } = scene.store;
    const got: unknown[] = [];
    const waiting = scene.take("q", { wait: "1m" }).then((job) => got.push(job));
    await scene.run(100);
    scene.limitReads(0);
    await scene.run(2_900);
    assert.equal([got, scene.store.writes], [[], writes]);
    scene.limitReads(100);
    await release(scene, token);
    await scene.run(100);
    assert.ok(got[0]);
    await waiting;
  });
}

test("an ended lease can be renewed until another job gets its place", async () => {
  const scene = await sceneWith(2);
  const [first] = await next(scene, { take: 1, ttl: "1s" });
  scene.store.timeMs += 2_000;
  await next(scene, { take: 1 });
  const { token } = await scene.ok("POST", `q/${first}/renew`, { ttl: "1s" });
  assert.equal(await next(scene), []);
  scene.store.timeMs += 2_000;
  assert.is((await next(scene)).length, 1);
  assert.is((await scene.ask("POST", `q/${String(token)}/renew`, { ttl: "1s" })).status, 409);
  assert.equal(await scene.count("q"), [4, 2]);
});

test("a job that ends while the queue has no limit holds no place afterwards", async () => {
  const scene = await sceneWith(1);
  const finish = await next(scene);
  await scene.ok("DELETE", "q/concurrency");
  await next(scene, { finish, take: 0 });
  await scene.ok("PUT", "q/concurrency", { max: 1 });
  assert.is((await scene.drain("q")).length, 5);
  assert.equal([...scene.store.rows.keys()], ["\0part/q/due/_concurrency"]);
});

test("a suspect that is given back holds no place, even if its time is changed", async () => {
  const scene = await sceneWith(1);
  const back = { delay: "1h", tried: false, suspect: true };
  const { token } = await scene.ok("POST", `q/${(await next(scene))[0]}/back`, back);
  await scene.ok("POST", `q/${String(token)}/renew`, { ttl: "1m" });
  assert.is((await next(scene)).length, 1);
});

test("a wrong limit is rejected by name", async () => {
  const scene = new JobScene();
  for (const max of [0, -1, 1.5, 10_001, "many", null, undefined]) {
    const { status, json } = await scene.ask("PUT", "q/concurrency", { max });
    assert.equal([max, status, json["field"]], [max, 400, "max"]);
  }
});

test.run();
