/** Calls on one key take effect in their order, with their arguments as they were at the call. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { bytes, connect, json, type Client } from "../../client/client.ts";
import { simulate } from "../../lab/simulate.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { relayedClient, type ClientRelay } from "../lab/relayed-client.ts";
import { simulateTime } from "../fake-time.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem, written } from "./fake-server.ts";
import { withStore } from "./store.ts";

const textAt = async (kv: Client, key: string) => (await kv.get(key))?.text();

/** Makes a call, and returns what has to be true of its result. `model` has the values after all earlier calls. */
type Step = (kv: Client, key: string, model: Map<string, number>, n: number) => Promise<void>;

const expect = async (result: Promise<unknown>, expected: unknown, what: string) =>
  assert.equal(await result, expected, what);
const done = async (call: Promise<unknown>) => void (await call);

/** With a condition, the put may create its key. */
const keepOrCreate = { ttl: "keep", ifNoneMatch: Number.MAX_SAFE_INTEGER };

const steps: readonly Step[] = [
  (kv, key, model, n) => (model.set(key, n), done(kv.put(key, String(n)))),
  (kv, key, model, n) => (model.set(key, n), done(kv.put(key, String(n), { ttl: "1h" }))),
  (kv, key, model, n) => (model.set(key, n), done(kv.put(key, String(n), keepOrCreate))),
  (kv, key, model) => {
    const existed = model.delete(key);
    return expect(
      kv.delete(key).then(({ deleted }) => deleted),
      existed,
      "delete",
    );
  },
  (kv, key, model) => (model.set(key, (model.get(key) ?? 0) + 1), done(kv.incr(key))),
  (kv, key, model) => expect(textAt(kv, key), model.get(key)?.toString(), "get"),
  (kv, key, model) => {
    const texts = kv.getMany([key, "p/a"]).then((entries) => entries.map((each) => each?.text()));
    return expect(texts, [model.get(key)?.toString(), model.get("p/a")?.toString()], "getMany");
  },
  (kv, key, model) => {
    const before = model.get(key)?.toString();
    model.delete(key);
    return expect(
      kv.getAndDelete(key).then((entry) => entry?.text()),
      before,
      "getAndDelete",
    );
  },
  (kv, key, model) => {
    model.set(key, 2 * (model.get(key) ?? 1));
    return done(kv.typed(json<number>()).update(key, (n = 1) => 2 * n));
  },
  (kv, key, model, n) => {
    model.set(key, n).set("q", n);
    const value = String(n);
    return done(kv.txn().do({ op: "put", key: "q", value }, { op: "put", key, value }).commit());
  },
  (kv, _, model) => {
    const deleted = ["p/a", "p/b"].filter((key) => model.delete(key)).length;
    const deleting = kv.deleteRange({ prefix: "p/" });
    return expect(
      deleting.then((result) => result.deleted),
      deleted,
      "deleteRange",
    );
  },
];

test("calls that do not wait for each other have the results of calls that do", () =>
  withStore(async (kv) => {
    const model = new Map<string, number>();
    for (let seed = 1; seed <= 10; seed++) {
      const random = new SeededRandom(seed);
      const calls = Array.from({ length: 30 }, (_, n) =>
        random.pick(steps)(kv, random.pick(["p/a", "p/b", "q", "."]), model, n),
      );
      const count = kv.count();
      await Promise.all(calls);
      assert.is(await count, model.size, `seed ${seed}`);
      for (const [key, n] of model) assert.is(await textAt(kv, key), String(n), `seed ${seed}`);
    }
  }));

