/** How the adapters translate the times to live of the libraries that they serve. */

import { Keyv } from "keyv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { sessionStore } from "../../client/adapters/express-session.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { rateLimiter } from "../../client/adapters/rate-limiter-flexible.ts";
import { kvErrorOf } from "./errors.ts";
import { Keyv6, limits, session } from "./libraries.ts";
import { livesMsIn, withSteppedTime } from "./originals/stepped-time.ts";
import { withStore } from "./store.ts";

test("Better Auth: a value without time left is gone at once, and so is the one before it", () =>
  withStore(async (kv) => {
    const storage = secondaryStorage(kv);
    // Better Auth rounds the rest of a session's life down to whole seconds.
    for (const ttl of [0, -0, -3, -0.5]) {
      await storage.set("session", "old");
      await storage.set("session", "new", ttl);
      assert.is(await storage.get("session"), null, `ttl ${ttl}`);
    }
  }));

test("Better Auth: a time in seconds may have a fraction, and without one a value stays", () =>
  withSteppedTime(async (kv, _pass, store) => {
    const storage = secondaryStorage(kv);
    await storage.set("a", "1", 1.5);
    assert.equal(livesMsIn(store), [1_500]);
    for (const none of [undefined, null]) {
      await storage.set("a", "2", none);
      assert.is(await storage.get("a"), "2");
      assert.is(store.rows.get("better-auth/a")?.expiresMs, undefined);
    }
  }));

test("Better Auth: a time that is no number is refused, because the value would stay for ever", () =>
  withStore(async (kv, store) => {
    const { code, field } = await kvErrorOf(secondaryStorage(kv).set("a", "1", Number.NaN));
    assert.equal([code, field], ["bad_request", "ttl"]);
    assert.is(store.rows.size, 0);
  }));

test("Better Auth: a counter that begins without time is 1, and one that is there goes on", () =>
  withStore(async (kv) => {
    const storage = secondaryStorage(kv);
    assert.equal([await storage.increment("a", 0), await storage.increment("a", -1)], [1, 1]);
    assert.is(await storage.get("a"), null);
    assert.equal([await storage.increment("a", 60), await storage.increment("a", 0)], [1, 2]);
  }));

test("Better Auth: a code or a counter whose time is over is gone before the cluster deletes it", () =>
  withSteppedTime(async (kv, pass) => {
    const storage = secondaryStorage(kv);
    await storage.set("code", "1234", 10);
    assert.equal([await storage.increment("a", 10), await storage.increment("a", 10)], [1, 2]);
    await pass(10_001);
    assert.equal([await storage.get("code"), await storage.getAndDelete("code")], [null, null]);
    assert.equal([await storage.increment("a", 10), await storage.increment("a", 10)], [1, 2]);
  }));

test("Keyv: a value that is too large gives one warning, because Keyv drops the error", () =>
  withStore(async (kv) => {
    const [warn, warnings] = [console.warn.bind(console), [] as string[]];
    console.warn = (text: string) => void warnings.push(text);
    try {
      const store = keyvStore(kv);
      const [keyv, large] = [new Keyv({ store }), "x".repeat(1024 * 1024 + 1)];
      await keyv.set("page", "old");
      assert.equal([await keyv.set("page", large), await keyv.get("page")], [false, "old"]);
      assert.is((await kvErrorOf(store.set("page", large))).code, "too_large");
    } finally {
      console.warn = warn;
    }
    assert.is(warnings.length, 1);
    assert.match(warnings.join(), /earlier value.*1048576/);
  }));

test("Keyv 5: `clear` is refused if the store cannot know the keys of its caller", () =>
  withStore(async (kv, node) => {
    const [store, options] = [keyvStore(kv), { throwOnErrors: true }];
    const sharing = ["a", "b"].map((namespace) => new Keyv({ store, namespace, ...options }));
    const bare = new Keyv({ store: keyvStore(kv), useKeyPrefix: false, ...options });
    for (const keyv of [...sharing, bare]) {
      await keyv.set("key", 1);
      const { message } = await kvErrorOf(keyv.clear());
      assert.match(message, keyv === bare ? "useKeyPrefix" : "several namespaces");
    }
    await kvErrorOf(bare.iterator?.(undefined).next() ?? Promise.resolve());
    assert.is(node.rows.size, 3);
  }));

test("Keyv 5: on a shared store, `iterator` fails instead of yielding another namespace", () =>
  withStore(async (kv) => {
    const store = keyvStore(kv);
    const [older, newest] = [
      new Keyv({ store, namespace: "a" }),
      new Keyv({ store, namespace: "b" }),
    ];
    const entries = (keyv: Keyv) => Array.fromAsync(keyv.iterator?.(undefined) ?? []);
    await older.set("key", 1);
    await newest.set("key", 2);
    assert.match((await kvErrorOf(entries(older))).message, "several namespaces");
    assert.equal(await entries(newest), [["key", 2]]);
    assert.is((await store.iterator("a").next()).value?.[0], "a:key");
    older.namespace = "a";
    assert.equal(await entries(older), [["key", 1]]);
  }));

