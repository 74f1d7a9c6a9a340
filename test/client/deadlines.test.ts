/** Dates and kept deadlines in each form of a call, also before the cluster has the feature. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { Client, json, type Fetch } from "../../client/client.ts";
import { fallbackMs } from "../../client/requests/deadline-support.ts";
import { dateMsOf } from "../../client/values/date.ts";
import { isDate } from "../../server/state/commands/dates.ts";
import type { TestStore } from "../server/test-store.ts";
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

test("beside `ttl` or `lease`, `expiresAt` is ignored with a warning, or rejected", async () => {
  const warnings: string[] = [];
  const both = { ttl: 5_000, expiresAt: "tomorrow" };
  await withStore(
    async (kv, store) => {
      await kv.put("a", "", both);
      assert.is((await kv.get("a"))?.ttlMs, 5_000);
      const { id } = await kv.lease("1h");
      await kv.put("b", "", { lease: id, expiresAt: dateMs });
      assert.is(store.rows.get("b")?.lease, id);
      const committed = kv
        .txn()
        .do({ op: "put", key: "a", value: "", ...both })
        .commit();
      assert.match((await kvErrorOf(committed)).message, "are both given");
    },
    { warn: (text) => warnings.push(text) },
  );
  assert.match(warnings.join(), /no effect beside `ttl`.*no effect beside `lease`/);
  const { kv } = fakeClient(() => problem(403, "forbidden"), { strictOptions: true });
  const { field, outcome } = await kvErrorOf(kv.put("a", "", both));
  assert.equal([field, outcome], ["expiresAt", "not_applied"]);
});

test("a mistake beside a date is not blamed on the version of the nodes", () =>
  withStore(async (kv) => {
    const dated = { op: "touch", key: "a", expiresAt: dateMs } as const;
    for (const wrong of [
      { op: "touch", ttl: "9999d" },
      { op: "touch" },
      { op: "get", expiresAt: dateMs },
      { op: "put", value: "", ttl: "keep", lease: 1 },
    ]) {
      const error = await kvErrorOf(
        kv
          .txn()
          .do(dated, { key: "b", ...wrong } as never)
          .commit(),
      );
      assert.is(error.code, "bad_request", JSON.stringify(wrong));
    }
  }));

test("a write of Deno KV with an invalid `expiry` is rejected", () =>
  withStore(async (kv) => {
    const path = "/v2/atomic_write?expiry=soon";
    const { bytes } = await kv.request({ method: "POST", path, body: "", also: [400] });
    assert.match(new TextDecoder().decode(bytes), "use ttl or date");
  }));

// ------------------------------------------------------------------ before the feature

interface Upgrade {
  /** The paths of the requests that were rejected. */
  readonly rejected: string[];
  /** Loses the next request with a newer form, or its response. */
  loses: "request" | "response" | null;
  finish(): void;
}

/** A store behind a proxy, which rejects the newer forms until the upgrade has finished. */
async function withUpgrade(
  rejection: () => Response,
  run: (kv: Client, upgrade: Upgrade, store: TestStore) => Promise<void>,
): Promise<void> {
  let isFinished = false;
  const upgrade: Upgrade = { rejected: [], loses: null, finish: () => void (isFinished = true) };
  const now = performance.now.bind(performance);
  performance.now = () => (isFinished ? fallbackMs : 0);
  const proxy: Fetch = async (url, init) => {
    const text = url + (await new Response(init.body).text());
    if (isFinished || !/keep|none|expir/.test(text)) return fetch(url, init);
    const { loses } = upgrade;
    upgrade.loses = null;
    if (loses === "response") await (await fetch(url, init)).text();
    if (loses !== null) return problem(503, "no_leader", { outcome: "unknown" });
    upgrade.rejected.push(new URL(url).pathname);
    return rejection();
  };
  try {
    await withStore(async (_direct, store, address) => {
      // A client with its own `fetch` shares requests only if it has a way to a node in its process.
      using kv = new Client(address, { fetch: proxy, discover: false }, { ask: () => null });
      await run(kv, upgrade, store);
    });
  } finally {
    performance.now = now;
  }
}

const outcome = "not_applied";
const rejections = {
  "an older node": () => problem(400, "bad_request", { field: "then[0].ttl", outcome }),
  "a node without the feature": () => problem(501, "not_implemented", { outcome }),
};

for (const [node, rejection] of Object.entries(rejections)) {
  test(`${node}: updates call their functions once, and fall back until the upgrade`, () =>
    withUpgrade(rejection, async (kv, upgrade) => {
      const keys = ["a", "b", "c", "d"];
      for (const key of keys) await kv.put(key, "", { ttl: 5_000 });
      let calls = 0;
      await Promise.all(keys.map((key) => kv.update(key, () => String(++calls))));
      assert.is(calls, keys.length);
      assert.ok(upgrade.rejected.splice(0).includes("/v1/batch/calls"));
      await kv.put("a", "", { ttl: "keep" });
      assert.equal(upgrade.rejected, []);
      for (const entry of await kv.getMany(keys)) assert.is(entry?.ttlMs, 5_000);
      upgrade.finish();
      await kv.update("a", () => kv.touch("a", 9_000).then(() => ""));
      assert.is((await kv.get("a"))?.ttlMs, 9_000);
    }));

  test(`${node}: a date fails with not_implemented, and the calls beside it succeed`, () =>
    withUpgrade(rejection, async (kv) => {
      const writes = Object.values(datedWrites);
      const calls = [
        ...writes.map((write, at) => write(kv, `k${at}`, new Date(dateMs))),
        kv.touch("a", null),
      ];
      const [{ value }, ...errors] = await Promise.all([
        kv.incr("n"),
        ...calls.map((call) => kvErrorOf(call)),
      ]);
      assert.is(value, 1);
      for (const error of errors)
        assert.equal([error.code, error.outcome], ["not_implemented", outcome]);
    }));

  for (const loses of ["request", "response"] as const) {
    test(`${node}: an update whose ${loses} is lost is executed once`, () =>
      withUpgrade(rejection, async (kv, upgrade) => {
        await kv.put("a", "");
        upgrade.loses = loses;
        const updated = kv.update("a", (old) => `${old?.text()}x`);
        if (loses === "request") await updated;
        else assert.is((await kvErrorOf(updated)).outcome, "unknown");
        assert.is((await kv.get("a"))?.text(), "x");
      }));
  }

  test(`${node}: a shared request whose response is lost is not repeated in parts`, () =>
    withUpgrade(rejection, async (kv, upgrade) => {
      upgrade.loses = "response";
      await Promise.allSettled([kv.incr("first"), kv.incr("n"), kv.touch("a", null)]);
      assert.equal([upgrade.rejected, (await kv.get("n"))?.text()], [["/v1/batch/calls"], "1"]);
    }));

  test(`${node}: adapters keep the order of calls, and store dates after the upgrade`, () =>
    withUpgrade(rejection, async (kv, upgrade, store) => {
      const storage = secondaryStorage(kv, { expiry: "date" });
      await Promise.all([storage.set("a", "1", 60), storage.delete("a")]);
      assert.is(await storage.get("a"), null);
      const db = await openKv(library, kv, { expiry: "date" });
      for (const isUpgraded of [false, true]) {
        if (isUpgraded) upgrade.finish();
        await storage.set("a", "1", 60);
        await db.set(["a"], 1, { expireIn: 60_000 });
        const dated = [...store.rows.values()].map(
          ({ expiresMs }) => expiresMs && isDate(expiresMs),
        );
        assert.equal(dated, [isUpgraded, isUpgraded]);
      }
      db.close();
    }));
}

test.run();
