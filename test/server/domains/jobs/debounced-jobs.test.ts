/** The newest value of a debounced id commits last, however the older job has returned. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, testScene, upgraded, type JobJson } from "./job-scene.ts";

const failed = encodeURIComponent("q/failed");
const ordered = { group: "g", groupMax: 1 };

const edit = (scene: JobScene, value: string, more: object = {}) =>
  scene.ok("POST", "q", { value, id: "page", idUntil: "taken", ...more });

const act = (scene: JobScene, job: JobJson | null, action: string, body: object, queue = "q") =>
  scene.ok("POST", `${queue}/${String(job?.["token"])}/${action}`, body);

const finish = (scene: JobScene, job: JobJson | null) =>
  scene.ok("DELETE", `q/${String(job?.["token"])}`);

const fail = (scene: JobScene, job: JobJson | null) => act(scene, job, "back", { retry: false });

const retry = (scene: JobScene, body: object = {}) => scene.ok("POST", "q/retry", body);

/** Takes a job, and stores a step of it. */
async function stepped(scene: JobScene): Promise<JobJson | null> {
  const job = await scene.take("q");
  const step = { op: "putStep", queue: "q", token: job?.["token"], kind: "step", name: "a" };
  await scene.ok("POST", "/v1/txn", { then: [step] });
  return job;
}

/** The values of all jobs that run now and in the next minutes. No job may stay in the queue. */
async function commits(scene: JobScene): Promise<unknown[]> {
  const jobs = await scene.drain("q");
  scene.store.timeMs += 120_000;
  jobs.push(...(await scene.drain("q")));
  assert.equal(await scene.count("q"), [0, 0]);
  return jobs.map((job) => job["value"]);
}

const returns: Record<string, (scene: JobScene, job: JobJson | null) => Promise<unknown>> = {
  "is postponed": (scene, job) => act(scene, job, "back", { delay: "1s", tried: false }),
  "is given back after a try": (scene, job) => act(scene, job, "back", { delay: "1s" }),
  "is returned by a stopping worker": (scene, job) =>
    scene.ok("POST", "q/back", { tokens: [job?.["token"]] }),
  "loses its lease": async () => {},
  "fails, and is retried": (scene, job) => fail(scene, job).then(() => retry(scene)),
  "is suspended": (scene, job) =>
    act(scene, job, "suspend", { at: new Date(scene.wallMs + 1_000).toISOString() }),
};

const places = [
  [{}, {}],
  [{}, { priority: 5 }],
  [{ priority: 5 }, {}],
  [ordered, ordered],
  [{ group: "g" }, { group: "g" }],
  [{ group: "g", groupMax: 2 }, { group: "h" }],
] as const;

for (const [how, leave] of Object.entries(returns))
  test(`the newest value commits last if the older job ${how}`, async () => {
    for (const [older, newer] of places)
      for (const take of [stepped, (scene: JobScene) => scene.take("q")]) {
        const scene = new JobScene();
        await edit(scene, "old", older);
        const job = await take(scene);
        await edit(scene, "new", newer);
        await leave(scene, job);
        assert.equal(await commits(scene), ["old", "new"], JSON.stringify([older, newer]));
      }
  });

testScene("an add replaces the value of a postponed job, and other ids pass", async (scene) => {
  await edit(scene, "old");
  await act(scene, await scene.take("q"), "back", { delay: "1s", tried: false });
  assert.is((await edit(scene, "new"))["added"], false);
  await edit(scene, "other", { id: "other" });
  assert.equal(await commits(scene), ["other", "new"]);
});

/** The newer job leads its group, and waits for the retried job at the end of that group. */
async function retryBehindNewer(scene: JobScene): Promise<void> {
  await edit(scene, "old", ordered);
  await fail(scene, await stepped(scene));
  await edit(scene, "new", ordered);
  await scene.add("q", "later", ordered);
  await retry(scene);
}

testScene("a retried job runs in the place of the newer job in its group", async (scene) => {
  await retryBehindNewer(scene);
  const old = await scene.take("q");
  assert.is(await scene.take("q"), null);
  await finish(scene, old);
  assert.equal([old?.["value"], await commits(scene)], ["old", ["new", "later"]]);
});

