/** Old and new code of one kind work together: changed schemas, nested fields, versions of the state, and missing kinds. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { connect, type PendingCall } from "../../../client/client.ts";
import { commitPlan, replacingCall } from "../../../client/objects/call-rows.ts";
import { object } from "../../../client/objects/object.ts";
import { simulate, type Lab } from "../../../lab/simulate.ts";
import { serve } from "../../../node/service/service.ts";
import { must } from "../../../server/base/assert.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { startMembers } from "../embedded-nodes.ts";
import { failureLine, scriptOn } from "./scripted-objects.ts";

const oldTill = object(
  "till",
  { cents: 0 },
  {
    deposit: ({ state }, cents: number, _by: "cash") => (state.cents += cents),
    tell: ({ send }, cents: unknown) => send("bank", "b")["deposit"]?.(cents),
  },
  { args: { deposit: [z.int(), z.enum(["cash"])] }, sendsTo: ["bank"] },
);

const newTill = object(
  "till",
  { cents: 0 },
  {
    deposit: ({ state }, cents: number, _by: "cash" | "card", _memo?: string) =>
      (state.cents += cents),
    pay({ send }, to: string): void {
      send(newTill, to).deposit(1, "card");
      send(newTill, to).deposit(2, "cash", "rent");
    },
  },
  { args: { deposit: [z.int(), z.enum(["cash", "card"]), z.string().optional()] } },
);

const bank = object(
  "bank",
  {},
  { deposit: (_, cents: number) => cents },
  { args: { deposit: [z.int()] } },
);

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

const pendingOf = (lab: Lab, kind: string, id: string): Promise<PendingCall[]> =>
  all(lab.kv.objects(kind).pending(id));

const one = { nodes: 1, seeds: 1 };

test("a message with new arguments waits for new code, and says so", () =>
  simulate({ ...one, objects: [oldTill] }, async (lab) => {
    await lab.kv.object(newTill, "a").pay("b");
    await lab.sleep("130s");
    const calls = await pendingOf(lab, "till", "b");
    assert.equal(
      calls.map(({ attempt, isFailed }) => [attempt, isFailed]),
      [
        [undefined, undefined],
        [undefined, undefined],
      ],
    );
    const errors = calls.map(({ error = "" }) => error).toSorted();
    assert.match(errors[0] ?? "", /^argument 2 of till.deposit: /);
    assert.is(errors[1], "argument 3 of till.deposit: the method takes 2 arguments");
    const { fire } = scriptOn(lab.kv, newTill);
    for (const call of calls) assert.is((await fire(call)).is, "done");
    assert.is((await lab.kv.get("till/b"))?.text(), '{"cents":3}');
  }));

test("a message that no schema of its sender has accepted fails at once, also on another shard", async () => {
  for (const keyspace of [{}, { keyspace: { shards: 2 } }]) {
    await simulate({ ...one, ...keyspace, objects: [oldTill, bank] }, async (lab) => {
      await lab.get(oldTill, "a").tell("five");
      await lab.sleep("3s");
      const [call] = await pendingOf(lab, "bank", "b");
      assert.equal([call?.attempt, call?.isFailed], [1, true]);
    });
  }
});

test("a message to a kind that no process serves says so, and does not fail", () =>
  simulate({ ...one, objects: [oldTill] }, async (lab) => {
    await lab.get(oldTill, "a").tell(5);
    await lab.sleep("50s");
    assert.is((await pendingOf(lab, "bank", "b"))[0]?.error, undefined);
    await lab.sleep("80s");
    const [call] = await pendingOf(lab, "bank", "b");
    assert.equal([call?.error, call?.isFailed], ["no process has the kind bank", undefined]);
    assert.is(call && (await scriptOn(lab.kv, bank).fire(call)).is, "done");
  }));

test("an alarm of a kind that no process has or sends to says so", () =>
  simulate({ ...one, objects: [oldTill] }, async (lab) => {
    // The search has to pass keys that belong to no kind, in groups and alone.
    await lab.times(300, (at) => lab.kv.put(at % 2 === 0 ? `a${at}` : `b/${at}`, ""));
    await lab.kv.object(euros, "a").later();
    await lab.sleep("5m");
    const [call] = await pendingOf(lab, "purse", "a");
    assert.equal([call?.error, call?.isFailed], ["no process has the kind purse", undefined]);
  }));

const newUser = object(
  "user",
  {
    prefs: { lang: "en", tags: [] as string[], logins: { count: 0 } },
    stock: { apple: 5, pear: 0 },
  },
  {
    tag: ({ state }, tag: string) => state.prefs.tags.push(tag),
    login: ({ state }) => ++state.prefs.logins.count,
    stock: ({ state }) => state.stock,
  },
);

test("a call that needs a new nested field gets it, and a deleted entry of a map stays deleted", () =>
  simulate(one, async ({ kv }) => {
    await kv.put("user/a", '{"prefs":{"lang":"de"},"stock":{}}');
    await kv.put("user/b", '{"prefs":{"lang":"de","logins":{}},"stock":{}}');
    assert.equal(await kv.object(newUser, "a").stock(), {});
    assert.is(await kv.object(newUser, "a").tag("x"), 1);
    assert.is(await kv.object(newUser, "b").login(), 1);
    assert.not("apple" in (await kv.object(newUser, "b").stock()));
  }));

test("the error for a nested number that is missing names its path", () =>
  simulate(one, async ({ kv }) => {
    const club = object(
      "club",
      { seats: [{ free: 5 }] },
      { book: ({ state }) => state.seats.forEach((seat) => seat.free--) },
    );
    await kv.put("club/a", '{"seats":[{"free":1},{}]}');
    assert.is(
      await failureLine(kv.object(club, "a").book()),
      "internal: the state of club/a contains NaN at `seats[1].free`, which JSON cannot hold",
    );
  }));

const euros = object(
  "purse",
  { euros: 0 },
  {
    add: ({ state }, by: number) => (state.euros += by),
    later: ({ alarms }) => alarms.set("later", { delay: 0 }, "add", 1),
  },
);

const cents = object(
  "purse",
  { cents: 0, limits: { daily: 500 } },
  {
    add: ({ state }, by: number) => (state.cents += 100 * by),
    later: ({ alarms }) => alarms.set("later", { delay: 0 }, "add", 1),
    state: ({ state }) => state,
  },
  {
    version: 2,
    migrate(stored: { euros: number }, from) {
      if (stored.euros < 0) throw new Error(`a debt of version ${from}`);
      return { cents: 100 * stored.euros };
    },
  },
);

test("a state is migrated once, at the next call, and readers get the migrated state", () =>
  simulate(one, async ({ kv }) => {
    await kv.object(euros, "a").add(3);
    const migrated = { cents: 300, limits: { daily: 500 } };
    assert.equal(await kv.object(cents, "a").state(), migrated);
    assert.equal((await all(kv.objects(cents).list()))[0]?.state, migrated);
    // The calls so far have only read, so the old code can still change the object.
    assert.is(await kv.object(euros, "a").add(1), 4);
    assert.equal(await Promise.all([1, 1].map((by) => kv.object(cents, "a").add(by))), [500, 600]);
    assert.is(await kv.object(cents, "a").add(1), 700);
    const stored = '["kv:version",2,{"cents":700,"limits":{"daily":500}}]';
    assert.is((await kv.get("purse/a"))?.text(), stored);
    assert.equal((await all(kv.objects("purse").list()))[0]?.state, { ...migrated, cents: 700 });
  }));

test("a kind with a version gets every nested field", () =>
  simulate(one, async ({ kv }) => {
    await kv.put("purse/a", '["kv:version",2,{"cents":1,"limits":{}}]');
    assert.equal(await kv.object(cents, "a").state(), { cents: 1, limits: { daily: 500 } });
  }));

test("old code leaves a newer state alone, and its alarms too", () =>
  simulate({ ...one, objects: [euros] }, async (lab) => {
    await lab.kv.object(cents, "a").later();
    const before = (await lab.kv.get("purse/a"))?.revision;
    const said =
      "purse/a has a state of version 2, and this code of purse has version 1; run the newer code";
    assert.is(await failureLine(lab.get(euros, "a").add(1)), `not_found: ${said}`);
    await lab.sleep("130s");
    const [call] = await pendingOf(lab, "purse", "a");
    assert.equal([call?.error, call?.attempt], [said, undefined]);
    assert.is((await lab.kv.get("purse/a"))?.revision, before);
    const [listed] = await all(lab.kv.objects(euros).list());
    assert.equal(listed?.state, { cents: 0, limits: { daily: 500 } });
  }));

test("a migration that fails changes nothing, and its object can still be deleted", () =>
  simulate(one, async ({ kv }) => {
    await kv.object(euros, "a").add(-1);
    const text =
      "`migrate` has failed for purse/a: a debt of version 1; the stored state is unchanged, so correct `migrate`";
    assert.is(await failureLine(kv.object(cents, "a").add(1)), text);
    assert.is(await failureLine(all(kv.objects(cents).list())), `internal: ${text}`);
    for (const migrate of [() => undefined, () => Promise.reject(new Error("nobody waits"))]) {
      const wrong = object(
        "purse",
        {},
        { get: () => 0 },
        { version: 2, migrate: migrate as never },
      );
      assert.match(
        await failureLine(kv.object(wrong, "a").get()),
        /`migrate` for purse\/a is not a state/,
      );
    }
    assert.is((await kv.get("purse/a"))?.text(), '{"euros":-1}');
    await kv.objects(cents).delete("a");
    assert.is(await kv.object(cents, "a").add(1), 100);
  }));

test("a wrong version or migration is rejected with the definition", () => {
  const defining = (options: object) => () => object("purse", {}, {}, options);
  for (const version of [0, 1.5, "2"])
    assert.throws(defining({ version }), /whole number from 1 on/);
  assert.throws(defining({ migrate: () => ({}) }), /from 2 on, because the kind has `migrate`/);
  assert.throws(defining({ version: 2, migrate: {} }), /is not a function/);
  assert.throws(defining({ version: 2, migrate: async () => ({}) }), /`migrate` of purse is async/);
});

scenario("a metric counts the calls that wait for code", async (scope) => {
  const { nodes } = await startMembers(scope, (each) => serve([euros], each));
  const [{ kv }] = nodes;
  await kv.object(cents, "a").later();
  const call = must((await all(kv.objects(cents).pending("a")))[0], "the alarm waits");
  await commitPlan(kv, replacingCall(call, { ...call, at: call.at - 120_000 }));
  await until("a node has counted the call", 30_000, async () => {
    const asked = nodes.map((node) => node.kv.request({ method: "GET", path: "/metrics" }));
    const texts = (await Promise.all(asked)).map(({ bytes }) => new TextDecoder().decode(bytes));
    return texts.join("").includes('kv_object_pending_waits_total{kind="purse"} 1\n');
  });
});

for (const keyspace of [{}, { keyspace: "tills" }]) {
  scenario(
    `a call reaches the one node whose code can run it, in ${keyspace.keyspace ?? "default"}`,
    async (scope) => {
      const { nodes, options } = await startMembers(scope, (each) =>
        serve([[newTill, cents], [oldTill, euros], []][(each.id ?? 0) - 1] ?? [], {
          ...each,
          ...keyspace,
        }),
      );
      const urls = [...String(options[0].cluster).matchAll(/\/([\d.:]+)/g)].map(
        ([, at]) => `http://${at}`,
      );
      if (keyspace.keyspace !== undefined) {
        const body = JSON.stringify({ name: keyspace.keyspace, shards: 4 });
        const request = { method: "POST", body, headers: { "Content-Type": "application/json" } };
        await until(
          "the keyspace is made",
          20_000,
          async () =>
            (await nodes[0].fetch(new Request("http://127.0.0.1/v1/keyspaces", request))).ok,
        );
      }
      for (const [at, url] of urls.entries()) {
        const kv = connect(url, keyspace);
        scope.onEnd(() => kv.close());
        for (const id of ["a", "b", "c", "d"]) {
          assert.is(await kv.remote(newTill, id).deposit(1, "card", "rent"), at + 1);
          await nodes[0].get(cents, id).add(1);
          assert.is(await kv.remote(cents, id).add(1), 200 * (at + 1));
          const wrong = kv.remote(newTill, id).deposit(0.5, "cash");
          assert.match(await failureLine(wrong), /^bad_request: argument 1 of till.deposit/);
        }
      }
    },
  );
}

test.run();
