/** `kv/client/deno-kv`. `originals/deno-kv.long.test.ts` compares it with Deno's own database. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openKv } from "../../../../../client/adapters/deno-kv.ts";
import { connect } from "../../../../../client/client.ts";
import { enqueuedIn } from "../../../../../client/deno/enqueued.ts";
import { decodeV8 } from "../../../../../client/v8/reader.ts";
import { encodeV8 } from "../../../../../client/v8/writer.ts";
import { until } from "../../../../e2e/wait.ts";
import type { TestStore } from "../../../test-store.ts";
import { inKeyForm } from "../../jobs/state/key-form.ts";
import { withStore } from "../../../../client/store.ts";

type Database = Awaited<ReturnType<typeof openKv<library.Kv>>>;

const withDatabase = (run: (db: Database, store: TestStore) => Promise<void>): Promise<void> =>
  withStore(async (kv, store) => run(await openKv(library, kv), store));

async function errorOf(run: () => Promise<unknown>): Promise<unknown> {
  try {
    await run();
  } catch (error) {
    return error;
  }
  throw new Error("nothing was thrown");
}

test("a delay or pause outside the limits is a TypeError, and nothing is queued", () =>
  withDatabase(async (db, store) => {
    const monthMs = 30 * 86_400_000;
    for (const delay of [-100, Number.NaN, monthMs + 1]) {
      assert.instance(await errorOf(() => db.enqueue("x", { delay })), TypeError);
    }
    for (const backoffSchedule of [[1, 1, 1, 1, 1, 1], [-1], [3_600_001]]) {
      const error = await errorOf(() => db.enqueue("x", { backoffSchedule }));
      assert.instance(error, TypeError);
      assert.match((error as Error).message, "Invalid backoffSchedule");
    }
    assert.is(store.rows.size, 0);
    await db.enqueue("x", { delay: monthMs });
    db.close();
  }));

test("a write without space is a TypeError with the reason of the node", () =>
  withDatabase(async (db, store) => {
    store.isFull = true;
    const full = await store.put("a", new Uint8Array());
    assert.ok(!full.ok && full.code === "no_space");
    const error = await errorOf(() => db.set(["a"], 1));
    assert.instance(error, TypeError);
    assert.is((error as Error).message, full.detail);
    db.close();
  }));

test("a value is tried again for a minute and a half, unless the program says otherwise", () =>
  withDatabase(async (db, store) => {
    const pauses = (): (readonly number[])[] =>
      [...inKeyForm(store.rows)]
        .filter(([key]) => key.includes("/job/"))
        .map(([, { value }]) => enqueuedIn(value).pausesMs);
    await db.enqueue("x");
    assert.equal(pauses(), [[100, 1_000, 5_000, 30_000, 60_000]]);
    db.close();
  }));

test("a closed database has no listeners", () =>
  withDatabase(async (db) => {
    db.close();
    const error = await errorOf(() => db.listenQueue(() => {}));
    assert.is((error as Error).message, "Queue already closed");
  }));

test("a listing in reverse has the keys below a prefix, and not the prefix itself", () =>
  withDatabase(async (db) => {
    for (const key of [["a"], ["a", new Uint8Array()], ["a", "b"], ["a", "c"]])
      await db.set(key, 1);
    const count = async (selector: library.KvListSelector): Promise<number> => {
      let found = 0;
      for await (const _ of db.list(selector, { reverse: true })) found++;
      return found;
    };
    assert.is(await count({ prefix: ["a"] }), 3);
    assert.is(await count({ prefix: ["a"], end: ["a", "c"] }), 2);
    assert.is(await count({ prefix: ["a"], start: ["a", "b"] }), 2);
    assert.is(await count({ prefix: [] }), 4);
    assert.instance(await errorOf(() => count({ prefix: ["a"], end: ["b"] })), TypeError);
    db.close();
  }));

const keysIn = async (listing: AsyncIterable<{ readonly key: unknown }>): Promise<unknown[]> => {
  const keys: unknown[] = [];
  for await (const { key } of listing) keys.push(key);
  return keys;
};

test("a listing without entries ends with an empty cursor", () =>
  withDatabase(async (db) => {
    const listing = db.list({ prefix: ["none"] });
    assert.equal([await keysIn(listing), listing.cursor], [[], ""]);
  }));

test("a listing can be left with `return`, as a listing of the library can", () =>
  withDatabase(async (db) => {
    assert.equal(await db.list({ prefix: ["a"] }).return?.(), { done: true, value: undefined });
  }));

test("`throw` ends a listing, as it ends a listing of the library", () =>
  withDatabase(async (db) => {
    await db.set(["a", 1], 1);
    const [listing, reason] = [db.list({ prefix: ["a"] }), new Error("enough")];
    assert.is(await errorOf(async () => listing.throw?.(reason)), reason);
    assert.equal(await listing.next(), { done: true, value: undefined });
  }));

test("a database, an operation and a listing work through a `Proxy`, an heir and a copy", () =>
  withDatabase(async (real) => {
    const wrappers = [
      <T extends object>(target: T): T => new Proxy(target, {}),
      <T extends object>(target: T): T => Object.create(target) as T,
    ];
    for (const [at, wrap] of wrappers.entries()) {
      const db = wrap(real);
      const operation = wrap(db.atomic());
      assert.is(operation.set(["a"], at), operation);
      await operation.commit();
      assert.is((await db.get(["a"])).value, at);
      const listing = wrap(db.list({ prefix: [] }));
      assert.equal([await keysIn(listing), listing.cursor], [[["a"]], ""]);
    }
    const { atomic, list, close } = { ...real } as Pick<Database, "atomic" | "list" | "close">;
    await atomic().set(["b"], 1).commit();
    assert.equal(await keysIn(list({ prefix: [] })), [["a"], ["b"]]);
    close();
    assert.instance(await errorOf(() => real.get(["a"])), Error);
  }));

test("a listing continues at a cursor of the library, which reads the same keys and values", () =>
  withStore(async (kv, _store, address) => {
    const db = await openKv(library, kv);
    for (const name of ["a", "b", "c"]) await db.set(["k", name], new library.KvU64(1n));
    const options = { implementation: "remote", accessToken: "any", encodeV8, decodeV8 } as const;
    const listing = (await library.openKv(`http://${address}`, options)).list({ prefix: ["k"] });
    assert.equal((await listing.next()).value, await db.get(["k", "a"]));
    const rest = await keysIn(db.list({ prefix: ["k"] }, { cursor: listing.cursor }));
    assert.equal(rest, [
      ["k", "b"],
      ["k", "c"],
    ]);
  }));

test("calls of `next` that do not wait for each other get each entry once", () =>
  withDatabase(async (db) => {
    for (const at of [1, 2, 3]) await db.set([at], at);
    const listing = db.list({ prefix: [] }, { batchSize: 2 });
    const results = await Promise.all([1, 2, 3, 4].map(() => listing.next()));
    assert.equal(
      results.map(({ value }) => value?.value),
      [1, 2, 3, undefined],
    );
  }));

test("keys and values count as they were at the call", () =>
  withDatabase(async (db) => {
    const [part, bytes, list] = [Uint8Array.of(0), Uint8Array.of(0), [0]];
    const key = ["k", part];
    const operation = db.atomic();
    const writes = [1, 2].map((at) => {
      part[0] = bytes[0] = list[0] = at;
      operation.set([...key, "list"], list).set([...key, "bytes"], bytes);
      return db.set(key, bytes);
    });
    part[0] = bytes[0] = list[0] = 9;
    await Promise.all([...writes, operation.commit()]);
    part[0] = 1;
    const [one, many] = [db.get(key), db.getMany([key])];
    const [listing, events] = [db.list({ prefix: key }), db.watch([key]).getReader()];
    part[0] = 9;
    key.pop();
    const entries = [await one, (await many)[0], (await events.read()).value?.[0]];
    for (const entry of entries)
      assert.equal([entry?.key, entry?.value], [["k", Uint8Array.of(1)], Uint8Array.of(1)]);
    const values = [(await listing.next()).value?.value, (await listing.next()).value?.value];
    assert.equal(values, [Uint8Array.of(1), [1]]);
    db.close();
  }));

test("calls on one key take effect in the order in which they were made", () =>
  withStore(async (_kv, _store, address) => {
    let isFirst = true;
    using kv = connect(address, {
      // The first write has to be sent again, so later requests could overtake it.
      fetch: async (url, init) => {
        if (!url.endsWith("/atomic_write") || !isFirst) return fetch(url, init);
        isFirst = false;
        return new Response("not now", { status: 503 });
      },
    });
    const db = await openKv(library, kv);
    const [, first, , second] = await Promise.all([
      db.set(["k"], 1),
      db.get(["k"]),
      db.set(["k"], 2),
      db.get(["k"]),
    ]);
    assert.equal([first.value, second.value], [1, 2]);
  }));

test("an undelivered value is stored as it was queued, whatever the handler has done to it", () =>
  withDatabase(async (db) => {
    const events = db.watch([["lost"]]).getReader();
    await events.read();
    await db.enqueue({ tries: 0 }, { backoffSchedule: [], keysIfUndelivered: [["lost"]] });
    const listening = db.listenQueue((value) => {
      Object.assign(value as object, { tries: 1 });
      throw new Error("this handler fails on purpose");
    });
    assert.equal((await events.read()).value?.[0].value, { tries: 0 });
    db.close();
    await listening;
  }));

test("an undelivered value without keys stays as a failed job, which can be retried", () =>
  withStore(async (kv) => {
    const db = await openKv(library, kv);
    const queue = kv.jobs("deno/");
    await db.enqueue("a", { backoffSchedule: [0] });
    const { promise: delivered, resolve } = Promise.withResolvers<unknown>();
    let tries = 0;
    const listening = db.listenQueue((value) => {
      if (++tries <= 2) throw new Error("this handler fails on purpose");
      resolve(value);
    });
    await until("the job has failed", 5_000, async () => (await queue.status()).failed === 1);
    const [failed] = await Array.fromAsync(queue.list("failed"));
    assert.match(String(failed?.error), "on purpose");
    await queue.retryFailed();
    assert.is(await delivered, "a");
    db.close();
    await listening;
  }));

test("integers of the library are integers, also if only its `openKv` is passed", () =>
  withStore(async (kv) => {
    const db = await openKv({ openKv: library.openKv }, kv);
    await db.set(["n"], new library.KvU64(5n));
    await db.atomic().sum(["n"], 1n).commit();
    assert.equal((await db.get(["n"])).value, new library.KvU64(6n));
  }));

test("a name that is no name of a database is rejected", () =>
  withStore(async (kv) => {
    for (const database of [".", "..", "a/b", "x".repeat(65)]) {
      assert.match(
        String(await errorOf(() => openKv(library, kv, { database }))),
        "is not the name",
      );
    }
  }));

test("a slow reader of a watch gets the newest value without all values before it", () =>
  withDatabase(async (db) => {
    const [slow, fast] = [db.watch([["k"]]).getReader(), db.watch([["k"]]).getReader()];
    await Promise.all([slow.read(), fast.read()]);
    for (let value = 1; value <= 30; value++) {
      await db.set(["k"], value);
      await fast.read();
    }
    let events = 1;
    while ((await slow.read()).value?.[0].value !== 30) events++;
    assert.ok(events < 15, `${events} events`);
    db.close();
  }));

test.run();
