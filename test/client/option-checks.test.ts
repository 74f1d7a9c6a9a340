/** The checks of options, arguments and adapters. `option-names.test.ts` tries the options of each method. */

import * as denoKv from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { database, secondaryStorage } from "../../client/adapters/better-auth.ts";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { sessionStore } from "../../client/adapters/express-session.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { text, type Client } from "../../client/client.ts";
import { simulate } from "../../lab/simulate.ts";
import { isDate } from "../../server/state/commands/dates.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem } from "./fake-server.ts";
import { withStore } from "./store.ts";

/** Its node rejects every request with `forbidden`. */
function clientWith(options: object = {}) {
  const warnings: string[] = [];
  const warn = (message: string) => void warnings.push(message);
  return { ...fakeClient(() => problem(403, "forbidden"), { warn, ...options }), warnings };
}

async function assertRejected(call: () => unknown, name: string): Promise<void> {
  const { code, field } = await kvErrorOf((async () => call())());
  assert.equal([code, field], ["bad_request", name], String(call));
}

test("`edition` and `strictOptions` are rejected", async () => {
  await assertRejected(() => clientWith({ edition: 2027 }), "edition");
  await assertRejected(() => clientWith({ strictOptions: true }), "strictOptions");
  await assertRejected(() => simulate({ edition: 2027 } as never, async () => {}), "edition");
});

test("a write with an option that it would ignore is rejected, and sends nothing", async () => {
  await assertRejected(() => clientWith({ timeot: 1 }), "timeot");
  const { kv, asked } = clientWith();
  const expiresAt = Date.now() + 60_000;
  for (const store of [kv, kv.typed(text) as unknown as Client]) {
    await assertRejected(() => store.put("k", "v", { ttl: "1m", nx: true } as never), "nx");
    await assertRejected(() => store.put("k", "v", { ttl: "1m", expiresAt }), "expiresAt");
    await assertRejected(() => store.put("k", "v", { lease: 7, expiresAt }), "expiresAt");
    await assertRejected(() => store.update("k", () => "v", { ttl: "1m", expiresAt }), "expiresAt");
  }
  assert.is(asked.length, 0);
});

test("options are objects, whatever earlier calls have passed", async () => {
  const { kv, asked } = clientWith();
  for (const store of [kv, kv.typed(text), kv.keyspace("shop"), kv.shardOf("k")]) {
    for (const other of [0, 1, 2, null, [], new Date(), new AbortController().signal])
      await assertRejected(() => store.delete("k", other as never), "options");
    await assertRejected(() => ["k"].map(store.delete.bind(store) as never)[0], "options");
    await assertRejected(() => store.put("k", "v", new Date() as never), "options");
  }
  await assertRejected(() => kv.jobs("q", 0 as never), "codec");
  assert.is(asked.length, 0);
});

test("bounds of keys are strings", async () => {
  const { kv, asked } = clientWith();
  for (const store of [kv, kv.typed(text, "t/") as unknown as Client]) {
    for (const name of ["prefix", "start", "end"]) {
      for (const bound of [5, null, new Date()]) {
        const range = { [name]: bound };
        for (const method of ["list", "keys", "count", "deleteRange", "mirror"] as const)
          await assertRejected(() => store[method](range), name);
        await assertRejected(() => store.watch(range).next(), name);
        await assertRejected(() => store.txn().do({ op: "deleteRange", ...range }), name);
      }
    }
    await assertRejected(() => store.list({ after: 5 as never }), "after");
  }
  assert.is(asked.length, 0);
});

test("the second argument of a deletion takes no bound, and an operation takes no unknown option", async () => {
  const { kv } = clientWith();
  await assertRejected(
    () => kv.typed(text, "a/").deleteRange({}, { prefix: "a/" } as never),
    "prefix",
  );
  await assertRejected(
    () => kv.txn().do({ op: "max", key: "k", value: 1, ttl: 9 } as never),
    "ttl",
  );
});

const adapters: readonly ((kv: Client, options: never) => unknown)[] = [
  keyvStore,
  database,
  secondaryStorage,
  (kv, options) => sessionStore({ Store: Object }, kv, options),
  async (kv, options) => (await openKv(denoKv, kv, options)).close(),
];

test("an adapter rejects an unknown option", async () => {
  const options = { expirey: "date", other: undefined } as never;
  for (const adapter of adapters)
    await assertRejected(() => adapter(clientWith().kv, options), "expirey");
});

test('adapters store dates, unless they have `expiry: "ttl"`', async () => {
  for (const [options, hasDate] of [
    [{}, true],
    [{ expiry: "ttl" }, false],
  ] as const) {
    await withStore(async (kv, store) => {
      await secondaryStorage(kv, options).set("a", "1", 60);
      const sessions = sessionStore({ Store: Map }, kv, options) as {
        set(...args: unknown[]): void;
      };
      await new Promise((done) => sessions.set("a", {}, done));
      const db = await openKv(denoKv, kv, options);
      await db.set(["a"], 1, { expireIn: 60_000 });
      assert.equal(
        [...store.rows.values()].map(({ expiresMs = 0 }) => isDate(expiresMs)),
        [hasDate, hasDate, hasDate],
      );
    });
  }
});

test("`simulate` rejects an unknown option", () =>
  assertRejected(() => simulate({ seed: 1 } as never, async () => {}), "seed"));

test.run();
