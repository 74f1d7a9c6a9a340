/** An equality or a prefix that is unset by mistake never widens a read. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { json, text, type Client } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { checkOptions } from "../../client/requests/option-checks.ts";
import { kvErrorOf } from "./errors.ts";
import { withStore } from "./store.ts";

type Read = (kv: Client, given: never) => unknown;

const usersOf = (kv: Client) => kv.typed(json<{ token?: string; team: string }>(), "user/");
const byTeamOf = (kv: Client) => usersOf(kv).index(["team"]);
const byTokenOf = (kv: Client) => usersOf(kv).index(["token"], { unique: true });

const story = (name: string, run: (kv: Client) => Promise<void>): void =>
  test(name, () =>
    withStore(async (kv) => {
      await usersOf(kv).put("admin", { team: "red" });
      await usersOf(kv).put("bob", { team: "red", token: "t" });
      await byTeamOf(kv).create();
      await byTokenOf(kv).create();
      await run(kv);
    }),
  );

async function assertRejected(read: () => unknown, field: string): Promise<string> {
  const error = await kvErrorOf((async () => read())());
  assert.equal([error.code, error.field], ["bad_request", field]);
  return error.message;
}

const shelf = object("shelf", {}, { list: ({ rows }, given: object) => rows.list(given) });

const prefixReads: Record<string, Read> = {
  "tx.list": (kv, given) => kv.transact((tx) => tx.list(usersOf(kv), given)),
  "objects.rows": (kv, given) => kv.objects(shelf).rows("1", given).toArray(),
  "rows.list": (kv, given) => kv.object(shelf, "1").list(given),
};

for (const [kind, storeOf] of Object.entries({
  plain: (kv: Client) => kv,
  typed: (kv: Client) => kv.typed(text, "user/") as unknown as Client,
})) {
  Object.assign(prefixReads, {
    [`a ${kind} list`]: (kv, given) => storeOf(kv).list(given).toArray(),
    [`a ${kind} listing of keys`]: (kv, given) => storeOf(kv).keys(given).toArray(),
    [`a ${kind} count`]: (kv, given) => storeOf(kv).count(given),
    [`a ${kind} mirror`]: async (kv, given) => (await storeOf(kv).mirror(given)).close(),
    async [`a ${kind} watch`](kv, given: object) {
      const changes = storeOf(kv).watch({ ...given, since: 1 });
      await changes.next();
      await changes.return();
    },
    [`a ${kind} range`]: (kv, given: object) =>
      storeOf(kv)
        .txn()
        .do({ op: "range", ...given })
        .commit(),
  } satisfies Record<string, Read>);
}

for (const [name, read] of Object.entries(prefixReads)) {
  story(`${name} rejects a prefix that is not set, and takes unset bounds`, async (kv) => {
    for (const given of [{ prefix: null }, { prefix: undefined, start: "a" }]) {
      // The arguments of a method are JSON, which has no undefined.
      if (name === "rows.list" && given.prefix === undefined) continue;
      assert.match((await kvErrorOf((async () => read(kv, given as never))())).message, "`prefix`");
    }
    for (const given of [
      { start: "a" },
      { prefix: "" },
      { prefix: "", start: undefined, end: undefined },
    ])
      await read(kv, given as never);
  });
}

story("series reject a prefix that is not set", async (kv) => {
  await assertRejected(() => kv.series.list(undefined as never).toArray(), "prefix");
  await assertRejected(() => kv.series.get({ prefix: undefined as never }), "prefix");
  assert.equal([await kv.series.list().toArray(), await kv.series.list("").toArray()], [[], []]);
  assert.equal((await kv.series.get({ prefix: "cpu/" })).series, {});
});

story("an adapter and the changes of objects reject a choice that is not set", async (kv) => {
  await assertRejected(() => keyvStore(kv, { prefix: undefined as never }), "prefix");
  await assertRejected(() => checkOptions("changes", { id: undefined }), "id");
  keyvStore(kv, {});
  checkOptions("changes", { since: undefined });
});

story("the watch of a key needs no prefix", async (kv) => {
  const changes = kv.watch({ key: "user/bob", prefix: undefined, since: 1 });
  assert.is((await changes.next()).value?.key, "user/bob");
  await changes.return();
});

const queries: Record<string, Read> = {
  list: (kv, given) => byTeamOf(kv).list(given).toArray(),
  keys: (kv, given) => byTeamOf(kv).keys(given).toArray(),
  first: (kv, given) => byTeamOf(kv).first(given),
  count: (kv, given) => byTeamOf(kv).count(given),
  "tx.list": (kv, given) => kv.transact((tx) => tx.list(byTeamOf(kv), given)),
};

for (const [name, query] of Object.entries(queries)) {
  story(`${name} of an index rejects an equality that is not set`, async (kv) => {
    for (const equals of [undefined, null, [undefined]]) {
      const message = await assertRejected(() => query(kv, { equals } as never), "equals");
      assert.not.match(message, "use null");
    }
    const unset = { start: undefined, end: undefined, startsWith: undefined, limit: undefined };
    for (const given of [{ equals: [] }, { ...unset, cursor: undefined }])
      assert.equal(await query(kv, given as never), await query(kv, {} as never));
  });
}

story("null names no key of a unique index, but lists and counts find it", async (kv) => {
  const byToken = byTokenOf(kv);
  await assertRejected(() => byToken.first({ equals: [null] }), "equals");
  await assertRejected(() => byToken.deleteMatches({ equals: [null] }), "equals");
  assert.equal(await byToken.keys({ equals: [null] }).toArray(), ["admin"]);
  assert.is(await byToken.count({ equals: [null] }), 1);
  assert.is((await byToken.first({ equals: ["t"] }))?.key, "bob");
  const plain = usersOf(kv).index(["token"]);
  await plain.create();
  assert.is((await plain.first({ equals: [null] }))?.key, "admin");
});

test.run();
