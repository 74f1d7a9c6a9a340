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

/** A scene at its fourth second, in which the occurrences 1 and 2 have failed. */
async function failedTwice(body: object): Promise<{ scene: JobScene; id: string }> {
  const { scene, token, id } = await running({ catchUp: true, ...body });
  await scene.ok("POST", `q/${token}/back`, { retry: false });
  scene.store.timeMs++;
  await scene.ok("POST", `q/${String((await scene.take("q"))?.["token"])}/back`, { retry: false });
  return { scene, id };
}

test("without overlap, a retry is rejected while a later occurrence is in the queue", async () => {
  const { scene, id } = await failedTwice({ overlap: false });
  const later = await scene.take("q");
  for (const body of [{ id }, {}]) {
    const { status, json } = await scene.ask("POST", "q/retry", body);
    assert.equal([status, json["outcome"]], [409, "not_applied"]);
    assert.match(String(json["detail"]), 'the schedule "s"');
  }
  await scene.ok("DELETE", `q/${String(later?.["token"])}`);
  assert.is((await scene.ok("POST", "q/retry", { id }))["retried"], 1);
  const retried = await scene.take("q");
  assert.equal([secondOf(retried), await scene.take("q")], [1, null]);
  await scene.ok("DELETE", `q/${String(retried?.["token"])}`);
  assert.is(secondOf(await scene.take("q")), 4);
});

test("without overlap, a retry of all jobs moves one occurrence and all other jobs", async () => {
  const { scene } = await failedTwice({ overlap: false });
  await scene.add("q", "other", { priority: 1, id: "other" });
  await scene.ok("PUT", "q/schedule?name=s", { every: "1s", value: "s", overlap: false });
  const [other, third] = [await scene.take("q"), await scene.take("q")];
  await scene.ok("POST", `q/${String(other?.["token"])}/back`, { retry: false });
  await scene.ok("DELETE", `q/${String(third?.["token"])}`);
  const once = { "idempotency-key": "first page" };
  for (const _ of ["first try", "repeat"]) {
    const { retried, more } = await scene.ok("POST", "q/retry", {}, once);
    assert.equal([retried, more], [2, true]);
  }
  assert.is((await scene.ask("POST", "q/retry", {})).status, 409);
  assert.equal(await scene.count("q%2Ffailed"), [1, 0]);
});

test("a retry is rejected if the schedule adds an occurrence after the lookup", async () => {
  const { scene, id } = await failedTwice({ overlap: false });
  const transact = scene.store.transact.bind(scene.store);
  scene.store.transact = async (command, options) => {
    if (command.then.some(({ op }) => op === "moveJob")) assert.ok(await scene.take("q"));
    return transact(command, options);
  };
  assert.is((await scene.ask("POST", "q/retry", { id })).status, 409);
});

test("all occurrences are retried with overlap, a concurrency of 1, or no schedule", async () => {
  const changes: ((scene: JobScene) => Promise<unknown>)[] = [
    (scene) => declare(scene),
    (scene) => scene.ok("PUT", "q/concurrency", { max: 1 }),
    (scene) => scene.ok("DELETE", "q/schedule?name=s"),
  ];
  for (const change of changes) {
    const { scene } = await failedTwice({ overlap: false });
    await scene.take("q");
    await change(scene);
    assert.is((await scene.ok("POST", "q/retry", {}))["retried"], 2);
  }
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
