/** A transaction notices its own program: parts that overwrite each other, and writes past `tx`. Healthy programs run as before. */

import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  connect,
  json,
  type Client,
  type Job,
  type KvError,
  type Tx,
} from "../../client/client.ts";
import { OwnWrites } from "../../client/keys/own-writes.ts";
import { partsOfCommit } from "../../client/keys/transaction.ts";
import { object } from "../../client/objects/object.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { startWorker, story, taken } from "../server/domains/jobs/lab/job-scene.ts";
import { elsewhere, rejection, relayedClient } from "./relayed-client.ts";
import { checkDrawn, checkTable } from "./transact-programs.ts";

type Act = (tx: Tx) => unknown;

const numbersOf = (kv: Client) => kv.typed(json<number>(), "n/");
const valueAt = async (kv: Client, key: string) => (await numbersOf(kv).get(key))?.value;

/** Each runs the function in its way, and rejects with its error. */
const ways: Record<string, (lab: Lab, act: Act) => Promise<unknown>> = {
  transact: ({ kv }, act) => kv.transact(act),
  async commit({ kv }, act) {
    await kv.jobs("commits").add("");
    return (await taken(kv.jobs("commits"))).commit(act);
  },
  async step({ kv }, act) {
    const { promise, resolve, reject } = Promise.withResolvers();
    await kv.jobs("steps").add("", { retry: [] });
    const run = async (tx: Tx) => void (await act(tx));
    const worker = startWorker(kv.jobs("steps"), (job) => job.step("s", run).then(resolve, reject));
    return promise.finally(worker.stop);
  },
};

async function assertRefused(call: Promise<unknown>, message: RegExp): Promise<void> {
  const error = await rejection(call);
  assert.equal([error.code, error.outcome], ["bad_request", "not_applied"], error.message);
  assert.match(error.message, message);
}

story("the advice of a rejected put works after a cache, and after a prefetch", async (lab) => {
  const n = numbersOf(lab.kv);
  const direct = async (tx: Tx) => (await tx.get(n, "a")) ?? NaN;
  const late = (tx: Tx) => lab.sleep(1).then(() => direct(tx));
  const programs = [
    { begin: direct, read: direct, caches: true },
    { begin: (tx: Tx) => Promise.all([late(tx), late(tx)]), read: late, caches: false },
  ];
  for (const { begin, read, caches } of programs) {
    const run = (act: Act) => lab.kv.transact(async (tx) => (await begin(tx), act(tx)));
    await n.put("a", 0);
    const rejected = run(async (tx) => {
      let value: number | undefined;
      for (let at = 0; at < 3; at++) {
        if (!caches || value === undefined) value = await read(tx);
        tx.put(n, "a", ++value);
      }
    });
    await assertRefused(rejected, /put the key once.*`tx.get` in the function that puts/);
    await run(async (tx) => tx.put(n, "a", (await read(tx)) + 3));
    await run(async (tx) => {
      for (let at = 0; at < 3; at++) tx.put(n, "a", ((await tx.get(n, "a")) ?? NaN) + 1);
    });
    assert.is(await valueAt(lab.kv, "a"), 6);
  }
});

