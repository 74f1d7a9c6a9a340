/** Calls that share a request have revisions of their own, and keep their order on each key. */

import * as library from "@deno/kv";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { sessionStore } from "../../client/adapters/express-session.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { rateLimiter } from "../../client/adapters/rate-limiter-flexible.ts";
import { connect, type Client, type ConnectOptions, type Entry } from "../../client/client.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import type { TestStore } from "../server/test-store.ts";
import { limits, session } from "./libraries.ts";
import { withStore } from "./store.ts";

interface Scene {
  readonly kv: Client;
  readonly store: TestStore;
  /** The paths of all requests. */
  readonly paths: string[];
}

const withClient = (options: ConnectOptions, run: (scene: Scene) => Promise<void>): Promise<void> =>
  withStore(async (_, store, address) => {
    const paths: string[] = [];
    const onRequest = ({ url }: { url: string }): void => void paths.push(new URL(url).pathname);
    using kv = connect(address, { ...options, discover: false, onRequest });
    await run({ kv, store, paths });
  });

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

const lease = 2;
const large = "x".repeat(5_000);
/** A read of its own names this type for a key that has none. */
const binary = "application/octet-stream";

/** Each call gets a key that exists. */
const writes: Readonly<Record<string, (kv: Client, key: string) => Promise<unknown>>> = {
  "a condition": (kv, key) => kv.put(key, "", { ifMatch: "*" }),
  "a lease": (kv, key) => kv.put(key, "", { lease }),
  "a time to live": (kv, key) => kv.put(key, "", { ttl: "1h" }),
  "a kept time to live": (kv, key) => kv.put(key, "", { ttl: "keep" }),
  "a content type": (kv, key) => kv.put(key, "", { contentType: "a/b" }),
  "a conditional delete": (kv, key) => kv.delete(key, { ifMatch: "*" }),
  incr: (kv, key) => kv.incr(key),
  touch: (kv, key) => kv.touch(key, "1h"),
  getAndDelete: (kv, key) => kv.getAndDelete(key),
  update: (kv, key) => kv.update(key, () => "2"),
  "a transaction": (kv, key) => kv.txn().do({ op: "put", key, value: "" }).commit(),
};

for (const sharedRevisions of [false, true]) {
  const name = sharedRevisions
    ? "with `sharedRevisions`, one revision"
    : "a revision for each call";
  for (const [kind, write] of Object.entries(writes)) {
    test(`${kind}: one request, and ${name}`, () =>
      withClient(sharedRevisions ? { sharedRevisions } : {}, async ({ kv, store, paths }) => {
        await store.sessions.grantLease(60_000);
        const keys = times(8, (at) => `k${at}`);
        const [first] = await Promise.all(keys.map((key) => kv.put(key, "1")));
        paths.length = 0;
        await Promise.all(keys.map((key) => write(kv, key)));
        // The other requests are the empty batch, and the reads of `update`.
        assert.ok(paths.length <= 3, paths.join());
        const { revision } = await kv.put("last", "");
        assert.is(revision - (first?.revision ?? 0) - 1, sharedRevisions ? 1 : keys.length);
      }));
  }
}

const limiterOf = (kv: Client) => rateLimiter(limits, kv, { points: 3, duration: 60 });

const adapterWrites: typeof writes = {
  "a set of Keyv": (kv, key) => keyvStore(kv).set(key, "1", 60_000),
  "a set of Keyv with JSON": (kv, key) => keyvStore(kv).set(key, {}),
  "a set of Better Auth": (kv, key) => secondaryStorage(kv).set(key, "1", 60),
  "a set of Better Auth with a ttl": (kv, key) =>
    secondaryStorage(kv, { expiry: "ttl" }).set(key, "1", 60),
  "an increment of Better Auth": (kv, key) => secondaryStorage(kv).increment(key, 60),
  "a getAndDelete of Better Auth": (kv, key) =>
    secondaryStorage(kv, { prefix: "" }).getAndDelete(key),
  "a set of a session"(kv, key) {
    const store = sessionStore(session, kv);
    return promisify(store.set.bind(store))(key, {});
  },
  "a consume of a limiter": (kv, key) => limiterOf(kv).consume(key),
  "a set of a limiter": (kv, key) => limiterOf(kv).set(key, 1, 60),
};