test("Keyv 5: direct calls of the store do not disable `clear` and `iterator`", () =>
  withStore(async (kv, node) => {
    const options = { namespace: "d", throwOnErrors: true };
    for (const isFirstCall of [true, false]) {
      await new Keyv({ store: keyvStore(kv), ...options }).set("key", 1);
      const store = keyvStore(kv);
      const keyv = new Keyv({ store, ...options });
      if (!isFirstCall) await keyv.set("key", 1);
      await Promise.all([store.get("health"), store.getMany(["other:key"]), store.delete("old")]);
      await store.set("health", isFirstCall ? "ok" : JSON.stringify({ value: "ok" }));
      assert.equal((await keyv.iterator?.(undefined).next())?.value, ["key", 1]);
      await keyv.clear();
      assert.equal([...node.rows.keys()], ["keyv/health"]);
    }
  }));

test("Keyv 5: `clear` works for two users of one namespace, after a new name, and without a namespace", () =>
  withStore(async (kv, node) => {
    await kv.put("keyv/other:key", "");
    const store = keyvStore(kv);
    const [one, renamed] = [new Keyv({ store }), new Keyv({ store: keyvStore(kv) })];
    renamed.namespace = "new";
    const bare = new Keyv(keyvStore(kv, { prefix: "bare/" }), {
      useKeyPrefix: false,
      namespace: undefined as never,
    });
    for (const keyv of [one, new Keyv({ store }), renamed, bare]) {
      await keyv.set("key", 1);
      await keyv.clear();
      assert.equal([...node.rows.keys()], ["keyv/other:key"]);
    }
  }));

test("Keyv: `deleteMany` deletes the keys of its call, and tells Keyv 6 which ones existed", () =>
  withStore(async (kv, node) => {
    const keyv = new Keyv6({ store: keyvStore(kv) });
    await keyv.set("there", 1);
    assert.equal(await keyv.deleteMany(["there", "missing"]), [true, false]);
    const store = keyvStore(kv);
    const keys = Array.from({ length: 200 }, (_, at) => String(at));
    await Promise.all(keys.map((key) => store.set(key, "")));
    const deleting = store.deleteMany(keys);
    keys.fill("other");
    assert.equal([await deleting, node.rows.size], [true, 0]);
  }));

test("Keyv: 0 is no time, a negative one is over", () =>
  withStore(async (kv, store) => {
    const adapter = keyvStore(kv);
    const keyv = new Keyv({ store: adapter });
    for (const set of [
      (ttl?: number) => keyv.set("a", "1", ttl),
      (ttl?: number) => adapter.set("keyv:a", "1", ttl),
    ]) {
      assert.is(await set(0), true);
      assert.is(store.rows.get("keyv/keyv:a")?.expiresMs, undefined);
      assert.is(await set(-5), true);
      assert.is(store.rows.size, 0);
      assert.is(await set(1.5), true);
      assert.is(store.rows.get("keyv/keyv:a")?.expiresMs, store.timeMs + 2);
      assert.is(await set(), true);
      assert.is(store.rows.get("keyv/keyv:a")?.expiresMs, undefined);
    }
  }));

for (const [version, Library] of [
  [5, Keyv],
  [6, Keyv6],
] as const) {
  test(`Keyv ${version}: values, times, and namespaces that are cleared alone`, () =>
    withStore(async (kv, store) => {
      const [pages, users] = ["pages", "users"].map(
        (namespace) => new Library({ store: keyvStore(kv), namespace }),
      );
      assert.ok(pages && users);
      await users.set("1", { name: "Ada" });
      await pages.set("/", { title: "hello" }, 60_000);
      await pages.set("/about", "us");
      assert.equal([await pages.get("/"), await pages.get("1")], [{ title: "hello" }, undefined]);
      assert.equal(await pages.get(["/about", "/none"]), ["us", undefined]);
      assert.equal([await pages.has("/"), await pages.has("/none")], [true, false]);
      const times = [...store.rows.values()].map(({ expiresMs = 0 }) => expiresMs);
      assert.ok(Math.max(...times) > 59_000 && Math.max(...times) <= 60_000, String(times));
      const keys: unknown[] = [];
      for await (const [key] of pages.iterator?.({}) ?? []) keys.push(key);
      assert.equal(keys, ["/", "/about"]);
      assert.is(await pages.delete("/about"), true);
      await pages.clear();
      assert.equal([await pages.get("/"), await users.get("1")], [undefined, { name: "Ada" }]);
      assert.is(store.rows.size, 1);
    }));
}

test("values that are kept longer than a key can live get the longest time", () =>
  withSteppedTime(async (kv, _pass, store) => {
    const longestMs = 3_650 * 86_400_000;
    const data = { cookie: { originalMaxAge: null, expires: new Date("9999-12-31") } };
    const sessions = sessionStore(session, kv);
    await new Promise((resolve) => sessions.set("a", data, resolve));
    await keyvStore(kv).set("a", "v", Infinity);
    await secondaryStorage(kv).set("a", "v", 1e12);
    await secondaryStorage(kv).increment("b", 1e12);
    await rateLimiter(limits, kv, { points: 1, duration: 1e12 }).consume("a");
    const lives = livesMsIn(store);
    assert.equal(lives, [longestMs, longestMs, longestMs, longestMs, longestMs]);
  }));

test.run();
