/** A transaction's function that reads through the client instead of `tx` is still serializable. Healthy programs run as before. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, op, type Client } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { simulate } from "../../lab/simulate.ts";
import { startWorker, story, taken } from "../server/domains/jobs/lab/job-scene.ts";
import { elsewhere, rejection } from "./relayed-client.ts";

const seat = z.object({ show: z.string(), isPaid: z.boolean().default(false) });
const seatsOf = (kv: Client) => kv.typed(seat, "seat/");
const numbersOf = (kv: Client) => kv.typed(json<number>(), "n/");
const putMany = (kv: Client, count: number) =>
  Promise.all(Array.from({ length: count }, (_, at) => numbersOf(kv).put(String(at), at)));

type Seats = ReturnType<typeof seatsOf>;
const names = ["a", "b", "c", "d"];
const found = (entries: unknown[]): number => entries.filter(Boolean).length;

/** Each counts the sold seats. */
const reads: Record<string, (seats: Seats, kv: Client) => Promise<number>> = {
  get: async (seats) => found(await Promise.all(names.map((name) => seats.get(name)))),
  getMany: async (seats) => found(await seats.getMany(names)),
  list: async (seats) => (await seats.list({ limit: 3 }).toArray()).length,
  count: (seats) => seats.count(),
  "newest two": async (seats) => (await seats.list({ limit: 2, reverse: true }).toArray()).length,
  "inner transaction": (seats, kv) => kv.transact((tx) => tx.count(seats)),
  findMany: async (seats) => (await seats.findMany({ where: { show: "x" } })).items.length,
  "count of a query": (seats) => seats.count({ where: { show: op.in(["x"]) } }),
  "list of an index": async (seats) =>
    (
      await seats
        .index(["show"])
        .list({ equals: ["x"] })
        .toArray()
    ).length,
  "count of an index": (seats) => seats.index(["show"]).count({ equals: ["x"] }),
  "index with a default": (seats) => seats.index(["isPaid"]).count({ equals: [false] }),
};

story("racing bookings sell two seats, whichever read counts them", async ({ kv }) => {
  const seats = seatsOf(kv);
  for (const field of ["show", "isPaid"] as const) await seats.index([field]).create();
  for (const [kind, sold] of Object.entries(reads)) {
    const book = (name: string) =>
      kv.transact(async (tx) => {
        if ((await sold(seats, kv)) < 2) tx.put(seats, name, { show: "x", isPaid: false });
      });
    await Promise.all(names.map(book));
    assert.is((await seats.deleteRange({ all: true })).deleted, 2, kind);
  }
});

story("the commit of a job repeats after a change, and a step does not", async ({ kv }) => {
  const [n, jobs] = [numbersOf(kv), kv.jobs("q", json<number>(), json<number>())];
  let runs = 0;
  const readAndChange = async (): Promise<number> => {
    await n.get("a");
    if (++runs === 1) await elsewhere(() => n.incr("a"));
    return runs;
  };
  await jobs.add(0);
  assert.is(await (await taken(jobs)).commit(readAndChange), 2);
  runs = 0;
  startWorker(jobs, (job) => job.step("pay", readAndChange));
  assert.is(await (await jobs.add(0, { keepResult: "1m" })).result(), 1);
});

story("a function that only reads returns a state that has existed", async ({ kv }) => {
  const n = numbersOf(kv);
  await Promise.all([n.put("a", 10), n.put("b", 0)]);
  let runs = 0;
  const sum = await kv.transact(async () => {
    const a = await n.get("a");
    if (++runs === 1) await elsewhere(() => Promise.all([n.put("a", 0), n.put("b", 10)]));
    return (a?.value ?? NaN) + ((await n.get("b"))?.value ?? NaN);
  });
  assert.is(sum, 10);
});

story("an error that stems from two states does not reach the caller", async ({ kv }) => {
  const n = numbersOf(kv);
  await Promise.all([n.put("a", 10), n.put("b", 0)]);
  let runs = 0;
  const failing = kv.transact(async () => {
    const a = await n.get("a");
    if (++runs === 1) await elsewhere(() => Promise.all([n.put("a", 0), n.put("b", 10)]));
    throw new Error(`sum ${(a?.value ?? NaN) + ((await n.get("b"))?.value ?? NaN)}`);
  });
  assert.is(await failing.catch((error: Error) => error.message), "sum 10");
});

story("a put keeps the deadline of such a read, and undoes no earlier put", async ({ kv }) => {
  const n = numbersOf(kv);
  await n.put("a", 1, { ttl: "1h" });
  await kv.transact(async (tx) => tx.put(n, "a", ((await n.get("a"))?.value ?? NaN) + 1));
  assert.ok((await n.get("a"))?.ttlMs);
  for (const readsFirst of [true, false]) {
    const undoing = kv.transact(async (tx) => {
      tx.put(n, "a", readsFirst ? ((await tx.get(n, "a")) ?? NaN) + 10 : 10);
      tx.put(n, "a", ((await n.get("a"))?.value ?? NaN) + 1);
    });
    assert.match((await rejection(undoing)).message, /would undo an earlier `put`/);
  }
  await kv.transact(async (tx) => {
    tx.put(n, "a", ((await tx.get(n, "a")) ?? NaN) + 1);
    await n.get("a");
    tx.put(n, "a", ((await tx.get(n, "a")) ?? NaN) + 1);
  });
  assert.is((await n.get("a"))?.value, 4);
});

