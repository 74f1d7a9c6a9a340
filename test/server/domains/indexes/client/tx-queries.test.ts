/** Queries in `transact`, steps and `job.commit`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, op, type Client, type Tx } from "../../../../../client/client.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { withStore } from "../../../../client/store.ts";
import { Random } from "../../../../raft/random.ts";

const Seat = z.object({ show: z.string(), row: z.number().default(0) });
const seatsOf = (kv: Client) => kv.typed(json(Seat), "seat/");
const keysOf = (items: readonly { key: string }[]) => items.map(({ key }) => key);

for (const hasIndex of [false, true]) {
  const mode = hasIndex ? "with an index" : "without an index";

  test(`twelve racing bookings sell exactly three seats, ${mode}`, () =>
    simulate({ nodes: 3, seeds: 1 }, async (lab) => {
      if (hasIndex) await seatsOf(lab.kv).index(["show"]).create();
      const sold = await lab.times(12, (at) => {
        const { kv } = lab.nodes[at % 3] ?? lab;
        const [seats, where] = [seatsOf(kv), { show: "a" }];
        return kv.transact(async (tx) => {
          const count =
            at % 2
              ? await tx.count(seats, { where })
              : (await tx.findMany(seats, { where })).length;
          if (count < 3) tx.put(seats, `${at}`, { show: "a", row: at });
          return count < 3;
        });
      });
      assert.equal([sold.filter(Boolean).length, await seatsOf(lab.kv).count()], [3, 3]);
    }));

  test(`a query shows the writes of its transaction, which commits in its first run, ${mode}`, () =>
    withStore(async (kv) => {
      const [seats, random] = [seatsOf(kv), new Random(3)];
      if (hasIndex) await seats.index(["show", "row"]).create();
      // The nodes scan these keys, but they never match.
      await kv.put("seat/broken", "{");
      await kv.put("seat/old", { show: "a" });
      for (let round = 0; round < 40; round++) {
        const query = {
          where: random.pick([
            {},
            { show: "a" },
            { show: op.in(["a", "b"]), row: op.lt(2) },
            { show: "a", row: 0 },
          ]),
          orderBy: random.pick([[], [{ row: "asc" }], [{ row: "desc" }]] as const),
          limit: [1, 3][random.below(3)],
        };
        let runs = 0;
        const [found, first, count] = await kv.transact(async (tx) => {
          runs++;
          for (let writes = random.below(5); writes > 0; writes--) {
            const [key, show] = [`${random.below(12)}`, random.pick(["a", "a", "b", "c"])];
            if (random.below(3) === 0) tx.delete(seats, key);
            else tx.put(seats, key, { show, row: random.below(3) });
          }
          const { where, orderBy } = query;
          const items = await tx.findMany(seats, query);
          return [
            items,
            await tx.findFirst(seats, { where, orderBy }),
            await tx.count(seats, { where }),
          ] as const;
        });
        const items = (await seats.findMany(query)).items.map(({ key, value }) => ({ key, value }));
        assert.equal(JSON.stringify([found, first]), JSON.stringify([items, items[0]]));
        assert.equal([count, runs], [await seats.count({ where: query.where }), 1]);
      }
    }));
}

test("above 1,000 scanned keys, the error names the index, and with the index other keys cause no conflict", () =>
  withStore(async (kv) => {
    const seats = seatsOf(kv);
    await Promise.all(
      Array.from({ length: 1_001 }, (_, at) => seats.put(`${at}`, { show: `s${at % 2}`, row: at })),
    );
    const find = (tx: Tx) => tx.findMany(seats, { where: { row: 7 } });
    const { code, message, outcome } = await kvErrorOf(kv.transact(find));
    assert.equal([code, outcome], ["too_large", "not_applied"]);
    assert.match(message, /index.*row/);
    await seats.index(["row"]).create();
    let runs = 0;
    const { promise: hasRead, resolve: onRead } = Promise.withResolvers<void>();
    const other = hasRead.then(() => seats.put("8", { show: "other", row: 8 }));
    await kv.transact(async (tx) => {
      runs++;
      for (const { key } of await find(tx)) tx.delete(seats, key);
      onRead();
      await other;
    });
    assert.equal([runs, await seats.get("7")], [1, undefined]);
  }));

test("a query after a read that is out of date starts the function again", () =>
  withStore(async (kv) => {
    const [seats, counts] = [seatsOf(kv), kv.typed(json<number>(), "count/")];
    const { promise: hasRead, resolve: onRead } = Promise.withResolvers<void>();
    const other = hasRead.then(() =>
      kv.transact((tx) => {
        tx.put(counts, "a", 1);
        tx.put(seats, "1", { show: "a", row: 1 });
      }),
    );
    const seen = await kv.transact(async (tx) => {
      const count = await tx.get(counts, "a");
      onRead();
      await other;
      return [count, await tx.count(seats)];
    });
    assert.equal(seen, [1, 1]);
  }));

test("a found key keeps its hidden fields and its deadline, and counts as read for the guards", () =>
  withStore(async (kv) => {
    const seats = seatsOf(kv);
    await kv.put("seat/1", { show: "a", row: 1, note: "x" }, { ttl: "1h" });
    const raise = async (tx: Tx) => {
      for (const { key, value } of await tx.findMany(seats, { where: { show: "a" } }))
        tx.put(seats, key, { show: value.show, row: value.row + 1 });
    };
    await kv.transact(async (tx) => {
      await raise(tx);
      await raise(tx);
    });
    const stored = await kv.get("seat/1");
    assert.equal(stored?.json(), { show: "a", row: 3, note: "x" });
    assert.ok(stored?.ttlMs);
    const parallel = await kvErrorOf(kv.transact((tx) => Promise.all([raise(tx), raise(tx)])));
    assert.match(parallel.message, "would undo an earlier `put`");
    for (const [key, hasIndex] of [
      ["2", false],
      ["1", true],
    ] as const) {
      if (hasIndex) await seats.index(["show"]).create();
      const past = kv.transact(async (tx) => {
        await raise(tx);
        await seats.put(key, { show: "a", row: 9 });
      });
      assert.match((await kvErrorOf(past)).message, "would conflict with this write");
    }
  }));

test("wrong arguments, and a write that a query cannot show, fail the transaction", () =>
  withStore(async (kv) => {
    const seats = seatsOf(kv);
    for (const act of [
      (tx: Tx) => tx.findMany(seats, { where: { show: undefined as never } }),
      (tx: Tx) => tx.findMany(seats, { cursor: "x" } as never),
      (tx: Tx) => tx.findFirst(seats, { limit: 2 } as never),
      (tx: Tx) => tx.count({} as never),
      (tx: Tx) => tx.do({ op: "deleteRange", prefix: "seat/" }).findMany(seats),
    ]) {
      const { code, outcome } = await kvErrorOf(kv.transact<unknown>(act));
      assert.equal([code, outcome], ["bad_request", "not_applied"], String(act));
    }
  }));

test("a step and `job.commit` query too", () =>
  simulate({ nodes: 1, seeds: 1 }, async ({ kv }) => {
    const [seats, queue] = [seatsOf(kv), kv.jobs("bookings", json<string>())];
    await queue.add("a", { id: "1" });
    const { promise: found, resolve } = Promise.withResolvers<string[]>();
    void queue.work(async (job) => {
      const where = { show: job.value };
      await job.step("book", async (tx) => {
        tx.put(seats, "x", { ...where, row: await tx.count(seats, { where }) });
      });
      let keys: string[] = [];
      await job.commit(async (tx) => {
        tx.put(seats, "y", { ...where, row: 1 });
        keys = keysOf(await tx.findMany(seats, { where, orderBy: { row: "desc" } }));
      });
      resolve(keys);
    });
    assert.equal(await found, ["y", "x"]);
  }));

test("with shards, a query in a transaction needs a shard key", () =>
  simulate({ nodes: 1, seeds: 1, keyspace: { shards: 3, replicas: 1 } }, async ({ kv }) => {
    const ofHall = kv.typed(json(Seat), "seat/hall/");
    await ofHall.put("1", { show: "a", row: 1 });
    await kv.transact(async (tx) => {
      for (const { key } of await tx.findMany(ofHall)) tx.delete(ofHall, key);
    });
    assert.is(await ofHall.count(), 0);
    assert.is((await kvErrorOf(kv.transact((tx) => tx.count(seatsOf(kv))))).code, "cross_shard");
  }));

test.run();
