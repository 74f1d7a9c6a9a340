/** Dates and kept deadlines in each form of a call. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { json, type Client } from "../../client/client.ts";
import { dateMsOf } from "../../client/values/date.ts";
import { isDate } from "../../server/state/commands/dates.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem } from "./fake-server.ts";
import { allOf, withStore } from "./store.ts";

const dateMs = Date.UTC(2_100, 0, 31);

type Write = (kv: Client, key: string, expiresAt: Date) => Promise<unknown>;

const datedWrites: Readonly<Record<string, Write>> = {
  put: (kv, key, expiresAt) => kv.put(key, "1", { expiresAt }),
  "a put with an idempotency key": (kv, key, expiresAt) =>
    kv.put(key, "1", { expiresAt, idempotencyKey: key }),
  "a typed put": (kv, key, expiresAt) => kv.typed(json()).put(key, 1, { expiresAt }),
  update: (kv, key, expiresAt) => kv.update(key, () => "1", { expiresAt }),
  "a typed touch": (kv, key, date) => kv.typed(json()).touch(key, date),
  "the operation put": (kv, key, expiresAt) =>
    kv.txn().do({ op: "put", key, value: "1", expiresAt }).commit(),
  "the operation touch": (kv, key, expiresAt) =>
    kv
      .typed(json())
      .txn()
      .when({ key, exists: false })
      .otherwise({ op: "touch", key, expiresAt })
      .commit(),
};

for (const [name, write] of Object.entries(datedWrites)) {
  test(`${name} stores the date of its call, alone and in a shared request`, () =>
    withStore(async (kv) => {
      for (const keys of [["a"], ["b", "c", "d", "."]]) {
        for (const key of keys) await kv.put(key, "0");
        const date = new Date(dateMs);
        const writes = keys.map((key) => write(kv, key, date));
        date.setTime(0);
        await Promise.all(writes);
        for (const entry of await kv.getMany(keys)) assert.is(entry?.expiresAtMs, dateMs);
      }
    }));
}

test("a date stays through updates, until a touch with null removes it", () =>
  withStore(async (kv) => {
    await kv.put("a", "0", { expiresAt: "2100-01-31T02:00+02:00" });
    assert.is((await kv.update("a", () => "1"))?.toJSON().expiresAtMs, dateMs);
    await Promise.all(["2", "3", "4"].map((value) => kv.put("a", value, { ttl: "keep" })));
    const [listed] = await allOf(kv.typed(json()).list());
    assert.equal([listed?.value, listed?.expiresAtMs], [4, dateMs]);
    const entry = await kv.touch("a", null);
    assert.equal([entry?.text(), entry?.ttlMs, entry?.expiresAtMs], ["4", undefined, undefined]);
  }));

test("an invalid date is rejected before anything is sent", async () => {
  const { kv, asked } = fakeClient(() => problem(403, "forbidden"));
  const texts = ["5m", "2100-01-31", "2100-01-31T00:00", "2100-02-30T00:00Z", ""];
  for (const given of [...texts, 0, dateMs / 1_000, dateMs * 1_000, NaN, new Date(NaN), {}, 1n]) {
    const expiresAt = given as Date;
    const calls = [
      kv.put("a", "", { expiresAt }),
      kv.update("a", () => "", { expiresAt }),
      kv.txn().do({ op: "touch", key: "a", expiresAt }).commit(),
    ];
    for (const { code, field, outcome } of await Promise.all(
      calls.map((call) => kvErrorOf(call)),
    )) {
      assert.equal([code, field, outcome], ["bad_request", "expiresAt", "not_applied"]);
    }
  }
  assert.is((await kvErrorOf(kv.deleteRange({ expiresAt: dateMs } as never))).field, "expiresAt");
  assert.throws(() => dateMsOf(dateMs / 1_000), /not seconds/);
  assert.throws(() => secondaryStorage(kv, { expiry: true as never }), /use "ttl" or "date"/);
  assert.is(asked.length, 0);
});

test("beside `ttl` or `lease`, `expiresAt` is rejected", () =>
  withStore(async (kv, store) => {
    for (const other of [{ ttl: 5_000 }, { lease: 7 }]) {
      const both = { ...other, expiresAt: dateMs };
      const txn = kv.txn().do({ op: "put", key: "a", value: "", ...both });
      for (const write of [() => kv.put("a", "", both), () => txn.commit()]) {
        const { field, outcome } = await kvErrorOf(write());
        assert.match(field ?? "", "expiresAt");
        assert.is(outcome, "not_applied");
      }
    }
    assert.is(store.rows.size, 0);
  }));

test("a write of Deno KV with an invalid `expiry` is rejected", () =>
  withStore(async (kv) => {
    const path = "/v2/atomic_write?expiry=soon";
    const { bytes } = await kv.request({ method: "POST", path, body: "", also: [400] });
    assert.match(new TextDecoder().decode(bytes), "use ttl or date");
  }));

test("a write of Deno's own client, which names no `expiry`, stores a date", () =>
  withStore(async (kv, store) => {
    const request = kv.request.bind(kv);
    kv.request = (asked, options) =>
      request({ ...asked, path: asked.path.replace(/\?.*/, "") }, options);
    const db = await openKv(library, kv, { expiry: "ttl" });
    await db.set(["a"], 1, { expireIn: 60_000 });
    const dated = [...store.rows.values()].map(({ expiresMs }) => expiresMs && isDate(expiresMs));
    assert.equal(dated, [true]);
    db.close();
  }));

test("adapters keep the order of calls, and store dates", () =>
  withStore(async (kv, store) => {
    const storage = secondaryStorage(kv, { expiry: "date" });
    await Promise.all([storage.set("a", "1", 60), storage.delete("a")]);
    assert.is(await storage.get("a"), null);
    const db = await openKv(library, kv, { expiry: "date" });
    await storage.set("a", "1", 60);
    await db.set(["a"], 1, { expireIn: 60_000 });
    const dated = [...store.rows.values()].map(({ expiresMs }) => expiresMs && isDate(expiresMs));
    assert.equal(dated, [true, true]);
    db.close();
  }));

test.run();
