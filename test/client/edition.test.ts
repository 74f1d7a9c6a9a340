/** The rules of `edition: 2027` for options, arguments and adapters. `option-names.test.ts` tries the options of each method. */

import * as denoKv from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { sessionStore } from "../../client/adapters/express-session.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { connect, json, text, type Client } from "../../client/client.ts";
import { simulate } from "../../lab/simulate.ts";
import { isDate } from "../../server/state/commands/dates.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem } from "./fake-server.ts";
import { withStore } from "./store.ts";

const edition = 2027;

/** Its node rejects every request with `forbidden`. */
function clientWith(options: object) {
  const warnings: string[] = [];
  const warn = (message: string) => void warnings.push(message);
  return { ...fakeClient(() => problem(403, "forbidden"), { warn, ...options }), warnings };
}

async function assertRejected(call: () => unknown, name: string): Promise<void> {
  const { code, field } = await kvErrorOf((async () => call())());
  assert.equal([code, field], ["bad_request", name], String(call));
}

test("a later edition is rejected, another value gets a warning, and a missing edition gets none", async () => {
  await assertRejected(() => clientWith({ edition: 2028 }), "edition");
  await assertRejected(() => clientWith({ edition, timeot: 1 }), "timeot");
  for (const other of ["enterprise", "2027", 2021]) {
    const { kv, warnings } = clientWith({ edition: other });
    assert.match(warnings.join(), "connect ignores the option `edition`");
    assert.is((await kvErrorOf(kv.get("k", 1 as never))).code, "forbidden");
  }
  for (const options of [{}, { edition: undefined }, { edition }])
    assert.equal(clientWith(options).warnings, []);
  // The configuration of a released program still compiles.
  connect("127.0.0.1:1", { edition: "enterprise", warn: () => {} }).close();
});

test("options are objects, whatever earlier calls have passed", async () => {
  const { kv, asked } = clientWith({ edition });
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
  const { kv, asked } = clientWith({ edition });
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

test("options that `strictOptions` lets pass are rejected", async () => {
  const { kv } = clientWith({ edition });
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
  secondaryStorage,
  (kv, options) => sessionStore({ Store: Object }, kv, options),
  async (kv, options) => (await openKv(denoKv, kv, options)).close(),
];

test("an adapter rejects an unknown option with the edition, and otherwise only warns", async () => {
  const options = { expirey: "date", other: undefined } as never;
  const warnings: string[] = [];
  await withStore(
    async (kv) => {
      for (const adapter of adapters) {
        await assertRejected(() => adapter(clientWith({ edition }).kv, options), "expirey");
        await adapter(kv, options);
        assert.equal(
          warnings.splice(0).map((each) => /`\w+`/.exec(each)?.[0]),
          ["`expirey`"],
        );
      }
    },
    { strictOptions: true, warn: (message) => warnings.push(message) },
  );
});

test("adapters store dates with the edition, unless they have `expiry`", async () => {
  for (const [given, options, hasDate] of [
    [edition, {}, true],
    [edition, { expiry: "ttl" }, false],
    [undefined, {}, false],
  ] as const) {
    await withStore(
      async (kv, store) => {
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
      },
      { edition: given },
    );
  }
});

test("`simulate` gives the edition to all its clients", async () => {
  await assertRejected(() => simulate({ edition, seed: 1 } as never, async () => {}), "seed");
  for (const layout of [{}, { keyspace: { shards: 2 } }]) {
    await simulate({ nodes: 1, seeds: 1, edition, ...layout }, async (lab) => {
      for (const { kv } of [lab, ...lab.nodes])
        await assertRejected(() => kv.get("k", 1 as never), "options");
    });
  }
});

test("without the edition, a write whose date is long past gets one warning", async () => {
  for (const given of [undefined, edition]) {
    const { kv, warnings } = clientWith({ edition: given });
    await kvErrorOf(kv.put("k", "v", { expiresAt: Date.now() }));
    assert.equal(warnings, []);
    const record = { expiresAt: new Date("2020-01-01") };
    for (const store of [kv, kv.typed(json())]) {
      await kvErrorOf(store.put("k", "v", record));
      await kvErrorOf(store.update("k", () => "v", record));
    }
    const expected = given ? [] : ["kv: put deletes its key", "kv: update deletes its key"];
    assert.equal(
      warnings.map((each) => each.split(",")[0]),
      expected,
    );
  }
});

test("without the edition, a second argument that narrows a deletion gets one warning", async () => {
  const { kv, warnings } = clientWith({});
  const shared = { prefix: "app/", limit: 5 };
  await kvErrorOf(kv.deleteRange(shared, shared));
  assert.equal(warnings, []);
  await kvErrorOf(kv.typed(text, shared.prefix).deleteRange({}, shared));
  assert.equal(
    warnings.map((each) => each.split(",")[0]),
    ["kv: deleteRange obeys `prefix` in its second argument"],
  );
});

test.run();