for (const [kind, write] of Object.entries(adapterWrites)) {
  test(`${kind} shares a revision by default, but the program's writes beside it keep their own`, () =>
    withClient({}, async ({ kv }) => {
      const keys = times(8, (at) => `k${at}`);
      const [first] = await Promise.all(keys.map((key) => kv.put(key, "1")));
      await Promise.all(keys.map((key) => write(kv, key)));
      assert.is((await kv.put("last", "")).revision - (first?.revision ?? 0) - 1, 1);
      const own = await Promise.all(
        keys.map(async (key) => {
          const both = [write(kv, key), kv.put(`own/${key}`, "", { ttl: "1h" })] as const;
          return (await Promise.all(both))[1].revision;
        }),
      );
      assert.is(new Set(own).size, keys.length);
    }));
}

test("the candidate with the least revision is the only winner, also among plain puts", () =>
  withClient({}, async ({ kv }) => {
    const tickets = await Promise.all(
      times(8, (at) => kv.put(`ticket/${at}`, "", at % 2 === 0 ? { ifNoneMatch: "*" } : {})),
    );
    assert.is(new Set(tickets.map(({ revision }) => revision)).size, 8);
  }));

test("a watcher sees each transaction as a group of its own", () =>
  withClient({}, async ({ kv }) => {
    const { revision: since } = await kv.put("start", "");
    const put = (key: string) => ({ op: "put", key, value: "" }) as const;
    await Promise.all(
      times(4, (at) =>
        kv
          .txn()
          .do(put(`t/${at}/a`), put(`t/${at}/b`))
          .commit(),
      ),
    );
    const ends: boolean[] = [];
    for await (const { last } of kv.watch({ prefix: "t/", since }))
      if (ends.push(last) === 8) break;
    assert.equal(
      ends,
      times(8, (at) => at % 2 === 1),
    );
  }));

/** Call number `at` of a program that does not wait. */
const inTurn: Readonly<Record<string, (kv: Client, at: number) => Promise<unknown>>> = {
  "`incr` and `get`": (kv, at) => (at % 2 === 0 ? kv.incr("k") : kv.get("k")),
  "`put` and `get`": (kv, at) => (at % 2 === 0 ? kv.put("k", "1") : kv.get("k")),
  "`put` and `getAndDelete`": (kv, at) => (at % 2 === 0 ? kv.put("k", "1") : kv.getAndDelete("k")),
  "`incr` with different bounds": (kv, at) => kv.incr("k", 1, { max: 1_000 + at }),
  "`touch`": (kv) => kv.touch("k", "1h"),
  "transactions on two keys": (kv, at) =>
    kv
      .txn()
      .when({ key: "k", exists: true })
      .do({ op: "put", key: "k", value: `${at}` }, { op: "delete", key: "other" })
      .commit(),
};

for (const [name, call] of Object.entries(inTurn)) {
  test(`100 calls of ${name} on one key need only a few requests`, () =>
    withClient({}, async ({ kv, paths }) => {
      await kv.put("k", "0");
      await Promise.all(times(100, (at) => call(kv, at)));
      assert.ok(paths.length <= 8, paths.join());
    }));
}

test("reads after the last write of a key are no log entries, and share a request", () =>
  withClient({}, async ({ kv, store, paths }) => {
    const keys = times(20, (at) => `k${at}`);
    const calls = keys.flatMap((key) => [kv.put(key, key), kv.get(key), kv.get(key)]);
    await Promise.all(calls);
    assert.equal([paths, store.writes], [["/v1/batch", "/v1/batch/read"], 1]);
  }));

test("a read between two writes of its key has the content type of a read of its own", () =>
  withClient({}, async ({ kv }) => {
    const [, between] = await Promise.all([kv.put("k", "1"), kv.get("k"), kv.put("k", "2")]);
    const alone = await kv.get("k");
    assert.equal([between?.contentType, alone?.contentType], [binary, binary]);
  }));