for (const [name, way] of Object.entries(ways)) {
  story(`in a ${name}, two parts cannot overwrite each other`, async (lab) => {
    const n = numbersOf(lab.kv);
    const take = async (tx: Tx, count: number) =>
      tx.put(n, "a", ((await tx.get(n, "a")) ?? 0) - count);
    const readTwice = (tx: Tx) => Promise.all([tx.get(n, "a"), tx.get(n, "a")]);
    const faulty: Act[] = [
      (tx) => Promise.all([take(tx, 3), take(tx, 4)]),
      (tx) => Promise.all([take(tx, 3), take(tx, 3)]),
      (tx) => take(tx, 1).then(() => Promise.all([take(tx, 3), take(tx, 4)])),
      (tx) => readTwice(tx).then(() => (tx.delete(n, "a"), tx.put(n, "a", 20))),
      (tx) => readTwice(tx).then(() => (tx.put(n, "a", 7), tx.delete(n, "a"))),
      (tx) => readTwice(tx).then(() => (tx.put(n, "a", 7), tx.and(n.txn().do(putOfA)))),
      (tx) => [take(tx, 3), tx.do({ op: "incr", key: "n/a" })][0],
      (tx) => Promise.all([take(tx, 3), tx.list(n).then(() => tx.put(n, "a", 6))]),
      async (tx) => {
        for (const count of [3, 4]) tx.put(n, "a", ((await n.get("a"))?.value ?? 0) - count);
      },
      async (tx) => {
        for (const { key, value } of [...(await tx.list(n)), ...(await tx.list(n))])
          tx.put(n, key, value + 1);
      },
    ];
    await n.put("a", 10);
    for (const act of faulty) await assertRefused(way(lab, act), /"n\/a".*read it again/);
    assert.is(await valueAt(lab.kv, "a"), 10);

    const healthy: [Act, number | undefined][] = [
      [(tx) => take(tx, 3).then(() => take(tx, 4)), 3],
      [(tx) => take(tx, 3).then(() => tx.put(n, "a", 1)), 1],
      [(tx) => readTwice(tx).then(() => take(tx, 3).then(() => take(tx, 4))), 3],
      [(tx) => readTwice(tx).then(() => (tx.delete(n, "a"), tx.delete(n, "a"))), undefined],
      [(tx) => readTwice(tx).then(() => (tx.put(n, "a", 7), tx.do({ op: "incr", key: "n/a" }))), 8],
      [(tx) => (tx.put(n, "a", 1), tx.do({ op: "incr", key: "n/a" }), tx.put(n, "a", 5)), 5],
    ];
    for (const [act, expected] of healthy) {
      await n.put("a", 10);
      await way(lab, act);
      assert.is(await valueAt(lab.kv, "a"), expected, String(act));
    }
  });

  story(`in a ${name}, pools and staggered parts lose no update`, (lab) =>
    checkTable(lab, way, true),
  );

  story(`in a ${name}, a write past \`tx\` to a key that it has read is not sent`, async (lab) => {
    const { kv } = lab;
    const n = numbersOf(kv);
    await n.put("a", 1_000);
    const writes = [
      () => n.put("a", 995),
      () => kv.put("n/a", "995", { idempotencyKey: "own" }),
      () => kv.typed(json<number>(), "n").incr("/a"),
      () => kv.shardOf("n/a").delete("n/a"),
      () => kv.keyspace("default").getAndDelete("n/a"),
      () => n.update("a", () => 995),
      () => n.deleteRange(),
      () => n.txn().do(putOfA).commit(),
      () => n.txn().when({ key: "b", exists: true }).otherwise(putOfA).commit(),
      () => kv.transact(async (inner) => inner.put(n, "a", ((await inner.get(n, "a")) ?? 0) - 5)),
      () => kv.transact(() => n.put("a", 995)),
    ];
    let runs = 0;
    for (const write of writes) {
      const act: Act = async (tx) => {
        runs++;
        await tx.get(n, "a");
        await write();
        tx.put(n, "b", 1);
      };
      await assertRefused(way(lab, act), /has read "n\/a".*`tx`/);
    }
    assert.equal([runs, await valueAt(kv, "a"), await n.count()], [writes.length, 1_000, 1]);
  });

  story(`in a ${name}, a put loses no update of a key that was read past \`tx\``, async (lab) => {
    const n = numbersOf(lab.kv);
    const reads = [
      () => n.get("a"),
      async () => (await n.getMany(["a"]))[0],
      async () => (await n.list(name === "step" ? {} : { end: "b" }).toArray())[0],
    ];
    for (const read of reads) {
      let runs = 0;
      await n.put("a", 0);
      await way(lab, async (tx) => {
        const a = (await read())?.value ?? NaN;
        // Neither of these is a conflict: `b` is outside the transaction, and `c` is the function's own write.
        await Promise.all([n.get("b", name === "step" ? {} : { level: "lease" }), n.get("c")]);
        await Promise.all([elsewhere(() => n.incr("b")), n.incr("c")]);
        if (++runs <= 3) await elsewhere(() => n.incr("a"));
        if (read === reads[0]) tx.when({ key: "n/a", exists: true });
        if (read === reads[1]) tx.when({ key: "n/b", exists: true });
        tx.put(n, "a", a + 10);
        tx.put(n, "c", 0);
      });
      assert.equal([runs, await valueAt(lab.kv, "a")], [4, 13]);
    }
  });

  story(`in a ${name}, other writes of the same client are healthy`, async (lab) => {
    const { kv } = lab;
    const n = numbersOf(kv);
    const user = new AsyncLocalStorage<string>();
    const logged: unknown[] = [];
    const log = () => kv.put(`log/${logged.push(user.getStore())}`, "");
    let [runs, later] = [0, Promise.resolve<unknown>(null)];
    await n.put("a", 0);
    await user.run("ada", way, lab, async (tx) => {
      runs++;
      await n.put("seeded", runs);
      const [a = NaN] = [await tx.get(n, "a")];
      await Promise.all([log(), n.touch("a", "1h"), kv.stream("n/a").append(1), n.get("a")]);
      await kv.transact(async (inner) => inner.put(n, "copy", (await inner.get(n, "a")) ?? NaN));
      if (runs <= 5) await elsewhere(() => n.incr("a"));
      else later = lab.sleep("1s").then(() => n.incr("a", 100));
      tx.put(n, "a", a + 10);
    });
    await later;
    assert.equal([runs, await valueAt(kv, "a"), new Set(logged)], [6, 115, new Set(["ada"])]);
  });
}

