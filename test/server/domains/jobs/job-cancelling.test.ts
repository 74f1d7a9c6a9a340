/** Cancelling a running job, and the options that wait for the feature `job-turns`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene } from "./job-scene.ts";

const moves = [
  ["renew", { ttl: "1h" }],
  ["back", {}],
  ["back", { retry: false }],
] as const;

for (const [action, body] of moves) {
  test(`a cancel wins against ${action} with ${JSON.stringify(body)}`, async () => {
    const scene = new JobScene();
    await scene.add("q", "", { id: "a" });
    const token = String((await scene.take("q"))?.["token"]);
    const { store } = scene;
    const transact = store.transact.bind(store);
    let hasMoved = false;
    store.transact = async (transaction, once) => {
      if (transaction.then[0]?.op === "cancelJob") {
        await scene.ok("POST", `q/${token}/${action}`, body);
        hasMoved = true;
      }
      return transact(transaction, once);
    };
    const { cancelled } = await scene.ok("DELETE", "q/job?id=a&running=true");
    assert.equal([hasMoved, cancelled, [...store.rows.keys()]], [true, true, []]);
  });
}

test("a take keeps the detail of an error", async () => {
  const scene = new JobScene();
  await scene.add("q", "", { id: "a" });
  const token = String((await scene.take("q"))?.["token"]);
  await scene.ok("POST", `q/${token}/back`, { delay: 0, error: "e", errorDetail: "d" });
  await scene.take("q");
  assert.is((await scene.job("q", "a"))?.["errorDetail"], "d");
});

test.run();
