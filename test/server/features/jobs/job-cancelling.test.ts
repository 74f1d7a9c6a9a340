/** Cancelling a running job, and the options that wait for the feature `job-turns`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, withoutTurns } from "./job-scene.ts";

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

test("`idUntil` and `running` wait for the feature", async () => {
  const scene = new JobScene(withoutTurns);
  const job = { value: "", id: "a", idUntil: "ended" };
  const responses = [
    await scene.ask("POST", "q", job),
    await scene.ask("POST", "/v1/txn", { then: [{ op: "addJob", queue: "q", ...job }] }),
    await scene.ask("DELETE", "q/job?id=a&running=true"),
  ];
  for (const { status } of responses) assert.is(status, 409);
});

for (const isKnown of [false, true]) {
  test(`a take ${isKnown ? "keeps the detail of an error" : "drops a detail, as 1.1.0 does"}`, async () => {
    const scene = new JobScene(isKnown ? [] : withoutTurns);
    await scene.add("q", "", { id: "a" });
    const token = String((await scene.take("q"))?.["token"]);
    await scene.ok("POST", `q/${token}/back`, { delay: 0, error: "e", errorDetail: "d" });
    await scene.take("q");
    assert.is((await scene.job("q", "a"))?.["errorDetail"], isKnown ? "d" : undefined);
  });
}

test.run();
