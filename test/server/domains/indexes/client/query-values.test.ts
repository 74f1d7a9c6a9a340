/** Queries of values that have objects and arrays, and of a store with another store under its keys. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, op } from "../../../../../client/client.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { withStore } from "../../../../client/store.ts";

test("an object or an array is not null, and has no order, group or sum", () =>
  withStore(async (kv) => {
    const Task = z.object({
      owner: z.object({ id: z.string() }).nullish(),
      tags: z.array(z.string()).nullable().default([]),
    });
    const [tasks, plain] = [kv.typed(Task, "t/"), kv.typed(json(), "t/")];
    await plain.put("a", { owner: { id: "ada" }, tags: ["bug"], n: "5" });
    await plain.put("b", { owner: null, tags: null, n: 2 });
    await plain.put("c", {});
    for (const isIndexed of [false, true]) {
      if (isIndexed) for (const field of ["owner", "n"]) await plain.index([field]).create();
      const counts = [
        tasks.count({ where: { owner: op.isNull() } }),
        tasks.count({ where: { tags: op.isNull() } }),
        plain.count({ where: { owner: op.isNotNull() } }),
      ];
      assert.equal(await Promise.all(counts), [2, 1, 1]);
      for (const [ask, message] of [
        [() => plain.totals({ by: "owner" }), /"t\/a".*`owner`.*`by`/],
        [() => plain.findMany({ orderBy: { owner: "asc" } }), /"t\/a".*`owner`.*`orderBy`/],
        [() => plain.totals({ sum: "n" }), /"t\/a".*`n`.*`sum`/],
      ] as const)
        assert.match((await kvErrorOf(ask())).message, message);
      assert.is((await plain.totals({ where: { KEY: op.not("a") }, sum: "n" }))[0]?.sum, 2);
    }
    assert.is(await plain.index(["owner"]).count({ equals: [null] }), 3);
    assert.equal(await tasks.updateMany({ where: { owner: op.isNull() } }, () => null), {
      count: 2,
    });
  }));

test("a nested key that the schema rejects fails a query, unless the query is flat", () =>
  withStore(async (kv) => {
    const Task = z.object({ org: z.string(), done: z.boolean().default(false) });
    const [tasks, where, flat] = [kv.typed(Task, "t/"), { done: false }, true];
    await tasks.put("1", { org: "a", done: false });
    await tasks.put("a/2", { org: "a", done: false });
    assert.is(await tasks.count({ where }), 2);
    await tasks.index(["done"]).create();
    for (const comment of [{ text: "hi" }, { done: false }]) {
      await kv.put("t/1/comment/1", comment);
      for (const ask of [
        () => tasks.count({ where }),
        () => kv.transact((tx) => tx.count(tasks, { where })),
      ])
        assert.match((await kvErrorOf(ask())).message, /"t\/1\/comment\/1".*`org`.*`flat`/);
    }
    assert.equal([await tasks.count({ where, flat }), await tasks.count({ flat })], [1, 1]);
    assert.is(await kv.transact((tx) => tx.count(tasks, { where, flat })), 1);
    await tasks.index(["org"], { flat }).create();
    const indexOf = async (isFlat: boolean) =>
      (await tasks.findMany({ where: { org: "a" }, flat: isFlat })).index;
    assert.equal([await indexOf(true), await indexOf(false)], [["org"], null]);
    assert.equal(await tasks.updateMany({ where, flat }, () => null), { count: 1 });
  }));

test("a key with the name of a queue's data is no phantom of a query through a unique index", () =>
  withStore(async (kv) => {
    const seats = kv.typed(json(), "t/");
    await seats.index(["show", "seat"], { unique: true }).create();
    for (const key of ["q/job/7.result", "q/due/00000000000001-a", "q/due/_limit"]) {
      let runs = 0;
      const count = await kv.transact(async (tx) => {
        const seen = await tx.count(seats, { where: { show: key } });
        if (runs++ === 0) await seats.put(key, { show: key });
        tx.put(kv.typed(json(), "seen/"), "count", seen);
        return seen;
      });
      assert.is(count, 1, key);
    }
  }));

test("long texts that begin alike sort by their ends", () =>
  withStore(async (kv) => {
    const notes = kv.typed(json<{ t: string }>(), "t/");
    for (const [key, end] of Object.entries({ 1: "c", 2: "a", 3: "b" }))
      await notes.put(key, { t: "x".repeat(300) + end });
    for (const isIndexed of [false, true]) {
      if (isIndexed) await notes.index(["t"]).create();
      const orderBy = { t: "asc" } as const;
      const first = await notes.findMany({ orderBy, limit: 1 });
      const rest = await notes.findMany({ orderBy, cursor: first.cursor });
      assert.is([...first.items, ...rest.items].map(({ key }) => key).join(), "2,3,1");
      assert.is((await notes.findFirst({ orderBy: { t: "desc" } }))?.key, "1");
    }
  }));

test("a sum or an order that would round integers is rejected", () =>
  withStore(async (kv) => {
    const store = kv.typed(json<{ n: number }>(), "t/");
    const numbers = {
      a: "9007199254740990",
      b: "1",
      c: "2",
      d: "9007199254740993",
      e: "-9007199254740992",
    };
    for (const [key, n] of Object.entries(numbers)) await kv.put(`t/${key}`, `{"n":${n}}`);
    const sumOf = (...keys: string[]) => store.totals({ where: { KEY: op.in(keys) }, sum: "n" });
    assert.is((await sumOf("a", "b"))[0]?.sum, Number.MAX_SAFE_INTEGER);
    for (const keys of ["abc", "de"])
      assert.is((await kvErrorOf(sumOf(...keys.split("")))).code, "too_large");
    assert.match((await kvErrorOf(store.findFirst({ orderBy: { n: "desc" } }))).message, "2^53");
    assert.is((await store.findFirst({ where: { n: op.gt(0) }, orderBy: { n: "asc" } }))?.key, "b");
  }));

test.run();
