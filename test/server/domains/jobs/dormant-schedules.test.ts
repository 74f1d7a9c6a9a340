/** Schedules that may add no job: an occurrence waits or runs, or there is no space. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, type JobJson } from "./job-scene.ts";

const declare = (scene: JobScene, body: object = {}, name = "s") =>
  scene.ok("PUT", `q/schedule?name=${name}`, { every: "1s", value: name, ...body });

/** The seconds from the start of the scene to the occurrence. */
const secondOf = (job: JobJson | null): number =>
  Number((job?.["schedule"] as JobJson | undefined)?.["atMs"]) / 1_000 - 1_000;

/** A scene at its fourth second, in which a worker has the first occurrence. */
async function running(body: object) {
  const scene = new JobScene();
  await declare(scene, body);
  scene.store.timeMs += 1_000;
  const job = await scene.take("q");
  scene.store.timeMs += 3_000;
  return { scene, token: String(job?.["token"]), id: String(job?.["id"]) };
}

test("behind a backlog, each schedule has one waiting occurrence", async () => {
  const scene = new JobScene();
  for (let at = 0; at < 20; at++) await declare(scene, {}, `s${at}`);
  for (let at = 0; at < 10; at++) await scene.add("q", "backlog");
  for (let at = 0; at < 10; at++) {
    scene.store.timeMs += 1_000;
    await declare(scene, {}, "s0");
    assert.is((await scene.take("q"))?.["value"], "backlog");
  }
  const jobs = (await scene.ok("GET", "q/list?state=due"))["jobs"] as JobJson[];
  assert.equal([jobs.length, new Set(jobs.map((job) => job["value"])).size], [20, 20]);
});

test("by default, an occurrence starts while the last one runs", async () => {
  const { scene } = await running({});
  assert.is(secondOf(await scene.take("q")), 2);
});

const ends: Record<string, (run: Awaited<ReturnType<typeof running>>) => Promise<unknown>> = {
  finishes: ({ scene, token }) => scene.ok("DELETE", `q/${token}`),
  fails: ({ scene, token }) => scene.ok("POST", `q/${token}/back`, { retry: false }),
  "is deleted": ({ scene, token }) =>
    scene.ok("POST", "/v1/txn", { then: [{ op: "delete", key: `q/due/${token}` }] }),
  async "is cancelled in its retry pause"({ scene, token, id }) {
    await scene.ok("POST", `q/${token}/back`, { delay: "1h" });
    await scene.run(2_000);
    assert.equal(await scene.count("q"), [0, 1]);
    await scene.ok("DELETE", `q/job?id=${id}`);
  },
};

for (const [name, end] of Object.entries(ends)) {
  test(`without overlap, nothing is due or written until the last occurrence ${name}`, async () => {
    const run = await running({ overlap: false });
    const { scene } = run;
    assert.is((await scene.ok("GET", "q/status"))["oldestDueMs"], 0);
    const { writes } = scene.store;
    const got: number[] = [];
    const waiting = scene.take("q", { wait: "1m" }).then((job) => got.push(secondOf(job)));
    await scene.run(3_000);
    assert.equal([got, scene.store.writes], [[], writes]);
    await end(run);
    await scene.run(200);
    assert.equal(got, [2]);
    await waiting;
  });
}

test("without overlap, missed occurrences become one job, or one after another with catchUp", async () => {
  for (const catchUp of [false, true]) {
    const { scene, token } = await running({ overlap: false, catchUp });
    assert.is(await scene.take("q"), null);
    await scene.ok("DELETE", `q/${token}`);
    assert.equal((await scene.drain("q")).map(secondOf), catchUp ? [2, 3, 4] : [2]);
  }
});

test("a declaration forbids or allows overlap with the occurrence that runs", async () => {
  const { scene } = await running({});
  for (const every of ["1s", "1s", "2s"]) {
    await declare(scene, { every, overlap: false });
    scene.store.timeMs += 2_000;
    assert.is(await scene.take("q"), null);
  }
  const [listed] = (await scene.ok("GET", "q/schedules"))["schedules"] as JobJson[];
  assert.equal([listed?.["overlap"], listed?.["nextAtMs"]], [false, 1_010_000]);
  await declare(scene, { every: "2s" });
  assert.is(secondOf(await scene.take("q")), 10);
});

test("the last occurrence holds its schedule again if it is retried after its failure", async () => {
  const { scene, token } = await running({ overlap: false });
  await scene.ok("POST", `q/${token}/back`, { retry: false });
  await scene.ok("POST", "q/retry", {});
  assert.equal([secondOf(await scene.take("q")), await scene.take("q")], [1, null]);
});

test("an occurrence whose id is taken does not hold its schedule", async () => {
  const scene = new JobScene();
  await declare(scene, { overlap: false, catchUp: true });
  await scene.add("q", "own", { id: `s@${new Date(1_001_000).toISOString()}`, delay: "1h" });
  scene.store.timeMs += 2_000;
  assert.equal((await scene.drain("q")).map(secondOf), [2]);
});

test("many dormant schedules hide no other schedule", async () => {
  const scene = new JobScene();
  for (let at = 0; at < 40; at++) await declare(scene, { overlap: false }, `s${at}`);
  await declare(scene, { every: "5s" }, "other");
  scene.store.timeMs += 1_000;
  for (let at = 0; at < 40; at++) assert.ok(await scene.take("q"));
  scene.store.timeMs += 4_000;
  assert.is((await scene.take("q"))?.["value"], "other");
});

test("an occurrence without space is not due for a while, and is not lost", async () => {
  const { scene } = await running({ catchUp: true });
  const transact = scene.store.transact.bind(scene.store);
  scene.store.transact = async (command, options) =>
    command.then.some(({ op }) => op === "putJob")
      ? { ok: false, code: "no_space", detail: "full", outcome: "not_applied" }
      : transact(command, options);
  assert.equal([await scene.take("q"), await scene.ok("GET", "q/due")], [null, { isDue: false }]);
  scene.store.transact = transact;
  scene.store.timeMs += 10_000;
  assert.equal((await scene.drain("q")).map(secondOf).slice(0, 3), [2, 3, 4]);
});

test.run();