for (const name of ["step", "commit"])
  story(`a ${name} has room for 127 operations, and its \`catch\` learns of more`, async (lab) => {
    const n = numbersOf(lab.kv);
    const putting = (length: number) =>
      ways[name]?.(lab, (tx) => Array.from({ length }, (_, at) => tx.put(n, `${at}`, at)).length);
    const error = await rejection(putting(128) ?? Promise.resolve());
    assert.equal([error.code, error.outcome, await n.count()], ["too_large", "not_applied", 0]);
    assert.match(error.message, /has 128 operations, and may have at most 127/);
    await putting(127);
    assert.is(await n.count(), 127);
  });

for (const way of ["step", "commit"])
  story(`the repeats of a ${way} are counted and reported, and use no attempt`, async (lab) => {
    const { kv, warnings } = relayedClient(lab);
    const [n, jobs] = [numbersOf(kv), kv.jobs("q", json<number>(), json<number>())];
    const reported: string[] = [];
    const onRepeat = ({ code }: KvError, job: Job<number>) =>
      reported.push(`${code} ${job.repeats}`);
    for (const options of [{ onRepeat }, {}]) {
      const worker = startWorker(
        jobs,
        (job) => {
          const act = async (tx: Tx) => {
            await tx.get(n, "title");
            if (job.repeats < job.value) await elsewhere(() => n.incr("title"));
            return job.repeats;
          };
          return way === "step" ? job.step("reply", act) : job.commit(act);
        },
        options,
      );
      for (const edits of [0, 3]) {
        assert.equal(warnings, []);
        assert.is(await (await jobs.add(edits, { retry: [], keepResult: "1m" })).result(), edits);
      }
      await worker.stop();
      assert.equal(worker.errors, []);
    }
    assert.equal([reported, warnings.length], [["conflict 1", "conflict 2", "conflict 3"], 1]);
    assert.match(warnings.join(), /in a job of q, .* runs again.*`onRepeat`/);
  });

story("drawn programs lose no update", (lab) => checkDrawn(lab, 150, true));

