/** A change that depends on the old value is never lost, and leaves the lifetime of the key alone. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { TestStore } from "../server/test-store.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem } from "./fake-server.ts";
import { withStore } from "./store.ts";

/** A node learns the time from its log. */
async function passes(store: TestStore, ms: number): Promise<void> {
  store.timeMs += ms;
  await store.put("any", new Uint8Array());
}

test("no update is lost among many at the same time", () =>
  withStore(async (kv) => {
    const add = () => kv.update("n", (entry) => String(Number(entry?.text() ?? 0) + 1));
    await Promise.all(Array.from({ length: 30 }, add));
    assert.is((await kv.get("n"))?.text(), "30");
  }));

test("an update begins again if another client writes between its read and its write", () =>
  withStore(async (kv) => {
    await kv.put("a", "1");
    const seen: (string | undefined)[] = [];
    const entry = await kv.update("a", async (old) => {
      seen.push(old?.text());
      if (seen.length === 1) await kv.put("a", "2");
      return `${old?.text()}!`;
    });
    assert.equal([seen, entry?.text()], [["1", "2"], "2!"]);
    for await (const stored of kv.list()) assert.equal(stored.toJSON(), entry?.toJSON());
  }));

test("undefined leaves the key as it is, and an error of the change ends the call", () =>
  withStore(async (kv, store) => {
    const { revision } = await kv.put("a", "1");
    const { writes } = store;
    assert.is((await kv.update("a", () => undefined))?.revision, revision);
    assert.is(await kv.update("b", () => undefined), undefined);
    const failed = kv.update("a", () => {
      throw new RangeError("no");
    });
    assert.instance(await failed.catch((error: unknown) => error), RangeError);
    assert.is(store.writes, writes);
  }));

test("an update keeps the time to live, the lease and the content type", () =>
  withStore(async (kv, store) => {
    await kv.put("a", "1", { ttl: "1h", contentType: "text/x" });
    const lease = await kv.lease("1h");
    await kv.put("b", "1", { lease: lease.id });
    await passes(store, 600_000);
    const a = await kv.update("a", () => "2");
    assert.equal([a?.ttlMs, a?.contentType], [3_000_000, "text/x"]);
    assert.is((await kv.get("a"))?.ttlMs, 3_000_000);
    await kv.update("b", () => "2");
    assert.is(store.rows.get("b")?.lease, lease.id);
    await kv.update("a", () => "3", { ttl: "1m", contentType: "text/y" });
    const { ttlMs, contentType } = (await kv.get("a")) ?? {};
    assert.equal([ttlMs, contentType], [60_000, "text/y"]);
    await lease.end();
    assert.is(await kv.get("b"), undefined);
  }));

test('`ttl: "keep"` keeps the rest of the time, and the conditions still count', () =>
  withStore(async (kv, store) => {
    const { revision } = await kv.put("a", "1", { ttl: "1h" });
    await passes(store, 1_000);
    const keep = { ttl: "keep" } as const;
    await kv.put("a", "2", { ...keep, ifMatch: revision });
    assert.equal([(await kv.get("a"))?.text(), (await kv.get("a"))?.ttlMs], ["2", 3_599_000]);
    for (const condition of [{ ifMatch: revision }, { ifNoneMatch: "*" }] as const) {
      const { code, outcome } = await kvErrorOf(kv.put("a", "3", { ...keep, ...condition }));
      assert.equal([code, outcome], ["condition_failed", "not_applied"]);
    }
    assert.is((await kvErrorOf(kv.put("b", "", { ...keep, ifMatch: "*" }))).revision, 0);
    await kv.put("b", "1", { ...keep, ifNoneMatch: "*" });
    assert.is((await kv.get("b"))?.ttlMs, undefined);
    assert.is((await kvErrorOf(kv.put("b", "", { ...keep, lease: 1 }))).field, "lease");
    const once = () => kv.put("a", "4", { ...keep, idempotencyKey: "once" });
    assert.equal(await once(), await once());
  }));

test("an update that could not read the key has changed nothing, and says so", async () => {
  const { kv } = fakeClient(() => problem(400, "bad_request"));
  assert.is((await kvErrorOf(kv.update("a", () => "1"))).outcome, "not_applied");
});

test("many keys are read in the order in which they were named", () =>
  withStore(async (kv) => {
    const keys = Array.from({ length: 100 }, (_, at) => `k${at}`);
    for (const key of keys.slice(0, 99)) await kv.put(key, key);
    const entries = await kv.getMany(keys.toReversed());
    assert.equal(
      entries.map((entry) => entry?.text()),
      [undefined, ...keys.slice(0, 99).toReversed()],
    );
    assert.is((await kv.status()).nodeId, 1);
  }));

test.run();