story("a transaction adds no key to a range whose read has no condition", async ({ kv }) => {
  const n = numbersOf(kv);
  const booking = kv.transact(async (tx) => {
    if ((await n.count()) === 0) tx.put(n, "seat", 1);
    await n.put("note", 1);
  });
  assert.match((await rejection(booking)).message, /also written past `tx`/);
  assert.is(await n.get("seat"), undefined);
});

story("the advice for a key that always changes works", async ({ kv }) => {
  const n = numbersOf(kv);
  const copy = (options: { level?: "linearizable" }) =>
    kv.transact(async (tx) => {
      tx.put(n, "copy", (await n.get("hits", options))?.value ?? 0);
      await elsewhere(() => kv.request({ method: "PUT", path: "/v1/kv/n/hits", body: "1" }));
    });
  assert.match((await rejection(copy({}))).message, /each of 100 runs.*level: "linearizable"/);
  await copy({ level: "linearizable" });
});

story("too many reads are rejected, unless they only fill a cache", async ({ kv }) => {
  const n = numbersOf(kv);
  await putMany(kv, 1_001);
  const keys = Array.from({ length: 129 }, (_, at) => String(at));
  const large = [
    () => n.getMany(keys),
    () => n.count(),
    () => n.findMany({ limit: 1, orderBy: { x: "asc" } } as never),
  ];
  for (const read of large) {
    const write = (load: () => unknown) =>
      kv.transact(async (tx) => (await load(), void tx.do({ op: "incr", key: "done" })));
    const error = await rejection(write(read));
    assert.equal([error.code, error.outcome], ["too_large", "not_applied"], error.message);
    assert.match(error.message, /Reads through the client count too/);
    let cache: unknown;
    await write(() => (cache ??= read()));
  }
  assert.is((await kv.get("done"))?.text(), String(large.length));
  for (const reverse of [true, false])
    await kv.transact(async (tx) => {
      tx.put(n, "listed", (await n.list({ limit: 1, reverse }).toArray()).length);
    });
  await kv.transact(async (tx) => tx.put(n, "count", await n.count()), { onlyTx: true });
  await kv.transact(async (tx) => tx.put(n, "count", await n.count({ level: "linearizable" })));
});

story(
  "a function that reads and changes other data through the client runs once",
  async ({ kv }) => {
    const [n, jobs] = [numbersOf(kv), kv.jobs("mail", json<number>())];
    const counter = kv.object(object("counter", { n: 0 }, { add: ({ state }) => ++state.n }), "c");
    const stream = kv.stream("log", json<number>());
    const changes: Record<string, () => Promise<unknown>> = {
      put: async () => n.put("a", ((await n.get("a"))?.value ?? 0) + 1),
      update: () => n.update("a", (a = 0) => a + 1),
      parallel: () => Promise.all([n.get("a"), n.incr("a")]),
      list: async () => n.put(`new ${await n.count()}`, 0),
      range: async () => (await n.list().toArray(), n.deleteRange({ prefix: "new" })),
      nested: async () => (await n.get("a"), kv.transact((tx) => tx.put(n, "a", 0))),
      add: async () => (await jobs.get("1"), await jobs.count(), jobs.add(1, { id: "1" })),
      cancel: async () => (await jobs.get("1"), jobs.cancel("1")),
      "store of a queue": async () => (await kv.typed(json(), "mail/").count(), jobs.add(2)),
      "all keys": async () => (await kv.count({ prefix: "" }), jobs.add(3), stream.append(1)),
      object: async () => (await counter.add(), counter.add()),
      lock: async () => (await kv.lock("door")).release(),
    };
    for (const [kind, change] of Object.entries(changes)) {
      let runs = 0;
      await kv.transact(
        async (tx) => (runs++, await change(), tx.put(kv.typed(json(), "t/"), "done", 1)),
      );
      assert.is(runs, 1, kind);
    }
  },
);

test("with shards, only the reads with the transaction's shard key are conditions", () =>
  simulate({ seeds: 1, nodes: 1, keyspace: { shards: 3 } }, async ({ kv }) => {
    const n = kv.typed(json<number>());
    let runs = 0;
    await kv.transact(async (tx) => {
      await Promise.all([n.get("{rates}/eur"), n.get("{ada}/limit"), n.count({ prefix: "log/" })]);
      await kv.typed(json(), "log/").findMany({});
      await n.count({ prefix: "{rates}/" });
      await elsewhere(() => n.incr("{rates}/eur"));
      if (++runs === 1) await elsewhere(() => n.incr("{ada}/limit"));
      tx.put(n, "{ada}/spent", 1);
    });
    assert.is(runs, 2);
    const across = kv.transact(async (tx) => tx.put(n, "{bob}/spent", await n.count()));
    assert.is((await rejection(across)).code, "cross_shard");
  }));
test.run();
