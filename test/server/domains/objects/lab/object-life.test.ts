/** `kv.objects`: lists, pages of rows, pending calls, and the deletion of an object. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client, Operation } from "../../../../../client/client.ts";
import {
  callWrites,
  deletionPlace,
  objectDeletionOf,
  type CallPlace,
  type StoredCall,
} from "../../../../../client/objects/call-rows.ts";
import type { RowsOptions } from "../../../../../client/objects/kind.ts";
import { object } from "../../../../../client/objects/object.ts";
import { purgeSlice } from "../../../../../client/objects/purge.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { relayedClient } from "../../../../lab/relayed-client.ts";

const book = object(
  "book",
  { pages: 0 },
  {
    write({ state, rows }, keys: string[]) {
      for (const key of keys) rows.set(key, ++state.pages);
    },
    keys: ({ rows }, options: RowsOptions) => rows.list(options),
    /** The two numbers differ if the object has come half back. */
    sizes: ({ state, rows }) => [state.pages, rows.list().length],
    burn: (self) => self.delete(),
    lend: (self, delay: string) => self.expire(delay),
  },
);

const layouts = [
  ["without shards", { nodes: 1, seeds: 1 }],
  ["with shards", { nodes: 1, seeds: 1, keyspace: { shards: 3 } }],
] as const;

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

async function write(kv: Client, operations: readonly Operation[]): Promise<void> {
  for (let at = 0; at < operations.length; at += 120) {
    await kv
      .txn()
      .do(...operations.slice(at, at + 120))
      .commit();
  }
}

const alarmOf = (id: string, name: string): CallPlace => ({
  kind: "book",
  id,
  type: "alarm",
  name,
});
const later: StoredCall = { at: 4e12, method: "write", args: [[]] };
const storing = (place: CallPlace, after = later) =>
  callWrites(place, { before: null, after, delayMs: after.isFailed ? 0 : 3_600_000 });

/** Stores an object as its methods would, with an expiry. */
function fill(
  kv: Client,
  id: string,
  { rows, alarms }: { rows: number; alarms: number },
): Promise<void> {
  return write(kv, [
    { op: "put", key: `book/${id}`, value: `{"pages":${rows}}` },
    ...Array.from(
      { length: rows },
      (_, at) => ({ op: "put", key: `book/${id}/${at}`, value: "1" }) as const,
    ),
    ...Array.from({ length: alarms }, (_, at) => storing(alarmOf(id, `${at}`))).flat(),
    ...storing(deletionPlace("book", id), { ...later, method: "", args: [] }),
  ]);
}

/** Deletes an object that `fill` has stored, and takes no step. */
async function entomb(kv: Client, id: string): Promise<void> {
  const pending = await all(kv.objects(book).pending(id));
  const expiry = pending.find(({ type }) => type === "deletion") ?? null;
  const place = deletionPlace("book", id);
  await write(kv, callWrites(place, { before: expiry, after: null }));
  await write(kv, objectDeletionOf(place, Date.now()));
}

for (const [layout, options] of layouts) {
  test(`${layout}: a deletion leaves no key of the object, and all keys of others and of messages`, () =>
    simulate(options, async ({ kv }) => {
      for (const id of ["a-", "a0"]) await fill(kv, id, { rows: 2, alarms: 1 });
      await write(kv, storing({ kind: "book", id: "a", type: "message", name: "1" }));
      const others = await all(kv.keys());
      await fill(kv, "a", { rows: 2_000, alarms: 130 });
      await kv.put("book///{book/a}/alarm/unreadable", "?");
      // Two callers take steps at the same time.
      await Promise.all([kv.objects(book).delete("a"), kv.objects("book").delete("a")]);
      await kv.objects(book).delete("never written");
      assert.equal(await all(kv.keys()), others);
    }));

  test(`${layout}: a list has each object once, and neither rows nor deleted objects`, () =>
    simulate(options, async (lab) => {
      const { kv } = lab;
      const ids = [
        "a",
        "a!",
        "a-b",
        "a0",
        "b",
        "ü",
        ...Array.from({ length: 600 }, (_, at) => `n${at}`),
      ].sort();
      const put = (key: string, value = '{"more":1}') =>
        ({ op: "put", key: `book/${key}`, value }) as const;
      await Promise.all(ids.map((id) => write(kv, [put(id), put(`${id}/row`)])));
      await fill(kv, "a1", { rows: 1, alarms: 1 });
      await entomb(kv, "a1");
      await kv.put("book/a2", "no state");
      await kv.put("books/a", "{}");
      const books = kv.objects(book);
      const listed = await all(books.list());
      assert.equal(
        listed.map(({ id }) => id),
        ids,
      );
      const revision = (await kv.get("book/a"))?.revision;
      assert.equal(listed[0], { id: "a", state: { pages: 0, more: 1 }, revision });
      assert.equal((await all(kv.objects("book").list({ limit: 1 })))[0]?.state, { more: 1 });
      for (const [at, after] of ids.slice(0, 6).entries()) {
        const page = await all(books.list({ after, limit: 1 }));
        assert.equal(
          page.map(({ id }) => id),
          [ids[at + 1]],
        );
      }
      assert.equal([await all(books.list({ limit: 0 })), await all(books.rows("a1"))], [[], []]);
    }));

  test(`${layout}: failed calls of all objects are listed, and can be retried or discarded once`, () =>
    simulate(options, async ({ kv }) => {
      const failed = { ...later, attempt: 6, error: "no", isFailed: true } as const;
      for (let at = 0; at < 70; at++)
        await write(kv, storing(alarmOf(`${at}`, "x"), { ...failed, at }));
      await write(kv, storing(alarmOf("0", "y")));
      // An index key whose record has changed since.
      await kv.put("book///failed.00000000000001{book/0}/alarm/y", "{}");
      const books = kv.objects(book);
      const calls = await all(books.failed());
      assert.equal(
        calls.map(({ id }) => Number(id)),
        [...Array(70).keys()],
      );
      const [first, second] = calls;
      assert.ok(first && second);
      const startMs = Date.now();
      assert.equal(
        [await books.retry(first), await books.retry(first), await books.discard(first)],
        [true, false, false],
      );
      assert.equal([await books.discard(second), await books.retry(second)], [true, false]);
      assert.is((await all(books.failed())).length, 68);
      const [retried, waiting] = await all(books.pending("0"));
      assert.equal(
        [retried?.at, retried?.attempt, retried?.isFailed],
        [startMs, undefined, undefined],
      );
      assert.ok(waiting && (await books.retry(waiting)));
      assert.equal(
        { ...(await all(books.pending("0")))[1], revision: 0 },
        { ...waiting, revision: 0 },
      );
      assert.equal(await all(books.pending("1")), []);
    }));
}

