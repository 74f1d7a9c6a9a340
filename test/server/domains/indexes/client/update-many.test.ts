/** `updateMany` of a typed store. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import {
  connect,
  json,
  op,
  skip,
  type Client,
  type KvError,
} from "../../../../../client/client.ts";
import { progressName } from "../../../../../client/queries/finished-keys.ts";
import { shardKeyOf } from "../../../../../client/wire/shard-key.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { allOf, withStore } from "../../../../client/store.ts";

const Task = z.object({ org: z.string(), points: z.number() });
type Task = z.infer<typeof Task>;

const tasksOf = (kv: Client) => kv.typed(json(Task), "task/");
const where = { org: "a" };
const raise = (task: Task): Task => ({ ...task, points: task.points + 1 });
const keyAt = (at: number): string => String(at).padStart(4, "0");

async function fill(kv: Client, count: number, keyOf = keyAt): Promise<void> {
  const tasks = tasksOf(kv);
  await Promise.all(
    Array.from({ length: count }, (_, at) => tasks.put(keyOf(at), { org: "a", points: 0 })),
  );
}

/** The number of tasks for each number of points. */
async function pointsIn(kv: Client): Promise<Record<string, number>> {
  const totals = await tasksOf(kv).totals({ by: "points" });
  return Object.fromEntries(totals.map(({ value, count }) => [value, count]));
}

// These tests come first, because the timers of a `TestStore` would keep a simulation from skipping time.
for (const [mode, layout] of [
  ["without", {}],
  ["with", { keyspace: { shards: 3 } }],
] as const)
  test(`racing calls with one id change each key once, and the progress expires, ${mode} shards`, () =>
    simulate({ nodes: 3, seeds: 1, ...layout }, async (lab) => {
      await fill(lab.kv, 70, (at) => (at < 60 ? `${at % 3}/${at}` : `${at}`));
      const raiseAll = (kv: Client, id: string) => tasksOf(kv).updateMany({ where, id }, raise);
      const results = await Promise.all(lab.nodes.slice(1).map(({ kv }) => raiseAll(kv, "{a}/b")));
      assert.is(
        results.reduce((sum, { count }) => sum + count, 0),
        70,
      );
      assert.equal(
        [await raiseAll(lab.kv, "{a}/b"), await pointsIn(lab.kv)],
        [{ count: 0 }, { 1: 70 }],
      );
      assert.equal(await raiseAll(lab.kv, "other"), { count: 70 });
      assert.equal(await tasksOf(lab.kv).updateMany({ where }, raise), { count: 70 });
      const streams = () => allOf(lab.kv.streams({ prefix: "task/" }).list());
      assert.is((await streams()).length, mode === "with" ? 26 : 2);
      await lab.skip("8d");
      await lab.sleep("5s");
      assert.equal(await streams(), []);
    }));

test("400 tasks get a job each, and are then deleted", () =>
  withStore(async (kv) => {
    const [tasks, mails] = [tasksOf(kv), kv.jobs("mails", json<string>())];
    await fill(kv, 400);
    await tasks.put("other", { org: "b", points: 7 });
    const result = await tasks.updateMany({ where }, (task, tx, key) => {
      tx.add(mails, key);
      return raise(task);
    });
    assert.equal([result, await pointsIn(kv)], [{ count: 400 }, { 1: 400, 7: 1 }]);
    const jobs = await allOf(mails.list("due"));
    assert.equal(
      jobs.map(({ value }) => value).sort((a, b) => Number(a) - Number(b)),
      Array.from({ length: 400 }, (_, at) => keyAt(at)),
    );
    assert.equal(await tasks.updateMany({ where }, () => null), { count: 400 });
    assert.equal(await allOf(kv.keys({ prefix: "task/" })), ["task/other"]);
  }));

test("a batch that is too large is split", () =>
  withStore(async (kv) => {
    const mails = kv.jobs("mails", json<number>());
    await fill(kv, 40);
    const addJobs = (count: number) =>
      tasksOf(kv).updateMany({ where }, (task, tx) => {
        for (let at = 0; at < count; at++) tx.add(mails, at);
        return raise(task);
      });
    await addJobs(3);
    const { code, outcome } = await kvErrorOf(addJobs(64));
    assert.equal([code, outcome], ["too_large", "not_applied"]);
    assert.equal([await pointsIn(kv), (await allOf(mails.list("due"))).length], [{ 1: 40 }, 120]);
  }));

test("each transaction checks the filter again", () =>
  withStore(async (kv) => {
    const tasks = tasksOf(kv);
    await fill(kv, 40);
    const { promise: hasBegun, resolve } = Promise.withResolvers<void>();
    const other = hasBegun.then(async () => {
      for (const at of [3, 35]) await tasks.put(keyAt(at), { org: "b", points: 9 });
      return tasks.delete(keyAt(36));
    });
    const result = await tasks.updateMany({ where }, async (task) => {
      resolve();
      await other;
      return raise(task);
    });
    assert.equal([result, await pointsIn(kv)], [{ count: 37 }, { 1: 37, 9: 2 }]);
  }));

