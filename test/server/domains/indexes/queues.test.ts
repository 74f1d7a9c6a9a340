/** A strict index over the keys of a queue stops no job, whichever of the two comes first. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { IndexStatus } from "../../../../server/domains/indexes/store/index-port.ts";
import { testScene, type JobScene } from "../jobs/job-scene.ts";

const value = JSON.stringify({ email: "a@x", tags: Array.from({ length: 65 }, (_, at) => at) });
const plain = JSON.stringify({ email: "b@x" });

/** Their fields are also in the states and the settings of a queue. */
async function createIndexes(scene: JobScene): Promise<void> {
  for (const fields of ["email", "attempt", "max", "tags[]"])
    await scene.ok("PUT", `/v1/indexes?prefix=&fields=${fields}&unique=true`);
}

async function useQueue(scene: JobScene, name: string): Promise<void> {
  await scene.ok("PUT", `${name}/limit`, { max: 100, per: "1s" });
  await scene.ok("PUT", `${name}/schedule?name=daily`, { every: "1d", value });
  for (const id of ["a", "b", "c"]) await scene.add(name, value, { id, keepResult: "1h" });
  for (let count = 0; count < 2; count++) {
    const token = String((await scene.take(name))?.["token"]);
    await scene.ok("POST", "/v1/txn", {
      then: [{ op: "finishJob", queue: name, token, result: value }],
    });
  }
}

testScene("jobs, results, limits and schedules are in no strict index", async (scene) => {
  await scene.ok("PUT", "/v1/kv/user/a", { email: "a@x" });
  await useQueue(scene, "before");
  await createIndexes(scene);
  await useQueue(scene, "after");
  assert.ok(scene.keys.has("after/job/a.result"));
  const indexes = (await scene.ok("GET", "/v1/indexes"))["indexes"] as IndexStatus[];
  assert.equal(new Set(indexes.map(({ state }) => state)), new Set(["ready"]));
  const { rows } = await scene.ok(
    "GET",
    '/v1/indexes/rows?prefix=&fields=email&unique=true&equals=["a@x"]',
  );
  assert.equal(
    (rows as { key: string }[]).map(({ key }) => key),
    ["user/a"],
  );
  // Neither a result nor the value of a schedule holds the address.
  await scene.ok("DELETE", "/v1/kv/user/a");
  await scene.ok("PUT", "/v1/kv/user/b", { email: "a@x" });
});

testScene("a result is no duplicate of a key that its transaction writes", async (scene) => {
  await createIndexes(scene);
  await scene.add("mail", plain, { id: "a", keepResult: "1h" });
  const token = String((await scene.take("mail"))?.["token"]);
  const put = { op: "put", key: "user/b", value: plain };
  await scene.ok("POST", "/v1/txn", {
    then: [{ op: "finishJob", queue: "mail", token, result: plain }, put],
  });
});

testScene(
  "the state of a job is no duplicate when a step or an import writes it",
  async (scene) => {
    await createIndexes(scene);
    await scene.ok("PUT", "/v1/kv/user/a", { attempt: 1 });
    await scene.add("mail", plain);
    const token = String((await scene.take("mail"))?.["token"]);
    const step = { op: "putStep", queue: "mail", token, kind: "step", name: "a" };
    await scene.ok("POST", "/v1/txn", { then: [step, { op: "put", key: "user/b", value: plain }] });
    const rows = { "mail/due/00000000000001-x": '{"attempt":1}', "mail/job/x": plain };
    const then = Object.entries(rows).map(([key, text]) => ({ op: "put", key, value: text }));
    await scene.ok("POST", "/v1/txn", { then });
    assert.is((await scene.job("mail", "x"))?.["value"], plain);
  },
);

testScene("a key that only looks like the value of a job is checked", async (scene) => {
  await createIndexes(scene);
  await scene.ok("PUT", "/v1/kv/firm/job/1", { email: "a@x" });
  assert.is(
    (await scene.ask("PUT", "/v1/kv/firm/job/2", { email: "a@x" })).json["code"],
    "duplicate",
  );
});

testScene(
  "a job whose `keysIfFailed` an index rejects moves to the queue of failed jobs",
  async (scene) => {
    await createIndexes(scene);
    for (const keysIfFailed of [["mail/lost/1", "mail/lost/2"], ["mail/lost/3"], ["mail/lost/4"]]) {
      await scene.add("mail", plain, { retry: [], keysIfFailed });
      await scene.take("mail", { ttl: "1s" });
      await scene.run(1_100);
      assert.is(await scene.take("mail"), null);
    }
    assert.equal(
      [...scene.store.rows.keys()].filter((key) => key.startsWith("mail/")),
      ["mail/lost/3"],
    );
    assert.equal(
      (await scene.drain("mail%2Ffailed")).map((job) => job["value"]),
      [plain, plain],
    );
  },
);

test.run();