for (const [layout, options] of layouts) {
  test(`${layout}: no call sees half an object, while it is deleted and leaders lose their power`, () =>
    simulate({ ...options, nodes: 3, objects: [book] }, async (lab) => {
      const sizes: number[][] = [];
      const one = () => lab.get(book, "a");
      const steps: readonly (() => Promise<unknown>)[] = [
        () => one().write([`${lab.random()}`, `${lab.random()}`]),
        () => lab.kv.object(book, "a").write([`${lab.random()}`]),
        async () => sizes.push(await one().sizes()),
        async () => sizes.push(await lab.kv.object(book, "a").sizes()),
        () => lab.kv.objects(book).delete("a"),
        () => one().burn(),
      ];
      const calls = lab.times(steps.length, async (at) => {
        for (let cycle = 0; cycle < 15; cycle++) {
          // A call is rejected if its node dies.
          await steps[at]?.().catch(() => {});
          await lab.sleep(40 * lab.random());
        }
      });
      await lab.sleep(200 * lab.random());
      const { leader } = "keyspace" in options ? lab.shardOf("book/a") : lab;
      leader.kill();
      await lab.sleep("500ms");
      leader.start();
      await calls;
      assert.equal(
        sizes.filter(([pages, rows]) => pages !== rows),
        [],
      );
      assert.ok(sizes.some(([pages]) => pages !== 0));
      await lab.kv.objects(book).delete("a");
      assert.equal(await all(lab.kv.keys()), []);
    }));

  test(`${layout}: a service removes an object that expires, and one whose deleting process has died`, () =>
    simulate({ ...options, objects: [book] }, async (lab) => {
      const { kv } = lab;
      await fill(kv, "left", { rows: 5, alarms: 45 });
      await fill(kv, "lent", { rows: 1_001, alarms: 2 });
      await lab.get(book, "lent").lend("2s");
      await entomb(kv, "left");
      await lab.sleep("1900ms");
      assert.equal(await lab.get(book, "lent").sizes(), [1_001, 1_001]);
      assert.equal(
        (await all(kv.keys())).filter((key) => !key.includes("lent")),
        [],
      );
      await lab.sleep("300ms");
      assert.equal(await all(kv.keys()), []);
    }));
}

test("a process that stalls at any step of a purge deletes nothing of the next object with this id", () =>
  simulate({ nodes: 1, seeds: 1 }, async ({ kv }) => {
    for (const stallsAt of [2, 3]) {
      const id = `${stallsAt}`;
      await fill(kv, id, { rows: 3, alarms: 0 });
      await entomb(kv, id);
      let [commits, keys] = [0, [] as string[]];
      const txn = () => {
        const transaction = kv.txn();
        const commit = transaction.commit.bind(transaction);
        const stalling = async () => {
          if (++commits === stallsAt) {
            assert.ok(await purgeSlice(kv, "book", id));
            await kv.object(book, id).write(["new"]);
            keys = await all(kv.keys());
          }
          return commit();
        };
        return Object.assign(transaction, { commit: stalling });
      };
      assert.not(await purgeSlice({ txn }, "book", id));
      assert.ok(await purgeSlice({ txn }, "book", id));
      assert.ok(keys.includes(`book/${id}/new`));
      assert.equal(await all(kv.keys()), keys);
    }
  }));

