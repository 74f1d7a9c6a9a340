/** The rules of `transact`, and of the same `tx` in steps and commits of jobs. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { bytes, json, text, type Client, type Tx } from "../../client/client.ts";
import { simulate } from "../../lab/simulate.ts";
import { startWorker, story, taken } from "../server/domains/jobs/lab/job-scene.ts";
import { elsewhere, rejection, relayedClient } from "./relayed-client.ts";

const numbersOf = (kv: Client) => kv.typed(json<number>(), "n/");

async function assertRejects(call: Promise<unknown>, code: string, message = /./): Promise<void> {
  const error = await rejection(call);
  assert.equal([error.code, error.outcome], [code, "not_applied"], error.message);
  assert.match(error.message, message);
}

story("puts, deletes and jobs commit together, and `get` sees them", async ({ kv }) => {
  const [n, queue] = [numbersOf(kv), kv.jobs("q", json<number>())];
  await n.put("gone", 1);
  const seen = await kv.transact(async (tx) => {
    tx.put(n, "a", 5);
    tx.delete(n, "gone");
    tx.add(queue, 7, { id: "j" });
    tx.do({ op: "incr", key: "calls" });
    return [await tx.get(n, "a"), await tx.get(n, "gone"), await tx.get(n, "never")];
  });
  assert.equal(seen, [5, undefined, undefined]);
  assert.equal(await kv.keys({ start: "c", end: "o" }).toArray(), ["calls", "n/a"]);
  assert.is((await queue.get("j"))?.value, 7);
  assert.is(await kv.transact((tx) => tx.do({ op: "incr", key: "calls" })), undefined);
});

story("a throw writes nothing, and so does an error of `tx` that is caught", async ({ kv }) => {
  const [n, own] = [numbersOf(kv), new Error("no")];
  await kv.put("n/bad", "text");
  const throwing = kv.transact((tx) => {
    tx.put(n, "a", 1);
    throw own;
  });
  assert.is(await throwing.catch((error: unknown) => error), own);
  const catching = kv.transact(async (tx) => {
    tx.put(n, "a", 1);
    await tx.get(n, "bad").catch(() => {});
  });
  await assertRejects(catching, "undecodable");
  assert.is(await n.get("a"), undefined);
});

story("each wrong use is rejected, and writes nothing", async (lab) => {
  const { kv } = lab;
  const n = numbersOf(kv);
  const other = numbersOf(relayedClient(lab).kv);
  const uses: [(tx: Tx) => unknown, RegExp][] = [
    [(tx) => void tx.get(n, "b"), /await each read/],
    [(tx) => tx.list(n), /list before you write/],
    [(tx) => tx.do({ op: "incr", key: "n/b" }).get(n, "b"), /result of `incr`/],
    [(tx) => tx.do({ op: "deleteRange", prefix: "n/" }).get(n, "b"), /`deleteRange`/],
    [(tx) => tx.get("n/a" as never, undefined as never), /is a store/],
    [(tx) => tx.get(n, undefined as never), /`key`/],
    [(tx) => tx.put(n, "b", undefined as never), /undefined/],
    [(tx) => tx.get(other, "a"), /another `connect`/],
    [(tx) => tx.list(kv.keyspace("other").typed(text)), /keyspace other/],
    [(tx) => tx.list(kv.typed(text, "x/"), { after: "a" } as never), /no option `after`/],
    [(tx) => tx.list(kv as never), /a store or an index/],
    [(tx) => tx.add("q" as never, 1), /takes a queue/],
    [(tx) => tx.and(kv.txn().otherwise({ op: "delete", key: "a" })), /no `otherwise`/],
    [(tx) => (tx as unknown as { commit(): void }).commit(), /leave out `commit`/],
  ];
  for (const [use, message] of uses)
    await assertRejects(
      kv.transact((tx) => (tx.put(n, "a", 1), use(tx))),
      "bad_request",
      message,
    );
  await assertRejects(kv.transact(kv.txn() as never), "bad_request", /takes a function/);
  const late = await kv.transact((tx) => ({ tx }));
  assert.throws(() => late.tx.put(n, "a", 1), /has ended/);
  assert.is(await kv.count(), 0);
});

story("a read that finds an earlier one out of date starts the function again", async ({ kv }) => {
  const n = numbersOf(kv);
  const seen: unknown[] = [];
  await kv.transact(async (tx) => {
    const a = await tx.get(n, "a");
    if (a === undefined)
      await elsewhere(() => kv.transact((both) => (both.put(n, "a", 1), both.put(n, "b", 1))));
    seen.push([a, await tx.get(n, "b").catch(() => "caught")]);
  });
  assert.equal(seen, [
    [undefined, "caught"],
    [1, 1],
  ]);
});

story("parallel gets share a request, and a repeated run fetches its keys at once", async (lab) => {
  const paths: string[] = [];
  const { kv } = relayedClient(lab, (request, send) => (paths.push(request.path), send()));
  const n = numbersOf(kv);
  const { revision } = await lab.kv.put("mark", "");
  await kv.transact((tx) => Promise.all([tx.get(n, "a"), tx.get(n, "b"), tx.get(n, "a")]));
  assert.is(paths.splice(0).length, 1);
  assert.is((await lab.kv.put("mark", "")).revision, revision + 1, "a read needs no log entry");
  await kv.transact(async (tx) => {
    const [a] = [await tx.get(n, "a"), await tx.get(n, "b"), await tx.get(n, "c")];
    if (a === undefined) await elsewhere(() => lab.kv.put("n/a", "1"));
    tx.put(n, "d", 1);
  });
  assert.is(paths.length, 4 + 2);
});

story("parallel gets of values that do not fit into one response", async ({ kv }) => {
  const [large, keys] = [kv.typed(bytes), [..."abcdefghij"]];
  for (const key of keys) await large.put(key, new Uint8Array(1 << 20));
  const values = await kv.transact((tx) => Promise.all(keys.map((key) => tx.get(large, key))));
  assert.ok(values.every((value) => value?.length === 1 << 20));
});

story("a put of a key that was read keeps its deadline and its hidden fields", async (lab) => {
  const { kv } = lab;
  const users = kv.typed(z.object({ name: z.string() }), "u/");
  for (const key of ["got", "listed", "cleared", "unread"])
    await kv.put(`u/${key}`, { name: "a", hidden: 1 }, { ttl: "1h" });
  await kv.transact(async (tx) => {
    await Promise.all([tx.get(users, "got"), tx.get(users, "cleared")]);
    await tx.list(users, { prefix: "l" });
    for (const key of ["got", "listed", "unread"]) tx.put(users, key, { name: "b" });
    tx.put(users, "cleared", { name: "b" }, { ttl: null });
  });
  const all = await kv.list().toArray();
  assert.equal(
    all.map((entry) => `${entry.key} ${entry.text()} ${entry.ttlMs !== undefined}`),
    [
      'u/cleared {"name":"b","hidden":1} false',
      'u/got {"name":"b","hidden":1} true',
      'u/listed {"name":"b","hidden":1} true',
      'u/unread {"name":"b"} false',
    ],
  );
  await assertRejects(
    kv.transact((tx) => tx.put(users, "got", { name: 1 } as never)),
    "bad_request",
  );
});

story(
  "a put after a delete begins anew, and a put after a put keeps its deadline",
  async ({ kv }) => {
    const users = kv.typed(z.object({ name: z.string() }), "u/");
    await kv.put("u/replaced", { name: "a", isAdmin: true }, { ttl: "1h" });
    await kv.transact(async (tx) => {
      await tx.get(users, "replaced");
      tx.delete(users, "replaced");
      tx.put(users, "replaced", { name: "b" });
      tx.put(users, "twice", { name: "a" }, { ttl: "1h" });
      tx.put(users, "twice", { name: `${(await tx.get(users, "twice"))?.name}b` });
    });
    assert.equal(
      (await kv.list().toArray()).map((entry) => `${entry.text()} ${entry.ttlMs !== undefined}`),
      ['{"name":"b"} false', '{"name":"ab"} true'],
    );
  },
);

story("`tx` reads unique indexes and tags, and a duplicate runs once", async ({ kv }) => {
  const users = kv.typed(json<{ email: string; tags: string[] }>(), "u/");
  const [byEmail, byTag] = [users.index(["email"], { unique: true }), users.index(["tags[]"])];
  await Promise.all([byEmail.create(), byTag.create()]);
  await users.put("1", { email: "a", tags: ["x", "y"] });
  let runs = 0;
  const signUp = (id: string, email: string) =>
    kv.transact(async (tx) => {
      runs++;
      const found = [
        await tx.list(byEmail, { equals: ["a"] }),
        await tx.list(byTag, { equals: ["y"] }),
      ];
      tx.put(users, id, { email, tags: [] });
      return found.flat().map(({ key }) => key);
    });
  assert.equal(await signUp("2", "b"), ["1", "1"]);
  await assertRejects(signUp("3", "b"), "duplicate");
  // An id that looks like the data of a queue is indexed like any other.
  await assertRejects(signUp("3/job/1.result", "b"), "duplicate");
  await kv.put("u/3/job/1.done", '{"tags":["x"]}');
  assert.equal(await byTag.keys({ equals: ["x"] }).toArray(), ["1", "3/job/1.done"]);
  assert.is(runs, 3);
});

story("a queue below a unique index stores equal results, also after its commit", async (lab) => {
  await lab.kv.typed(json<{ email: string }>()).index(["email"], { unique: true }).create();
  const jobs = lab.kv.jobs("q", json<string>(), json<{ email: string }>());
  const worker = startWorker(jobs, async (job) => {
    if (job.value === "late") await job.commit((tx) => tx.put(numbersOf(lab.kv), job.id, 1));
    return { email: "a" };
  });
  for (const [id, value] of ["late", "late", "plain", "plain"].entries()) {
    await jobs.add(value, { id: `${id}`, keepResult: "1h" });
    assert.equal(await jobs.result(`${id}`), { email: "a" });
  }
  assert.equal(worker.errors, []);
});

story(
  "a transaction runs again if a key that it has read expires, but not if `touch` renews the key",
  async (lab) => {
    const n = numbersOf(lab.kv);
    for (const [meanwhile, runs] of [
      [() => n.touch("a", "2h"), [1]],
      [() => lab.sleep("2s"), [1, undefined]],
    ] as const) {
      await n.put("a", 1, { ttl: "1s" });
      const seen: unknown[] = [];
      await lab.kv.transact(async (tx) => {
        if (seen.push(await tx.get(n, "a")) === 1) await meanwhile();
        tx.put(n, "a", 2);
      });
      assert.equal(seen, runs);
    }
  },
);

story("exactly the changes within a list are conflicts", async ({ kv }) => {
  const items = kv.typed(json<{ rank: number; team: string }>(), "i/");
  const byRank = items.index(["team", "rank"]);
  await byRank.create();
  const put = (key: string, rank: number, team = "a") => items.put(key, { rank, team });
  const lists = {
    all: (tx: Tx) => tx.list(items),
    first: (tx: Tx) => tx.list(items, { limit: 2 }),
    last: (tx: Tx) => tx.list(items, { limit: 2, reverse: true }),
    part: (tx: Tx) => tx.list(items, { start: "3", end: "5" }),
    team: (tx: Tx) => tx.list(byRank, { equals: ["a"] }),
    top: (tx: Tx) => tx.list(byRank, { equals: ["a"], start: 3, reverse: true, limit: 1 }),
    none: (tx: Tx) => tx.list(byRank, { equals: ["b"] }),
  };
  const changes: [() => Promise<unknown>, string][] = [
    [() => kv.put("other", "1"), ""],
    [() => put("1", 1), "all first team"],
    [() => put("7", 7), "all last team top"],
    [() => put("7", 7, "b"), "all last none"],
    [() => put("4", 4), "all first last part team"],
    [() => put("2", 9), "all first team top"],
    [() => items.delete("2"), "all first team"],
    [() => items.delete("6"), "all last team top"],
    [() => items.delete("2").then(() => put("1", 1)), "all first team"],
    [() => put("1", 1).then(() => items.delete("1")), ""],
  ];
  for (const [change, expected] of changes) {
    const repeated: string[] = [];
    for (const [name, list] of Object.entries(lists)) {
      await items.deleteRange();
      for (const rank of [2, 4, 6]) await put(String(rank), rank);
      let runs = 0;
      await kv.transact(async (tx) => {
        await list(tx);
        if (++runs === 1) await elsewhere(change);
        tx.do({ op: "incr", key: "commits" });
      });
      if (runs > 1) repeated.push(name);
    }
    assert.is(repeated.join(" "), expected, String(change));
  }
});

story("the condition `unchanged` over HTTP names its wrong field", async ({ kv }) => {
  const { revision } = await kv.put("a/1", "");
  const check = (unchanged: object, copies = 1) =>
    kv
      .txn()
      .when(...Array.from({ length: copies }, () => ({ prefix: "a/", unchanged }) as never))
      .commit();
  assert.is((await check({ revision, count: 1 })).succeeded, true);
  assert.is((await check({ revision, count: 0, fields: ["missing"] })).succeeded, false);
  for (const [field, wrong] of Object.entries({
    count: { count: 1_001 },
    revision: { revision: undefined },
    last: { count: 0, last: "a/1" },
    start: { start: 7 },
    equals: { equals: [1] },
    fields: { fields: "name" },
    end: { fields: ["name"], end: null },
  })) {
    const error = await rejection(check({ revision, count: 1, ...wrong }));
    assert.equal([error.code, error.field?.split(".").at(-1)], ["bad_request", field]);
  }
  await assertRejects(check({ revision, count: 600 }, 2), "too_large", /1200 keys/);
});

story("the limits of reads, listed keys and operations", async (lab) => {
  const { kv } = lab;
  const n = numbersOf(kv);
  const upTo = (length: number) => Array.from({ length }, (_, at) => String(at));
  await Promise.all(upTo(1_001).map((key) => n.put(key, 1)));
  const changeAll = (count: number) =>
    kv.transact(async (tx) => {
      await Promise.all(upTo(count).map((key) => tx.get(n, key)));
      for (const key of upTo(count)) tx.put(n, key, 2);
    });
  await changeAll(128);
  await assertRejects(changeAll(129), "too_large", /128 reads/);
  const adding = kv.transact((tx) => upTo(65).forEach((key) => tx.add(kv.jobs("q"), key)));
  await assertRejects(adding, "too_large", /128 operations/);
  await assertRejects(
    kv.transact((tx) => tx.list(n)),
    "too_large",
    /`limit`/,
  );
  await kv.transact(async (tx) => {
    // A get of a listed key is no further read.
    for (const { key } of await tx.list(n, { limit: 1_000 })) await tx.get(n, key);
    assert.equal(await tx.list(n, { limit: 0 }), []);
    tx.put(n, "sum", 1_000);
  });
});

story("an unmet `when` gets a second run, and endless conflicts end", async ({ kv }) => {
  const n = numbersOf(kv);
  let runs = 0;
  const guarded = kv.transact(async (tx) => {
    runs++;
    await tx.list(n);
    tx.when({ key: "open", exists: true }).put(n, "a", 1);
  });
  await assertRejects(guarded, "conflict", /is not met/);
  assert.is(runs, 2);
  const losing = kv.transact(async (tx) => {
    await tx.get(n, "a");
    // The client does not look into this request, so it stands for another program.
    await kv.request({ method: "PUT", path: "/v1/kv/n/a", body: String(++runs) });
    tx.put(n, "b", 1);
  });
  await assertRejects(losing, "conflict", /100 runs/);
  assert.equal([runs, await n.get("b")], [102, undefined]);
});

story("an abort writes nothing", async ({ kv }) => {
  const [n, stop] = [numbersOf(kv), new AbortController()];
  let runs = 0;
  const act = (tx: Tx) => (runs++, stop.abort(), tx.put(n, "a", 1));
  await assertRejects(kv.transact(act, { signal: stop.signal }), "aborted");
  await assertRejects(kv.transact(act, { signal: stop.signal }), "aborted");
  assert.equal([runs, await n.get("a")], [1, undefined]);
});

story("a commit without a response is sent again, and the function runs once", async (lab) => {
  for (const [losses, outcome] of [
    [2, "done"],
    [Infinity, "unknown"],
  ] as const) {
    let [lost, runs] = [0, 0];
    const { kv } = relayedClient(lab, async ({ body }, send) => {
      const response = await send();
      if (String(body).includes('"put"') && lost++ < losses) throw new TypeError("fetch failed");
      return response;
    });
    const n = numbersOf(kv);
    const done = kv.transact(async (tx) => {
      runs++;
      tx.put(n, outcome, ((await tx.get(n, outcome)) ?? 0) + 1);
      return "done";
    });
    assert.is(await done.catch((error: { outcome: string }) => error.outcome), outcome);
    assert.equal([runs, (await n.get(outcome))?.value], [1, 1]);
  }
});

story(
  "200 increments of one key from three clients take few runs",
  async (lab) => {
    let runs = 0;
    await lab.times(200, (at) => {
      const { kv } = lab.nodes[at % 3] ?? lab;
      const n = numbersOf(kv);
      return kv.transact(async (tx) => (runs++, tx.put(n, "a", ((await tx.get(n, "a")) ?? 0) + 1)));
    });
    assert.is((await numbersOf(lab.kv).get("a"))?.value, 200);
    assert.ok(runs < 1_000, `${runs} runs`);
  },
  3,
);

test("with shards, all keys need one shard key", () =>
  simulate({ seeds: 1, nodes: 1, keyspace: { shards: 4, shardDepth: 1 } }, async ({ kv }) => {
    const all = kv.typed(text);
    for (const shop of ["a", "b", "c", "d"])
      await kv.transact(async (tx) => {
        await tx.get(all, `${shop}/1`);
        tx.put(all, `${shop}/1`, String((await tx.list(all, { prefix: `${shop}/` })).length));
      });
    assert.is(await kv.count(), 4);
    const reading = async (tx: Tx) => [await tx.get(all, "a/1"), await tx.get(all, "b/1")];
    await assertRejects(kv.transact(reading), "cross_shard");
    await assertRejects(
      kv.transact((tx) => tx.list(all)),
      "cross_shard",
    );
  }));

// ------------------------------------------------------------------ jobs

for (const way of ["step", "commit"] as const) {
  story(`30 orders read and write one stock in a ${way}, and use one attempt`, async (lab) => {
    const n = numbersOf(lab.kv);
    const orders = lab.kv.jobs("orders", json<number>(), json<number>());
    await n.put("stock", 100);
    const reserve = async (tx: Tx) => {
      const left = ((await tx.get(n, "stock")) ?? 0) - 1;
      tx.put(n, "stock", left);
      return left;
    };
    const worker = startWorker(
      orders,
      (job) => (way === "step" ? job.step("reserve", reserve) : job.commit(reserve)),
      { concurrency: 30 },
    );
    const results = await lab.times(30, async (at) => {
      await orders.add(at, { id: `o${at}`, retry: [], keepResult: "1h" });
      return orders.result(`o${at}`, { wait: "1m" });
    });
    assert.equal([new Set(results).size, Math.min(...results), worker.errors], [30, 70, []]);
    assert.is((await n.get("stock"))?.value, 70);
  });
}

story(
  "the function of a commit writes nothing if it throws, or if its job is lost",
  async (lab) => {
    const [n, jobs] = [numbersOf(lab.kv), lab.kv.jobs("q")];
    await jobs.add("", { id: "j" });
    const job = await taken(jobs);
    const withResult = job.commit(() => 1, { result: 2 } as never);
    await assertRejects(withResult, "bad_request", /leave out `result`/);
    const throwing = job.commit((tx) => (tx.put(n, "a", 1), Promise.reject(new Error("no"))));
    assert.equal([await throwing.catch(String), job.isOver], ["Error: no", false]);
    await jobs.cancel("j", { running: true });
    await assertRejects(
      job.commit((tx) => tx.put(n, "a", 1)),
      "conflict",
      /no longer has the job/,
    );
    assert.is(await n.get("a"), undefined);
  },
);

test.run();
