/** The rows of outputs: what the rules of 2.0.0 do with them, and that none is left. `test/server/domains/jobs/lab/output-lives.test.ts` has their rules. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { headKey, outputTermsKey } from "../../../../server/domains/streams/state/stream-rows.ts";
import { JobScene, upgraded } from "./job-scene.ts";

const add = (scene: JobScene) =>
  scene.ok("POST", "/v1/txn", {
    then: [
      { op: "addJob", queue: "q", value: "v", id: "j" },
      { op: "restartStream", stream: "reply", ttl: "2s" },
    ],
  });

async function fail(scene: JobScene): Promise<void> {
  await scene.ok("POST", `q/${String((await scene.take("q"))?.["token"])}/back`, { retry: false });
}

function hasOutputLater({ store }: JobScene): boolean {
  store.timeMs += 10_000;
  store.expire();
  return store.rows.has(headKey("reply"));
}

test("an output of 2.0.0 expires until the upgrade, and then lives as long as its job", async () => {
  const held = new JobScene({ featuresOf: "2.0.0" });
  await add(held);
  assert.not(hasOutputLater(held));
  const scene = await upgraded(add);
  assert.ok(hasOutputLater(scene));
  await fail(scene);
  assert.not(hasOutputLater(scene));
  await scene.ok("POST", "q/retry");
  assert.ok(hasOutputLater(scene));
});

const ends: Record<string, (scene: JobScene) => Promise<unknown>> = {
  finishes: (scene) => scene.drain("q"),
  "is cancelled": (scene) => scene.ok("DELETE", "q/job?id=j"),
  "fails, and is cancelled": (scene) => fail(scene).then(() => scene.ok("DELETE", "q/job?id=j")),
  "fails, and loses its queue": (scene) => fail(scene).then(() => scene.ok("POST", "q/delete")),
  "fails, and a worker of the failed jobs finishes it": (scene) =>
    fail(scene).then(() => scene.drain(encodeURIComponent("q/failed"))),
};

for (const [how, end] of Object.entries(ends))
  test(`an output leaves no row if its job ${how}`, async () => {
    const scene = new JobScene();
    await add(scene);
    assert.ok(scene.store.rows.has(outputTermsKey("reply")));
    await end(scene);
    assert.not(hasOutputLater(scene));
    assert.equal(
      [...scene.store.rows.keys()].filter((key) => key.includes("reply")),
      [],
    );
  });

test.run();