test("over several pages, no key is met that the function has moved in an index, or has created", () =>
  withStore(async (kv) => {
    const [tasks, count] = [tasksOf(kv), 1_040];
    await fill(kv, count);
    await tasks.index(["org", "points"]).create();
    assert.equal(await tasks.updateMany({ where, scanMax: 50 }, raise), { count });
    for (const id of [{}, { id: "rename" }]) {
      let calls = 0;
      await tasks.updateMany({ where, ...id }, (task, tx, key) => {
        assert.ok(++calls <= count);
        tx.put(tasks, `x${key}`, raise(task));
        return null;
      });
    }
    assert.equal(await pointsIn(kv), { 3: count });
  }));

test("a rewrite keeps a deadline and a removed field, unless the codec drops unknown fields", () =>
  withStore(async (kv) => {
    await kv.put("task/1", { org: "a", points: 0, old: true }, { ttl: "1h" });
    await tasksOf(kv).updateMany({ all: true }, raise);
    assert.equal((await kv.get("task/1"))?.json(), { org: "a", points: 1, old: true });
    const strict = kv.typed(json(Task, { unknownFields: "drop" }), "task/");
    await strict.updateMany({ all: true }, (task) => task);
    const entry = await kv.get("task/1");
    assert.equal([entry?.json(), entry?.ttlMs !== undefined], [{ org: "a", points: 1 }, true]);
  }));

test("no unset value widens the call, and an error after a batch has the outcome `unknown`", () =>
  withStore(async (kv) => {
    const tasks = tasksOf(kv);
    await fill(kv, 33);
    for (const options of [
      ...[{}, { where: {} }, { where: undefined }, { where: { org: skip } }, { all: false }],
      ...[{ all: true }, { limit: 1 }, { id: undefined }, { id: "" }, { id: 1 }].map((more) => ({
        where,
        ...more,
      })),
    ]) {
      const { code, outcome } = await kvErrorOf(tasks.updateMany(options as never, () => null));
      assert.equal([code, outcome], ["bad_request", "not_applied"], JSON.stringify(options));
    }
    for (const change of [undefined, () => {}])
      assert.is((await kvErrorOf(tasks.updateMany({ where }, change as never))).field, "change");
    assert.equal(await pointsIn(kv), { 0: 33 });
    await kv.put(`task/${keyAt(32)}`, { org: "a", points: "many" });
    const { code, key, outcome } = await kvErrorOf(tasks.updateMany({ where }, raise));
    assert.equal([code, key, outcome], ["undecodable", "task/0032", "unknown"]);
  }));

test("a call that stops midway tells its count, and how to change each other key once", () =>
  withStore(async (kv) => {
    const tasks = tasksOf(kv);
    await fill(kv, 70);
    await kv.put(`task/${keyAt(40)}`, { org: "a", points: "many" });
    const first = await kvErrorOf(tasks.updateMany({ where }, raise));
    assert.match(first.message, /has changed 32 keys.*op\.gte\("0032"\)/);
    await tasks.put(keyAt(40), { org: "a", points: 0 });
    const rest = ({ progress }: KvError) => ({
      where: { ...where, KEY: op.gte(progress?.from ?? "").notIn(progress?.passed ?? []) },
    });
    const cause = new Error("no mail");
    const second = await kvErrorOf(
      tasks.updateMany(rest(first), (task, _, key) =>
        key < "0069" ? raise(task) : Promise.reject(cause),
      ),
    );
    assert.equal([second.code, second.cause, second.progress?.count], ["aborted", cause, 32]);
    assert.equal(await tasks.updateMany(rest(second), raise), { count: 6 });
    assert.equal(await pointsIn(kv), { 1: 70 });
    await kv.put(`task/${keyAt(40)}`, { org: "a" });
    const withId = await kvErrorOf(tasks.updateMany({ where, id: "x" }, raise));
    assert.match(withId.message, /has changed 32 keys.*repeat the call with its `id`/);
  }));

for (const fault of ["a crash before", "a crash after", "a lost response of"])
  test(`with an id, each key changes once despite ${fault} each commit`, () =>
    withStore(async (kv, _, address) => {
      await fill(kv, 100);
      let [commits, calls] = [0, 0];
      for (let isDone = false; !isDone; calls++) {
        const program: Client = connect([address, address], {
          fetch: async (url, init) => {
            const body = await new Response(init.body).text();
            const fails =
              body.includes("appendStream") && (commits++ % 2 === 0 || fault === "a crash after");
            if (!fails || fault !== "a crash before") {
              const response = await fetch(url, init);
              if (!fails) return response;
              await response.arrayBuffer();
            }
            if (fault.includes("crash")) program.close();
            throw new TypeError("fetch failed");
          },
        });
        // The filter differs in each call, and matches the finished keys too.
        const options = { where: { points: op.lt(100 + calls) }, id: "raise" };
        isDone = await tasksOf(program)
          .updateMany(options, raise)
          .then(
            () => true,
            () => calls > 8,
          );
        program.close();
      }
      assert.equal([await pointsIn(kv), calls], [{ 1: 100 }, fault.includes("crash") ? 5 : 1]);
      assert.is(await kv.count({ prefix: "" }), 100);
    }));

test("the progress has the shard key of its transaction", () => {
  for (const [prefix, rest] of [
    ["", "a"],
    ["t/", "1"],
    ["t/a/", "1"],
    ["t/{", "a}/1"],
    ["t/", "a}"],
    ["t", "{a/b}"],
  ] as const) {
    const key = shardKeyOf(prefix + rest, 2);
    assert.is(shardKeyOf(progressName({ prefix, id: "{x}/y" }, { depth: 2, key }), 2), key);
  }
});

test.run();
