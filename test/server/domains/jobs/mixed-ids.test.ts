/** One id with several jobs: which job `get` and the progress mean, and a deployment that adds or removes `idUntil`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { progressType } from "../../../../client/wire/job-progress.ts";
import { JobScene, testScene, upgraded, type JobJson } from "./job-scene.ts";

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

for (const [before, after] of [deployments[0], deployments[2]]) {
  /** The job `old` runs, and the job `new` has been passed over by a take. */
  const testDeployment = (
    name: string,
    run: (scene: JobScene, oldPath: string, id: string) => Promise<void>,
  ) =>
    test(`${name} if idUntil changes from ${before} to ${after}`, async () => {
      for (const id of ids) {
        const scene = new JobScene();
        await scene.add("q", "old", { id, idUntil: before, keepId: 0 });
        const old = await scene.take("q");
        await scene.add("q", "new", { id, idUntil: after, keepId: 0 });
        assert.is(await scene.take("q"), null);
        await run(scene, `q/${String(old?.["token"])}`, id);
      }
    });

  testDeployment("a job waits for the running job of its id", async (scene, old) => {
    await scene.ok("DELETE", old);
    assert.equal(await values(scene), ["new"]);
  });

  testDeployment("a job waits for an older job that has returned", async (scene, old) => {
    await scene.ok("POST", `${old}/back`, { delay: "1s" });
    assert.is(await scene.take("q"), null);
    scene.store.timeMs += 1_000;
    assert.equal(await values(scene), ["old", "new"]);
  });

  testDeployment("old code replaces the waiting value", async (scene, old, id) => {
    assert.is((await add(scene, "newest", before, id))["added"], false);
    await scene.ok("DELETE", old);
    assert.equal(await values(scene), ["newest"]);
  });

  for (const hasRun of [false, true])
    testDeployment(
      `no retry follows a job that ${hasRun ? "ran" : "waits"}`,
      async (scene, old) => {
        await scene.ok("POST", `${old}/back`, { retry: false });
        const ran = hasRun ? await values(scene) : [];
        await scene.ok("POST", "q/retry", {});
        assert.equal([...ran, ...(await values(scene))], ["new"]);
      },
    );

  testScene(`a failed job with ${before} is outdated by a job with ${after}`, async (scene) => {
    await add(scene, "old", before);
    await failNext(scene);
    await add(scene, "new", after);
    await values(scene);
    await scene.ok("POST", "q/retry", {});
    assert.equal(await values(scene), []);
  });
}

const putProgress = (scene: JobScene, id: string, contentType = progressType) =>
  scene.ok("PUT", `/v1/kv/q/progress/${id}`, { done: 100 }, { "content-type": contentType });

const hasProgress = (scene: JobScene, id: string) => scene.keys.has(`q/progress/${id}`);

for (const idUntil of [undefined, "ended", "taken"] as const)
  testScene(`a new job with ${idUntil} has no progress of an earlier job`, async (scene) => {
    for (const id of ids) {
      await scene.add("q", "old", { id, idUntil, keepId: 0 });
      await putProgress(scene, id);
      await add(scene, "duplicate", idUntil, id);
      await values(scene);
      assert.ok(hasProgress(scene, id));
      await scene.add("q", "new", { id, idUntil, delay: "1h" });
      assert.not.ok(hasProgress(scene, id));
    }
  });

for (const [before, after] of [deployments[0], deployments[2], ["taken", "taken"]] as const) {
  testScene(
    `a job with ${before} has its progress until one with ${after} is next`,
    async (scene) => {
      await add(scene, "old", before);
      const old = await scene.take("q");
      await putProgress(scene, "page");
      await scene.add("q", "new", { id: "page", idUntil: after, delay: "1h" });
      assert.ok(hasProgress(scene, "page"));
      await finish(scene, old);
      assert.not.ok(hasProgress(scene, "page"));
    },
  );

  test(`one entry ends a job with ${before} and its progress, and takes one with ${after}`, async () => {
    for (const id of ids) {
      const scene = new JobScene();
      await add(scene, "old", before, id);
      const old = await scene.take("q");
      await putProgress(scene, id);
      await add(scene, "new", after, id);
      const { jobs } = await scene.ok("POST", "q/next", { finish: [old?.["token"]], take: 1 });
      assert.equal([(jobs as JobJson[])[0]?.["value"], hasProgress(scene, id)], ["new", false]);
    }
  });
}

test("an add keeps a key of the program, and an entry of 2.0.0 keeps the progress", async () => {
  for (const [scene, contentType] of [
    [new JobScene(), "application/json"],
    [new JobScene({ featuresOf: "2.0.0" }), progressType],
  ] as const) {
    await putProgress(scene, "page", contentType);
    await add(scene, "new", undefined);
    assert.ok(hasProgress(scene, "page"));
  }
});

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

