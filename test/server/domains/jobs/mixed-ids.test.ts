/** One id with several jobs: which job `get` means, and a deployment that adds or removes `idUntil`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, testScene, type JobJson } from "./job-scene.ts";

type Until = "taken" | "ended" | undefined;

/** Only the first id is in the keys as it is. */
const ids = ["page", "page/7"];

const add = (scene: JobScene, value: string, idUntil: Until, id = "page") =>
  scene.ok("POST", "q", { value, id, idUntil });

const finish = (scene: JobScene, job: JobJson | null) =>
  scene.ok("DELETE", `q/${String(job?.["token"])}`);

const failNext = async (scene: JobScene) =>
  scene.ok("POST", `q/${String((await scene.take("q"))?.["token"])}/back`, { retry: false });

const values = async (scene: JobScene) => (await scene.drain("q")).map((job) => job["value"]);

const deployments = [
  [undefined, "taken"],
  [undefined, "ended"],
  ["taken", undefined],
  ["ended", undefined],
] as const;

for (const [before, after] of deployments) {
  const debounces = (before ?? after) === "taken";

  test(`a waiting job holds its id if idUntil changes from ${before} to ${after}`, async () => {
    for (const id of ids) {
      const scene = new JobScene();
      await add(scene, "old", before, id);
      const second = await add(scene, "new", after, id);
      assert.equal([second["added"], second["id"], second["uniqueId"]], [false, id, undefined]);
      assert.is((await add(scene, "other", after, "other"))["added"], true);
      assert.equal(await values(scene), [debounces ? "new" : "old", "other"]);
    }
  });

  test(`a running job loses no change if idUntil changes from ${before} to ${after}`, async () => {
    const scene = new JobScene();
    await add(scene, "old", before);
    const old = await scene.take("q");
    assert.is((await add(scene, "new", after))["added"], debounces);
    await finish(scene, old);
    assert.equal(await values(scene), debounces ? ["new"] : []);
  });

  test(`an ended job frees its id if idUntil changes from ${before} to ${after}`, async () => {
    for (const end of [values, failNext]) {
      const scene = new JobScene();
      await add(scene, "old", before);
      await end(scene);
      assert.is((await add(scene, "new", after))["added"], true);
      assert.equal(await values(scene), ["new"]);
    }
  });
}

test("entries of 2.0.0 add a job with and a job without idUntil, as that version does", async () => {
  const scene = new JobScene({ featuresOf: "2.0.0" });
  await add(scene, "old", undefined);
  await add(scene, "new", "ended");
  assert.equal(await values(scene), ["old", "new"]);
});

for (const idUntil of ["taken", "ended"] as const)
  testScene(`with ${idUntil}, an id means no failure that a newer job follows`, async (scene) => {
    const uniqueId = String((await add(scene, "old", idUntil))["uniqueId"]);
    await failNext(scene);
    assert.is((await scene.job("q", "page"))?.["state"], "failed");
    await add(scene, "new", idUntil);
    await values(scene);
    assert.is(await scene.job("q", "page"), null);
    assert.is((await scene.job("q", uniqueId))?.["state"], "failed");
    await add(scene, "newest", idUntil);
    await failNext(scene);
    assert.is((await scene.job("q", "page"))?.["value"], "newest");
  });

testScene("an id means the job that has ended last, with or without idUntil", async (scene) => {
  await add(scene, "old", "ended");
  await failNext(scene);
  await add(scene, "new", undefined);
  await values(scene);
  assert.is((await scene.job("q", "page"))?.["state"], "finished");
  await add(scene, "newest", "ended");
  await failNext(scene);
  assert.is((await scene.job("q", "page"))?.["value"], "newest");
});

test.run();