story("a shared batcher is no part of the function that starts it, if it is bound", async (lab) => {
  const n = numbersOf(lab.kv);
  const flush = (keys: string[]) => Promise.all(keys.map((key) => n.incr(key)));
  /** As in DataLoader, the first call schedules the batch, which thus has the context of that call. */
  const runWith = async (send: typeof flush) => {
    let batch: { keys: string[]; sent: Promise<unknown> } | undefined;
    const count = (key: string) => {
      const keys: string[] = batch?.keys ?? [];
      keys.push(key);
      batch ??= { keys, sent: lab.sleep(1).then(() => ((batch = undefined), send(keys))) };
      return batch.sent;
    };
    let other: Promise<unknown> | undefined;
    await lab.kv.transact(async (tx) => {
      const a = await tx.get(n, "a");
      const own = count("visits");
      other ??= elsewhere(() => count("a"));
      await Promise.allSettled([own, other]);
      tx.put(n, "b", a ?? 0);
    });
    return other;
  };
  await assertRefused(runWith(flush), /has read "n\/a".*batcher.*`AsyncLocalStorage.bind`/);
  assert.is(await valueAt(lab.kv, "a"), undefined);
  await runWith(AsyncLocalStorage.bind(flush));
  assert.equal([await valueAt(lab.kv, "a"), await valueAt(lab.kv, "b")], [1, 1]);
});

const putOfA = { op: "put", key: "a", value: 6 } as const;

story("a write past `tx` is rejected exactly within a list", async ({ kv }) => {
  const n = numbersOf(kv);
  for (const key of ["2", "4", "6"]) await n.put(key, 1);
  const refusedKeys = async (query: object) => {
    const refused: string[] = [];
    for (const key of ["1", "2", "3", "5", "7"])
      await kv.transact(async (tx) => {
        await tx.list(n, query);
        await n.put(key, 1).then(
          async () => key === "2" || n.delete(key),
          () => refused.push(key),
        );
      });
    return refused.join("");
  };
  assert.is(await refusedKeys({}), "12357");
  assert.is(await refusedKeys({ limit: 2 }), "123");
  assert.is(await refusedKeys({ limit: 2, reverse: true }), "57");
  assert.is(await refusedKeys({ start: "3", end: "6" }), "35");
});

story("a write that has entered the query of an index is not repeated", async ({ kv }) => {
  const tasks = kv.typed(json<{ owner: string }>(), "t/");
  const byOwner = tasks.index(["owner"]);
  await byOwner.create();
  let runs = 0;
  const adding = (owner: string) =>
    kv.transact(async (tx) => {
      await tx.list(byOwner, { equals: ["ada"] });
      await tasks.put(String(++runs), { owner });
      tx.do({ op: "incr", key: "added" });
    });
  await adding("bob");
  await assertRefused(adding("ada"), /has read "t\/2"/);
  assert.equal(await tasks.keys().toArray(), ["1", "2"]);
});

story("the handlers of a worker that a function has started are no part of it", async (lab) => {
  const [n, jobs] = [numbersOf(lab.kv), lab.kv.jobs("lazy")];
  await jobs.add("", { retry: [] });
  const written = Promise.withResolvers<unknown>();
  let worker: ReturnType<typeof startWorker> | undefined;
  await lab.kv.transact(async (tx) => {
    const a = await tx.get(n, "a");
    worker ??= startWorker(jobs, () => n.put("a", 5).then(written.resolve, written.reject));
    await written.promise;
    tx.put(n, "b", a ?? 0);
  });
  await worker?.stop();
  assert.is(await valueAt(lab.kv, "b"), 5);
});

story("a repeated run reads what it has written before that read", async ({ kv }) => {
  const n = numbersOf(kv);
  let runs = 0;
  await kv.transact(async (tx) => {
    await tx.get(n, "a");
    await n.incr("visits");
    tx.put(n, "seen", (await tx.get(n, "visits")) ?? NaN);
    if (++runs === 1) await elsewhere(() => n.put("a", 1));
  });
  assert.equal([runs, await valueAt(kv, "seen")], [2, 2]);
});

