/** Cancelling a running job, the condition `revision`, and the options that wait for the feature `job-turns`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, testScene } from "./job-scene.ts";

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
    assert.equal([hasMoved, cancelled, scene.liveKeys], [true, true, []]);
  });
}

/** Runs `change` between the lookup of the next request and its write. */
function beforeNextWrite({ store }: JobScene, change: () => Promise<unknown>): void {
  const transact = store.transact.bind(store);
  store.transact = async (transaction, once) => {
    if (transaction.then.some(({ op }) => op !== "get")) {
      store.transact = transact;
      await change();
    }
    return transact(transaction, once);
  };
}

testScene("`revision` spares a value that is replaced after the lookup", async (scene) => {
  const options = { id: "a", idUntil: "taken" };
  await scene.add("q", "old", options);
  const { uniqueId, revision } = (await scene.job("q", "a")) ?? {};
  beforeNextWrite(scene, () => scene.ok("POST", "q", { value: "new", ...options }));
  const path = `q/job?id=${String(uniqueId)}&revision=${String(revision)}`;
  assert.is((await scene.ok("DELETE", path))["cancelled"], false);
  assert.is((await scene.job("q", "a"))?.["value"], "new");
});

testScene("only the present `revision` retries or cancels a job", async (scene) => {
  const revisionNow = async () => Number((await scene.job("q", "a"))?.["revision"]);
  const retry = async (revision: number) =>
    (await scene.ok("POST", "q/retry", { id: "a", revision }))["retried"];
  const cancel = async (revision: number) =>
    (await scene.ok("DELETE", `q/job?id=a&revision=${revision}`))["cancelled"];
  await scene.add("q", "", { id: "a" });
  const added = await revisionNow();
  await scene.ok("POST", `q/${String((await scene.take("q"))?.["token"])}/back`, { retry: false });
  const failed = await revisionNow();
  assert.equal([await cancel(added), await retry(added), await retry(failed)], [false, 0, 1]);
  assert.equal([await cancel(failed), await cancel(await revisionNow())], [false, true]);
  assert.is(await scene.job("q", "a"), null);
});

test("a take keeps the detail of an error", async () => {
  const scene = new JobScene();
  await scene.add("q", "", { id: "a" });
  const token = String((await scene.take("q"))?.["token"]);
  await scene.ok("POST", `q/${token}/back`, { delay: 0, error: "e", errorDetail: "d" });
  await scene.take("q");
  assert.is((await scene.job("q", "a"))?.["errorDetail"], "d");
});

test.run();
