/** The client sums up values, and sends each sum so that it counts once. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../../../client/client.ts";
import { simulateTime } from "../../../../fake-time.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { fakeClient, problem } from "../../../../client/fake-server.ts";
import { withStore } from "../../../../client/store.ts";

test("many calls are one request, and the sums can be read, listed and deleted", () =>
  withStore(async ({ series }, store) => {
    store.timeMs = Date.now();
    for (let call = 0; call < 1_000; call++) series.count("visits");
    for (const value of [3, 1, 2]) series.add("seconds", value);
    await series.flush();
    assert.is(store.writes, 1);
    const found = await series.get(["visits", "seconds", "none"], { from: "-1d", points: 1 });
    const [visits] = found.series["visits"]?.filter(({ count }) => count > 0) ?? [];
    assert.is(visits?.sum, 1_000);
    const { time: _time, ...seconds } = found.series["seconds"]?.[0] ?? { time: 0 };
    assert.equal(seconds, { count: 3, min: 1, max: 3, sum: 6, squares: 14 });
    assert.is(found.series["none"], null);
    const names: string[] = [];
    for await (const name of series.list()) names.push(name);
    assert.equal(names, ["seconds", "visits"]);
    assert.is((await series.delete({ all: true })).deleted, 2);
    assert.equal((await series.get({ prefix: "" })).series, {});
  }));

test("the levels are shown, and kept for longer", () =>
  withStore(async ({ series }) => {
    const levels = { "10s": "1d", "5m": "30d", "1h": "730d" };
    assert.equal(await series.levels(), levels);
    const { revision } = await series.lengthen({ "10s": "7d", "5m": 31 * 86_400_000 });
    assert.ok(revision > 0);
    assert.equal(await series.levels(), { ...levels, "10s": "7d", "5m": "31d" });
    const shorter = await kvErrorOf(series.lengthen({ "10s": "1d" }));
    assert.equal([shorter.code, shorter.outcome], ["bad_request", "not_applied"]);
    const none = await kvErrorOf(series.lengthen(null as unknown as { "10s": string }));
    assert.equal([none.field, none.outcome], ["levels", "not_applied"]);
    const wrong = await kvErrorOf(series.lengthen({ "10s": "long" }));
    assert.equal([wrong.field, wrong.outcome], ["levels.10s", "not_applied"]);
  }));

test("sums that no node took are sent again with their idempotency key", async () => {
  using _time = simulateTime();
  let isDown = true;
  const { kv, asked } = fakeClient(
    () => (isDown ? problem(503, "no_leader") : new Response('{"added":1}')),
    { timeout: 300 },
  );
  kv.series.count("visits");
  await kvErrorOf(kv.series.flush());
  isDown = false;
  kv.series.count("visits");
  await kv.series.flush();
  const sent = asked.filter(({ path }) => path === "/v1/series");
  const keys = new Set(sent.map(({ headers }) => headers.get("idempotency-key")));
  assert.ok(sent.length > 2);
  assert.is(keys.size, 2, "one for each flush");
});

test("a wrong value is refused before it spoils the request of the others", async () => {
  const { kv, asked } = fakeClient(() => new Response('{"added":1}'));
  for (const [name, value] of [
    ["a b", 1],
    ["*a", 1],
    ["", 1],
    ["a\u0007", 1],
    ["a\ud800", 1],
    // 201 bytes.
    ["ä".repeat(100) + "a", 1],
    ["a", NaN],
    ["a", 1.1e100],
    // From programs without types.
    ["a", "5"],
    ["a", 5n],
    [undefined, 1],
    [null, 1],
    [5, 1],
  ] as readonly [string, number][]) {
    assert.throws(
      () => kv.series.add(name, value),
      (error: unknown) => KvError.is(error),
    );
  }
  await kv.series.flush();
  assert.is(asked.filter(({ path }) => path === "/v1/series").length, 0);
});

test.run();