test("reads of a key, and additions to it, run at the same time", async () => {
  const open = Promise.withResolvers<void>();
  const { kv, asked } = fakeClient(async () => {
    await open.promise;
    return new Response('{"value":1,"results":[]}', { headers: { "X-KV-Revision": "1" } });
  });
  const calls = [
    ...[kv.get("a"), kv.get("a"), kv.incr("b"), kv.incr("b", 5)],
    kv
      .txn()
      .do({ op: "get", key: "b" }, { op: "incr", key: "b" })
      .commit()
      .catch(() => {}),
    ...[kv.incr("c", -1, { min: 0 }), kv.incr("c", -1, { min: 0 })],
  ];
  const later = [kv.incr("c", 1), kv.put("a", "1")];
  await new Promise((resolve) => setImmediate(resolve));
  assert.is(asked.length, calls.length);
  open.resolve();
  await Promise.all([...calls, ...later]);
});

test("a deletion of a range waits only for ranges that overlap it", async () => {
  const open = Promise.withResolvers<void>();
  const { kv, asked } = fakeClient(() => open.promise.then(() => written(1)));
  const apart = [{ start: "b", end: "c" }, { start: "c", end: "d" }, { end: "b" }, { prefix: "d" }];
  const later = [{ start: "b", end: "c" }, { start: "bb", end: "cc" }, { prefix: "a" }];
  const calls = [...apart, ...later].map((range) => kv.deleteRange(range));
  await new Promise((resolve) => setImmediate(resolve));
  assert.is(asked.length, apart.length);
  open.resolve();
  await Promise.all(calls);
});

test("a read that waits, and an update whose function waits, hold up no write", () =>
  withStore(async (kv) => {
    const { revision } = await kv.put("k", "1");
    const changed = kv.get("k", { wait: "1m", after: revision });
    await kv.put("k", "2");
    assert.is((await changed)?.text(), "2");
    const updated = await kv.update("k", async () => `${await textAt(kv, "k")}!`);
    assert.is(updated?.text(), "2!");
  }));

test("a call that is aborted while it waits is not sent, and lets no later call overtake", async () => {
  const open = Promise.withResolvers<void>();
  const { kv, asked } = fakeClient(() => open.promise.then(() => written(1)));
  const stop = new AbortController();
  const first = kv.put("k", "1");
  const second = kvErrorOf(kv.delete("k", { signal: stop.signal }));
  const third = kv.put("k", "3", { ttl: 5 });
  stop.abort();
  assert.equal([(await second).code, (await second).outcome], ["aborted", "not_applied"]);
  await new Promise((resolve) => setImmediate(resolve));
  assert.is(asked.length, 1);
  open.resolve();
  await Promise.all([first, third]);
  assert.equal(
    asked.map(({ path }) => path),
    ["/v1/kv/k", "/v1/kv/k?ttl=5ms"],
  );
});

test("without a leader, writes of one key do not each take the time of a call", async () => {
  using _time = simulateTime();
  const silent = () => new Promise<never>(() => {});
  const { kv, asked } = fakeClient(silent, { timeout: 100 });
  const errors = await Promise.all(Array.from({ length: 500 }, () => kvErrorOf(kv.put("k", "v"))));
  assert.ok(asked.length <= 4, `${asked.length} requests`);
  assert.is(errors.at(-1)?.outcome, "not_applied");
  const refusing = fakeClient((_, nth) =>
    nth === 1 ? problem(412, "condition_failed") : written(1),
  );
  const [refused, next] = [kvErrorOf(refusing.kv.put("k", "1")), refusing.kv.put("k", "2")];
  assert.equal([(await refused).code, await next], ["condition_failed", { revision: 1 }]);
});