/** Draws a call whose result shows which calls were before it. */
function drawCall(random: SeededRandom, at: number): (kv: Client) => Promise<unknown> {
  const key = random.pick(["a", "a", "b"]);
  const value = random.below(8) === 0 ? large + at : `${at}`;
  const shown = (entry: Entry | undefined) =>
    entry && `${entry.text().slice(-9)} ${entry.contentType ?? binary}`;
  const both = ["a", "b"].map((each) => ({ op: "append", key: each, value: "1" }) as const);
  return random.pick<(kv: Client) => Promise<unknown>>([
    (kv) => kv.put(key, value).then(() => "put"),
    (kv) => kv.put(key, value, { contentType: `a/${at}` }).then(() => "put"),
    (kv) => kv.put(key, value, { ifNoneMatch: "*" }).then(() => "put"),
    (kv) => kv.delete(key).then(({ deleted }) => deleted),
    (kv) => kv.incr(key, 1, { min: -at }).then((sum) => `${sum.value}`),
    (kv) => kv.get(key).then(shown),
    (kv) => kv.get(key).then(shown),
    (kv) => kv.touch(key, "1h").then(shown),
    (kv) => kv.getAndDelete(key).then(shown),
    async (kv) => shown((await kv.txn().do({ op: "get", key }).commit()).results[0].entry),
    async (kv) =>
      (
        await kv
          .txn()
          .when({ key, exists: true })
          .do(...both)
          .commit()
      ).succeeded,
  ]);
}

async function resultsOf(seed: number, options: ConnectOptions | "one by one"): Promise<unknown[]> {
  let results: unknown[] = [];
  await withClient(options === "one by one" ? {} : options, async ({ kv }) => {
    const random = new SeededRandom(seed);
    const endings: Promise<unknown>[] = [];
    for (let at = 0; at < 150; at++) {
      const ending = drawCall(random, at)(kv).catch((error: { code: string }) => error.code);
      endings.push(ending);
      if (options === "one by one") await ending;
    }
    results = await Promise.all(endings);
  });
  return results;
}

test("calls that do not wait get the results of calls that do, also if values are too large for a batch", async () => {
  for (let seed = 1; seed <= 4; seed++) {
    const expected = await resultsOf(seed, "one by one");
    assert.equal(await resultsOf(seed, {}), expected, `seed ${seed}`);
    assert.equal(await resultsOf(seed, { sharedRevisions: true }), expected, `seed ${seed}`);
  }
});

test("writes of Deno KV to one key share a request, each with its own result and versionstamp", () =>
  withClient({}, async ({ kv, paths }) => {
    const db = await openKv(library, kv);
    const sets = times(50, (at) => db.set(["k"], at));
    const unmet = db
      .atomic()
      .check({ key: ["k"], versionstamp: null })
      .set(["k"], -1)
      .commit();
    const rejected = db
      .atomic()
      .sum(["k"], 1n)
      .commit()
      .catch((error: unknown) => error);
    sets.push(...times(50, (at) => db.set(["k"], 50 + at)));
    const stamps = (await Promise.all(sets)).map(({ versionstamp }) => versionstamp);
    assert.ok(paths.length <= 4, paths.join());
    assert.equal([...new Set(stamps)].toSorted(), stamps);
    assert.equal(await unmet, { ok: false });
    assert.instance(await rejected, TypeError);
    assert.match(String(await rejected), "non-U64 value");
    assert.equal(await db.get(["k"]), { key: ["k"], value: 99, versionstamp: stamps.at(-1) });
  }));

test("writes of Deno KV go alone in their order if a batch is rejected", async () => {
  await withClient({ idempotencyKeys: false }, async ({ kv }) => {
    const db = await openKv(library, kv);
    await Promise.all(times(10, (at) => db.set(["k"], at)));
    assert.is((await db.get(["k"])).value, 9);
  });
  await withClient({}, async ({ kv, store }) => {
    const db = await openKv(library, kv);
    await db.set(["k"], 0);
    store.isFull = true;
    const full = await store.put("k", new Uint8Array());
    assert.ok(!full.ok && full.code === "no_space");
    const ends = await Promise.allSettled([db.set(["k"], 1), db.set(["k"], 2), db.delete(["k"])]);
    assert.equal(
      ends.map((end) => (end.status === "rejected" ? String(end.reason) : "done")),
      [`TypeError: ${full.detail}`, `TypeError: ${full.detail}`, "done"],
    );
  });
});

test.run();
