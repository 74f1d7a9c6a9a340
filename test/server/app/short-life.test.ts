/** Idempotency keys with a short life, on simulated nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { scopedTo } from "../../../server/api/access/key-scope.ts";
import { isActive, knownFeatures } from "../../../server/state/features/known-features.ts";
import { dayLife, requestCount, shortLife } from "../../../server/state/port/stored-requests.ts";
import { SimulatedNodes } from "../nodes-scene.ts";
import { storeOf, untilSettled } from "../simulated-store.ts";

const minuteMs = 60_000;
const value = new Uint8Array(1);

function scene() {
  const nodes = new SimulatedNodes({ count: 1, features: knownFeatures });
  const id = nodes.awaitLeader();
  const { machine } = nodes.replica(id);
  nodes.time.until(() => isActive(machine.applied.configuration, "lasting-requests"), 5_000);
  const store = storeOf(nodes, id);
  const put = (options: { idempotencyKey: string }) =>
    untilSettled(nodes, store.put("k", value, options));
  const counts = () => [dayLife, shortLife].map(({ keys }) => requestCount(machine.requests, keys));
  return { time: nodes.time, put, counts };
}

test("a short life holds with a token too, and an idle leader deletes the key after it", async () => {
  const { time, put, counts } = scene();
  await put({ idempotencyKey: "day" });
  const first = await put({ idempotencyKey: "kv-10m-a" });
  await put(scopedTo("shop", { idempotencyKey: "kv-10m-a" }));
  time.run(9.9 * minuteMs);
  assert.equal(await put({ idempotencyKey: "kv-10m-a" }), first);
  assert.equal(counts(), [1, 2]);
  time.run(1.2 * minuteMs);
  assert.equal(counts(), [1, 0]);
});

test("after a pause, a node rejects the keys with a short life that may have waited for it", async () => {
  const { time, put } = scene();
  time.nowMs += 20 * minuteMs;
  for (const _moment of ["before the first tick", "after it"]) {
    const late = await put({ idempotencyKey: "kv-10m-a" });
    assert.equal(late.ok || [late.code, late.outcome], ["stale", "not_applied"]);
  }
  assert.ok((await put({ idempotencyKey: "day" })).ok);
  time.run(2_000);
  assert.ok((await put({ idempotencyKey: "kv-10m-a" })).ok);
});

test.run();
