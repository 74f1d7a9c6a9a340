/** The limit of keys with a time to live holds exactly as in earlier versions, until a feature ends it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { TransactionOperation } from "../../server/state/commands/transaction.ts";
import { deadlinesMax } from "../../server/state/earlier/deadline-limit.ts";
import { failing, none, withScene, type Scene } from "./store-scene.ts";

const put = (key: string) =>
  ({ op: "put", key, value: none, contentType: null, ttlMs: 1_000 }) as const;

/** "done", or the reason of the rejection. */
function run(scene: Scene, ...then: TransactionOperation[]): string {
  const result = scene.do({ op: "transaction", conditions: [], then, otherwise: [] });
  return result.op === "failed" && "reason" in result.why ? result.why.reason : "done";
}

test("a full database rejects more deadlines until the feature is in force, and is then not counted", () => {
  withScene((scene) => {
    scene.bringIntoForce(["result-codes"]);
    for (let from = 1_000_000; from < 1_000_000 + deadlinesMax; from += 125) {
      run(scene, ...Array.from({ length: 125 }, (_, at) => put(`k${from + at}`)));
    }
    scene.reopen();
    assert.is(run(scene, put("new")), "deadlinesFull");
    assert.is(run(scene, { op: "leaseGrant", ttlMs: 1 }), "deadlinesFull");
    assert.is(run(scene, put("k1000007")), "done");
    scene.put("k1000008", "without a deadline");
    assert.is(run(scene, put("new"), put("newer")), "deadlinesFull");
    assert.is(run(scene, put("new")), "done");
    assert.is(run(scene, put("k1000008")), "deadlinesFull");

    scene.bringIntoForce(["result-codes", "unlimited-expiry"]);
    assert.is(run(scene, put("newer"), { op: "leaseGrant", ttlMs: 5_000 }), "done");
    scene.reopen();
    failing.sql = "SELECT count(*) AS count FROM kv";
    assert.is(run(scene, put("newest")), "done");
    const expired = scene.do({ op: "expire" }, 1_001);
    assert.is(expired.op === "expired" && expired.keys.at(-1), "k1000400");
  });
});

test.run();