/** Returns the `uniqueId` of a job of `page` that has left nothing. */
async function earlierUniqueId(scene: JobScene, idUntil: Until): Promise<string> {
  const { uniqueId } = await add(scene, "first", idUntil);
  await values(scene);
  return String(uniqueId);
}

async function rejectsAdd(scene: JobScene, id: string, idUntil: Until): Promise<void> {
  const before = [...scene.keys.keys()];
  const { json } = await scene.ask("POST", "q", { value: "v", id, idUntil });
  assert.equal([json["code"], json["field"], [...scene.keys.keys()]], ["conflict", "id", before]);
  assert.match(String(json["detail"]), "put a prefix before it");
}

for (const idUntil of ["taken", "ended"] as const) {
  testScene(`a uniqueId is no id while its id has a job with ${idUntil}`, async (scene) => {
    const earlier = await earlierUniqueId(scene, idUntil);
    const { uniqueId } = await add(scene, "second", idUntil);
    await rejectsAdd(scene, earlier, undefined);
    assert.is((await add(scene, "duplicate", undefined, String(uniqueId)))["added"], false);
    await failNext(scene);
    await rejectsAdd(scene, earlier, undefined);
    await scene.add("other", "v", { id: earlier });
    await scene.add("q", "prefixed", { id: `after-${earlier}` });
    await scene.ok("POST", "q/retry", {});
    assert.equal(new Set(await values(scene)), new Set(["prefixed", "second"]));
    await scene.add("q", "borrower", { id: earlier });
  });

  testScene(`a uniqueId is no id both with and without ${idUntil}`, async (scene) => {
    const earlier = await earlierUniqueId(scene, idUntil);
    for (const [first, second] of [
      [idUntil, undefined],
      [undefined, idUntil],
    ]) {
      await scene.add("q", "v", { id: earlier, idUntil: first, keepId: 0 });
      await rejectsAdd(scene, earlier, second);
      assert.is((await add(scene, "v", first, earlier))["added"], false);
      assert.equal(await values(scene), ["v"]);
    }
  });

  testScene(
    `a job with ${idUntil} holds its id beside ids that begin like a uniqueId`,
    async (scene) => {
      const earlier = await earlierUniqueId(scene, idUntil);
      for (const id of [`${earlier}-1`, earlier.slice(0, 36)])
        await scene.add("q", "other", { id });
      await values(scene);
      await scene.add("q", "other", { id: `${earlier}-2` });
      for (const isAdded of [true, false])
        assert.is((await add(scene, "second", idUntil))["added"], isAdded);
      await rejectsAdd(scene, `${earlier}-3`, undefined);
    },
  );

  testScene(`a job with ${idUntil} can name the next job by its own uniqueId`, async (scene) => {
    const { uniqueId } = await add(scene, "first", idUntil);
    await scene.add("q", "next", { id: uniqueId, idUntil });
    assert.equal(await values(scene), ["first", "next"]);
  });

  for (const place of ["queue", "failed", "done"])
    test(`a job with ${idUntil} holds its id behind a uniqueId that 2.0.0 has taken as an id: ${place}`, async () => {
      const scene = await upgraded(async (held) => {
        const id = await earlierUniqueId(held, idUntil);
        await held.add("q", "second", { id: "page", idUntil, delay: "1h" });
        await held.add("q", "borrower", { id });
        if (place === "failed") await failNext(held);
        if (place === "done") await values(held);
      });
      for (const again of [idUntil, undefined])
        assert.is((await add(scene, "third", again))["added"], false);
    });
}

const failAll = async (scene: JobScene) => {
  while (Number((await scene.count("q"))[0]) > 0) await failNext(scene);
};

for (const [place, end] of [
  ["taken", (scene: JobScene) => scene.take("q", { ttl: "1h" })],
  ["failed", failAll],
  ["done", values],
] as const) {
  test(`a uniqueId that 2.0.0 has taken as an id outdates no job: ${place}`, async () => {
    const scene = await upgraded(async (held) => {
      await add(held, "first", "taken");
      const first = await held.take("q");
      const { uniqueId } = await add(held, "second", "taken");
      await held.ok("DELETE", `q/job?id=${String(uniqueId)}`);
      await held.ok("POST", `q/${String(first?.["token"])}/back`, { retry: false });
      await held.add("q", "borrower", { id: uniqueId });
      await end(held);
    });
    await scene.ok("POST", "q/retry", { id: "page" });
    assert.equal(await values(scene), ["first"]);
  });

  testScene(`the start of a uniqueId outdates no job: ${place}`, async (scene) => {
    await scene.add("q", "borrower", { id: (await earlierUniqueId(scene, "taken")).slice(0, 36) });
    await end(scene);
    await add(scene, "second", "taken");
    await failNext(scene);
    await scene.ok("POST", "q/retry", { id: "page" });
    assert.equal(await values(scene), ["second"]);
  });
}

test.run();