test("the rows that `kv.delete` of the state has left are removed too", () =>
  simulate({ nodes: 1, seeds: 1, objects: [book] }, async (lab) => {
    await lab.get(book, "a").write(["x"]);
    await lab.kv.delete("book/a");
    await lab.kv.objects(book).delete("a");
    assert.equal(await lab.get(book, "a").keys({}), []);
  }));

test("a method that finds rows without a state keeps them, and one warning names the remedy", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const { kv, warnings } = relayedClient(lab);
    const [a, b] = [kv.object(book, "a"), kv.object(book, "b")];
    await Promise.all([a.write(["x"]), b.write(["x"])]);
    assert.equal(await a.sizes(), [1, 1]);
    await kv.objects(book).delete("a");
    assert.equal(await a.sizes(), [0, 0]);
    assert.equal(warnings, []);

    await kv.delete("book/b");
    assert.equal(await b.sizes(), [0, 1]);
    assert.equal(await b.sizes(), [0, 1]);
    assert.is(warnings.length, 1);
    assert.match(warnings.join(), /book\/b has rows but no state.*`objects\(kind\)\.delete\(id\)`/);
  }));

test("rows are those that a method lists, and there may be more than 10,000", () =>
  simulate({ nodes: 1, seeds: 1 }, async ({ kv }) => {
    const [one, books] = [kv.object(book, "one"), kv.objects(book)];
    await one.write(["a", "b", "bb", "c/d", "e"]);
    const lists: readonly RowsOptions[] = [
      ...[
        {},
        { limit: 0 },
        { start: "b", end: "e" },
        { start: "e", end: "a" },
        { prefix: "b", start: "d" },
      ],
      ...[
        { after: "b", limit: 2 },
        { after: "az", limit: 2 },
        { after: "e", reverse: true, limit: 2 },
        { prefix: "b", after: "b" },
      ],
    ];
    for (const options of lists)
      assert.equal(await all(books.rows("one", options)), await one.keys(options));
    await fill(kv, "large", { rows: 10_001, alarms: 0 });
    assert.is((await all(books.rows("large"))).length, 10_001);
    const list = kv.list.bind(kv);
    const limits: unknown[] = [];
    kv.list = (options) => (limits.push(options?.limit), list(options));
    assert.is((await all(books.list())).length, 2);
    assert.equal(limits, [1_000], "a list of the objects skips their rows");
  }));

test("a wrong kind, id, limit or call is rejected, and nothing is changed", () =>
  simulate({ nodes: 1, seeds: 1 }, async ({ kv }) => {
    await fill(kv, "a", { rows: 1, alarms: 1 });
    const before = await all(kv.list());
    const books = kv.objects(book);
    const [call] = await all(books.pending("a"));
    assert.ok(call);
    const wrong: readonly (readonly [() => unknown, string])[] = [
      [() => kv.objects("book/a"), "cannot be the name of a kind"],
      [() => kv.objects(undefined as never), "cannot be the name of a kind"],
      [() => books.delete(""), "is not an id"],
      [() => books.delete("a/0"), "is not an id"],
      [() => books.rows(undefined as never).next(), "is not an id"],
      [() => books.list({ limit: -1 }).next(), "`limit`"],
      [() => books.discard(undefined as never), "not a pending call of book"],
      [() => kv.objects("other").retry(call), "not a pending call of other"],
    ];
    for (const [attempt, text] of wrong) {
      const { code, message } = await kvErrorOf((async () => attempt())());
      assert.is(code, "bad_request");
      assert.match(message, text);
    }
    const aborted = await kvErrorOf(books.delete("a", { signal: AbortSignal.abort() }));
    assert.equal([aborted.code, aborted.outcome], ["aborted", "not_applied"]);
    assert.equal(
      (await all(kv.list())).map(({ revision }) => revision),
      before.map(({ revision }) => revision),
    );
  }));

test("a deletion changes nothing if the rows of an object cannot have its shard key", () =>
  simulate({ nodes: 1, seeds: 1, keyspace: { shards: 2, shardDepth: 3 } }, async ({ kv }) => {
    await kv.put("book/a", "{}");
    const { code, outcome } = await kvErrorOf(kv.objects(book).delete("a"));
    const left = (await all(kv.list({ prefix: "book/" }))).map((entry) => entry.text());
    assert.equal([code, outcome, left], ["cross_shard", "not_applied", ["{}"]]);
  }));

test("no response of a deletion has a row, because it is stored with its idempotency key", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    await lab.kv.put("book/a/0", "x".repeat(50_000));
    const sizes: number[] = [];
    const { kv } = relayedClient(lab, async (_request, send) => {
      const response = await send();
      sizes.push((await response.clone().text()).length);
      return response;
    });
    await kv.objects(book).delete("a");
    assert.ok(Math.max(...sizes) < 2_000, sizes.join());
    assert.equal(await all(lab.kv.keys()), []);
  }));

test.run();