story("an inner step may write what its outer step has read, because it runs once", async (lab) => {
  const [n, jobs] = [numbersOf(lab.kv), lab.kv.jobs("q", json<number>(), json<number>())];
  const worker = startWorker(jobs, (job) =>
    job.step("outer", async (tx) => {
      const a = await tx.get(n, "a");
      await job.step("inner", (inner) => inner.do({ op: "incr", key: "n/a" }));
      return a ?? 0;
    }),
  );
  assert.is(await (await jobs.add(0, { keepResult: "1m" })).result(), 1);
  assert.equal(worker.errors, []);
});

test("a key of the same name in another keyspace is another key", () =>
  simulate({ seeds: 1, nodes: 1, keyspace: { shards: 1 } }, async ({ kv }) => {
    const [own, other] = [numbersOf(kv), numbersOf(kv.keyspace("default"))];
    await kv.transact(async (tx) => other.put("a", (await tx.get(own, "a")) ?? 1));
    const past = kv.transact(async (tx) => own.put("a", (await tx.get(own, "a")) ?? 1));
    await assertRefused(past, /has read/);
  }));

story("the write of a second client of the cluster is rejected", async (lab) => {
  const [kv, other] = [0, 1].map(() => relayedClient(lab, undefined, { discover: true }).kv) as [
    Client,
    Client,
  ];
  await Promise.all([kv.put("known", ""), other.put("known", "")]);
  // A client asks for the id of its cluster after its first response.
  await lab.sleep("1s");
  const n = numbersOf(kv);
  const past = kv.transact((tx) => tx.get(n, "a").then(() => other.put("n/a", "1")));
  await assertRefused(past, /has read "n\/a"/);
});

test("before its first request, a second client is known by its address", async () => {
  const home = connect("one.invalid:1", { discover: false }).txn()[partsOfCommit].client;
  const reads = { keyChangedBy: () => "a", noteWrite: () => "a" };
  const codeAt = async (addresses: string) => {
    // The signal keeps a put that passes the check from being sent.
    const put = () =>
      connect(addresses, { discover: false }).put("a", "", { signal: AbortSignal.abort() });
    return (await rejection(new OwnWrites({ home, subject: "", remedy: "" }).during(reads, put)))
      .code;
  };
  assert.is(await codeAt("two.invalid:1,one.invalid:1"), "bad_request");
  assert.is(await codeAt("two.invalid:1"), "aborted");
});

story("a client that may be of another cluster ends the repeats after 10 runs", async (lab) => {
  const [n, other] = [numbersOf(lab.kv), numbersOf(relayedClient(lab).kv)];
  const past = lab.kv.transact(async (tx) => {
    await other.put("a", ((await tx.get(n, "a")) ?? 0) + 1);
    tx.put(n, "b", 1);
  });
  assert.match((await rejection(past)).message, /this program has written "n\/a"/);
  assert.is(await valueAt(lab.kv, "a"), 10);
});

story("only the call of an object that changes a read of its caller is rejected", async (lab) => {
  const { kv } = lab;
  const counter = object("counter", { count: 0 }, { add: ({ state }) => ++state.count });
  const stub = kv.object(counter, "c");
  await stub.add();
  let other = Promise.resolve(0);
  const past = kv.transact(async (tx) => {
    await tx.list(kv.typed(json(), "counter/"));
    const own = stub.add();
    other = elsewhere(() => stub.add());
    await own.finally(() => other);
  });
  await assertRefused(past, /has read "counter\/c"/);
  assert.is(await other, 2);
});

story("an update does not repeat a function that writes its key", async ({ kv }) => {
  const n = numbersOf(kv);
  await assertRefused(
    n.update("a", async () => Number((await n.incr("a")).value) + 10),
    /`update` has read "n\/a"/,
  );
  assert.is(await valueAt(kv, "a"), 1);
});

test.run();