test("every kind of write stores the bytes and the options of its call", () =>
  withStore(async (_, __, address) => {
    // No node listens at the first endpoint, so that requests are sent again.
    const kv = connect(["127.0.0.1:1", address], { discover: false });
    const large = new Uint8Array(20_000);
    const small = large.subarray(0, 1);
    const options = { ttl: "1h", contentType: "" };
    const operation = { op: "put" as const, key: "", value: small };
    const transaction = kv.txn();
    const writes = {
      plain: (key: string) => kv.put(key, small),
      options: (key: string) =>
        kv.put(key, small, Object.assign(options, { contentType: `a/${small[0]}` })),
      large: (key: string) => kv.put(key, large),
      keep: (key: string) => kv.put(key, small, keepOrCreate),
      typed: (key: string) => kv.typed(bytes).put(key, small),
      request: (key: string) => kv.request({ method: "PUT", path: `/v1/kv/${key}`, body: small }),
    };
    const calls: Promise<unknown>[] = [];
    for (let n = 0; n < 140; n++) {
      large.fill(n);
      for (const [name, write] of Object.entries(writes)) calls.push(write(`${name}/${n}`));
      if (n < 3) transaction.do(Object.assign(operation, { key: `transaction/${n}` }));
    }
    large.fill(255);
    await Promise.all([...calls, transaction.commit()]);
    let count = 0;
    for await (const { key, value, contentType } of kv.list()) {
      const n = Number(key.split("/")[1]);
      assert.is(value[0], n, key);
      if (key.startsWith("options")) assert.is(contentType, `a/${n}`);
      count++;
    }
    assert.is(count, calls.length + 3);
    kv.close();
  }));

test("options count as at the call, also inherited ones and those of a class", () =>
  withStore(async (kv) => {
    class Described {
      #type = "";
      get contentType(): string {
        return this.#type;
      }
      set contentType(type: string) {
        this.#type = type;
      }
    }
    const defaults = { contentType: "" };
    const bare = Object.create(null) as typeof defaults;
    const described = new Described();
    const heir = Object.assign(Object.create(defaults) as object, { ttl: "1h" });
    for (const [options, holder] of [
      [heir, defaults],
      [bare, bare],
      [described, described],
    ] as const) {
      holder.contentType = "a/before";
      const calls = [kv.put("k", "1"), kv.put("k", "2", options)];
      holder.contentType = "a/after";
      await Promise.all(calls);
      assert.is((await kv.get("k"))?.contentType, "a/before");
    }
  }));

test("a transaction with a key that is no text fails alone", () =>
  withStore(async (kv) => {
    const before = kv.put("a", "1");
    const refused = kvErrorOf(
      kv
        .txn()
        .do({ op: "delete", key: null as never })
        .commit(),
    );
    await Promise.all([before, kv.put("b", "1"), kv.get("c")]);
    assert.is((await refused).code, "bad_request");
  }));

test("reads use the keys and the selection of their call", () =>
  withStore(async (kv) => {
    const keys = Array.from({ length: 130 }, (_, n) => `a/${n}`);
    const [{ revision } = { revision: 0 }] = await Promise.all(keys.map((key) => kv.put(key, "1")));
    const selection = { prefix: "a/", since: revision - 1 };
    const range = { prefix: "a/" };
    const [many, listing, changes] = [kv.getMany(keys), kv.keys(range), kv.watch(selection)];
    keys.fill("b");
    range.prefix = selection.prefix = "b/";
    await kv.put("b/0", "1");
    assert.is((await many).at(-1)?.key, "a/129");
    assert.is((await listing.next()).value, "a/0");
    assert.match((await changes.next()).value?.key ?? "", /^a\//);
    await changes.return();
  }));

test("puts of one key are in one request at a time", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    let [inFlight, inFlightMax] = [0, 0];
    const slowly: ClientRelay = async ({ path }, send) => {
      if (path === "/v1/status") return send();
      inFlightMax = Math.max(inFlightMax, ++inFlight);
      await lab.sleep("50ms");
      return send().finally(() => inFlight--);
    };
    const { kv } = relayedClient(lab, slowly, { sharesRequests: true });
    const puts = [];
    for (let count = 1; count <= 20; count++) {
      puts.push(kv.put("k", String(count)));
      await lab.sleep("20ms");
    }
    await Promise.all(puts);
    assert.is(inFlightMax, 1);
    assert.is(await textAt(kv, "k"), "20");
  }));

test.run();