testScene("jobs that wait for suspended jobs of their ids do not fill a group", async (scene) => {
  const options = ["a", "b"].map((id) => ({ id, group: "g", groupMax: 2 }));
  for (const each of options) {
    await edit(scene, `old ${each.id}`, each);
    await returns["is suspended"]?.(scene, await stepped(scene));
  }
  for (const each of options) await edit(scene, `new ${each.id}`, each);
  await scene.add("q", "other", { group: "g", groupMax: 2 });
  const values = await commits(scene);
  assert.is(values.shift(), "other");
  for (const id of ["a", "b"])
    assert.equal(
      values.filter((value) => String(value).endsWith(id)),
      [`old ${id}`, `new ${id}`],
    );
});

testScene("retries of two ids that have swapped their groups stop neither group", async (scene) => {
  const into = (id: string, group: string) => ({ id, group, groupMax: 1 });
  await edit(scene, "old a", into("a", "left"));
  await edit(scene, "old b", into("b", "right"));
  for (const job of [await scene.take("q"), await scene.take("q")]) await fail(scene, job);
  await edit(scene, "new a", into("a", "right"));
  await edit(scene, "new b", into("b", "left"));
  await retry(scene);
  assert.equal(await commits(scene), ["new a", "new b"]);
});

const newerStages: Record<string, [(scene: JobScene) => Promise<unknown>, string[]]> = {
  "has finished": [(scene) => scene.drain("q"), []],
  runs: [(scene) => scene.take("q"), ["new"]],
  "has failed after a step": [async (scene) => fail(scene, await stepped(scene)), ["new"]],
};

for (const [stage, [advance, left]] of Object.entries(newerStages))
  testScene(`a retry deletes a failed job if a newer job ${stage}`, async (scene) => {
    await edit(scene, "old");
    await fail(scene, await scene.take("q"));
    scene.store.timeMs++;
    await edit(scene, "new");
    await advance(scene);
    // A worker of the failed jobs still gets it.
    const seen = await scene.take(failed);
    assert.is(seen?.["value"], "old");
    await act(scene, seen, "back", { tried: false }, failed);
    const { retried, outdated } = await retry(scene);
    assert.equal([retried, outdated], [stage.includes("failed") ? 1 : 0, 1]);
    assert.equal([await commits(scene), await scene.count(failed)], [left, [0, 0]]);
  });

testScene("a job that adds its successor in its commit does not outdate it", async (scene) => {
  await edit(scene, "first");
  const first = await scene.take("q");
  await edit(scene, "second");
  await finish(scene, first);
  const then = [
    { op: "finishJob", queue: "q", token: (await scene.take("q"))?.["token"] },
    { op: "addJob", queue: "q", value: "third", id: "page", idUntil: "taken" },
  ];
  await scene.ok("POST", "/v1/txn", { then });
  assert.equal(await commits(scene), ["third"]);
});

testScene('with `idUntil: "ended"`, a retry runs every failed job', async (scene) => {
  for (const value of ["one", "two"]) {
    await edit(scene, value, { idUntil: "ended" });
    await fail(scene, await scene.take("q"));
  }
  assert.is((await retry(scene))["retried"], 2);
  assert.equal(new Set(await commits(scene)), new Set(["one", "two"]));
});

async function postponeBeforeNewer(scene: JobScene): Promise<void> {
  await edit(scene, "old");
  const old = await scene.take("q");
  await edit(scene, "new");
  await returns["is postponed"]?.(scene, old);
}

test("entries of 2.0.0 let the newer job pass a postponed job, as that version does", async () => {
  const scene = new JobScene({ featuresOf: "2.0.0" });
  await postponeBeforeNewer(scene);
  assert.equal(await commits(scene), ["new", "old"]);
});

test("a job that 2.0.0 has postponed runs before the newer job, or not at all", async () => {
  assert.equal(await commits(await upgraded(postponeBeforeNewer)), ["old", "new"]);
  let passed: JobJson | null = null;
  const scene = await upgraded(async (held) => {
    await postponeBeforeNewer(held);
    passed = await held.take("q");
  });
  await finish(scene, passed);
  assert.equal(await commits(scene), []);
});

test("a job that has failed in 2.0.0 is not retried after a newer job that is known", async () => {
  const scene = await upgraded(async (held) => {
    await edit(held, "old");
    await fail(held, await held.take("q"));
    await edit(held, "new", { keepResult: "1h" });
    await held.drain("q");
  });
  assert.equal([(await retry(scene))["outdated"], await commits(scene)], [1, []]);
});

test("a group that has stopped in 2.0.0 continues with the next add of the id", async () => {
  const scene = await upgraded(async (held) => {
    await retryBehindNewer(held);
    assert.equal(await held.drain("q"), []);
  });
  await edit(scene, "newest", ordered);
  assert.equal(await commits(scene), ["old", "newest", "later"]);
});

test.run();
