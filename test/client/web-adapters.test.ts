/** Sessions and rate limits, as the libraries themselves use them. */

import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sessionStore } from "../../client/adapters/express-session.ts";
import { rateLimiter } from "../../client/adapters/rate-limiter-flexible.ts";
import { limits, session, type Consumption, type Session } from "./libraries.ts";
import { livesMsIn, withSteppedTime } from "./originals/stepped-time.ts";
import { withStore } from "./store.ts";

/** Counts the visits of a browser in its session. `/out` ends the session. */
async function withShop(
  options: object,
  run: (visit: (path: string) => Promise<string>) => Promise<void>,
): Promise<void> {
  const middleware = session({ secret: "s", resave: false, saveUninitialized: false, ...options });
  const listener: RequestListener = (request, response) => {
    middleware(request, response, (error) => {
      const { session: own, url } = request as typeof request & { session: Session };
      if (error !== undefined) response.end("failed");
      else if (url === "/out") own.destroy((reason) => response.end(`out ${String(reason)}`));
      else if (url === "/save") own.save(() => response.end(String(own.visits)));
      else if (url === "/look") response.end(String(own.visits));
      else response.end(String((own.visits = (own.visits ?? 0) + 1)));
    });
  };
  const server = createServer(listener).listen(0, "127.0.0.1");
  await new Promise((resolve) => server.once("listening", resolve));
  const { port } = server.address() as AddressInfo;
  let cookie = "";
  try {
    await run(async (path) => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } });
      cookie = response.headers.getSetCookie()[0]?.split(";")[0] ?? cookie;
      return response.text();
    });
  } finally {
    server.closeAllConnections();
    server.close();
  }
}

test("express-session keeps its sessions in the store, for as long as their cookie", () =>
  withSteppedTime(async (kv, pass, store) => {
    const cookie = { maxAge: 60_000 };
    await withShop({ store: sessionStore(session, kv), cookie }, async (visit) => {
      assert.equal([await visit("/"), await visit("/")], ["1", "2"]);
      const [row] = [...store.rows.values()];
      assert.match(row?.key ?? "", /^session\/./);
      assert.equal(livesMsIn(store), [60_000]);
      await pass(40_000);
      assert.is(await visit("/look"), "2");
      assert.equal(livesMsIn(store), [60_000], "a visit renews it");
      assert.is(await visit("/out"), "out null");
      assert.is(store.rows.size, 0);
    });
  }));

test("a rolling session that is saved after several visits stays", () =>
  withSteppedTime(async (kv, pass) => {
    const options = { store: sessionStore(session, kv), rolling: true, cookie: { maxAge: 2_000 } };
    await withShop(options, async (visit) => {
      await visit("/");
      for (const path of ["/look", "/look", "/look", "/save", "/look"]) {
        await pass(700);
        assert.is(await visit(path), "1", path);
      }
    });
  }));

test("a session ends with its cookie, even if an outage has paused the time of its key", () =>
  withSteppedTime(async (kv, pass, store) => {
    const sessions = sessionStore(session, kv);
    await withShop({ store: sessions, cookie: { maxAge: 300_000 } }, async (visit) => {
      await visit("/");
      const [key = ""] = store.rows.keys();
      const before = await kv.touch(key, "1h");
      await pass(300_000);
      assert.is(await visit("/look"), "undefined");
      assert.equal(await new Promise((resolve) => sessions.all((_, all) => resolve(all))), {});
      const cookie = { expires: new Date(Date.now() + 300_000) };
      await new Promise((resolve) =>
        sessions.touch(key.slice("session/".length), { cookie }, resolve),
      );
      assert.is((await kv.get(key))?.revision, before?.revision, "a touch does not renew it");
    });
  }));

test("a touch stores the cookie of its call, and undoes no other request's write or logout", () =>
  withStore(async (kv) => {
    const sessions = sessionStore(session, kv);
    const stored = async (): Promise<unknown> => (await kv.get("session/a"))?.json();
    const cookie = { path: "/first" };
    const touch = () => new Promise((resolve) => sessions.touch("a", { cookie }, resolve));
    await new Promise((resolve) => sessions.set("a", { cookie: {}, visits: 1 }, resolve));
    const touching = touch();
    cookie.path = "/later";
    await touching;
    assert.equal(await stored(), { cookie: { path: "/first" }, visits: 1 });
    await Promise.all([touch(), kv.put("session/a", '{"visits":2}')]);
    assert.equal(await stored(), { visits: 2 });
    await Promise.all([touch(), kv.delete("session/a")]);
    assert.is(await stored(), undefined);
  }));

test("a session whose cookie ends with the browser, by `expires = false` too, stays", () =>
  withSteppedTime(async (kv, _pass, store) => {
    const sessions = sessionStore(session, kv, { ttl: "1h" });
    for (const expires of [false, null, undefined]) {
      const data = { cookie: { originalMaxAge: null, expires } };
      await new Promise((resolve) => sessions.set("a", data, resolve));
      await new Promise((resolve) => sessions.touch("a", data, resolve));
      assert.equal(livesMsIn(store, "session/a"), [3_600_000], String(expires));
    }
  }));

test("the store counts, lists and clears its sessions, and nothing else", () =>
  withSteppedTime(async (kv, _pass, store) => {
    await kv.put("other", "");
    const sessions = sessionStore(session, kv, { ttl: "1h" });
    const data = { cookie: { originalMaxAge: null }, visits: 3 };
    await new Promise((resolve) => sessions.set("a", data, resolve));
    assert.equal(livesMsIn(store, "session/a"), [3_600_000]);
    const all = await new Promise((resolve) => sessions.all((_, found) => resolve(found)));
    assert.equal(all, { a: data });
    const count = (): Promise<number | undefined> =>
      new Promise((resolve) => sessions.length((_, found) => resolve(found)));
    assert.is(await count(), 1);
    await new Promise((resolve) => sessions.clear(resolve));
    assert.equal([await count(), store.rows.size], [0, 1]);
    kv.close();
    const error = await new Promise((resolve) => sessions.get("a", resolve));
    assert.match(String(error), /aborted/);
  }));

const outcomeOf = (promise: Promise<Consumption>): Promise<Consumption> =>
  promise.catch((reason: unknown) => reason as Consumption);

test("rate-limiter-flexible shares its limits, and a new duration begins on time", () =>
  withStore(async (kv, store) => {
    const make = () => rateLimiter(limits, kv, { points: 2, duration: 10 });
    const [one, other] = [make(), make()];
    const first = await one.consume("ada");
    assert.equal([first.remainingPoints, first.isFirstInDuration], [1, true]);
    assert.ok(first.msBeforeNext > 9_000 && first.msBeforeNext <= 10_000);
    assert.is((await other.consume("ada")).remainingPoints, 0);
    const refused = await outcomeOf(one.consume("ada"));
    assert.equal([refused instanceof limits.RateLimiterRes, refused.consumedPoints], [true, 3]);
    assert.is((await one.get("ada"))?.consumedPoints, 3);
    store.timeMs = 10_000;
    await kv.put("any", "");
    assert.is(await one.get("ada"), null, "the key is still there, but its time is over");
    const again = await Promise.all([one.consume("ada"), other.consume("ada")]);
    assert.equal(
      again.map(({ consumedPoints }) => consumedPoints).sort((a, b) => a - b),
      [1, 2],
    );
    assert.equal([await one.delete("ada"), await one.delete("ada")], [true, false]);
  }));

test("rate-limiter-flexible blocks, rewards and penalises", () =>
  withStore(async (kv, store) => {
    const limiter = rateLimiter(limits, kv, { points: 2, duration: 10, blockDuration: 60 });
    assert.is((await limiter.penalty("a", 2)).consumedPoints, 2);
    assert.is((await limiter.reward("a", 1)).consumedPoints, 1);
    await limiter.consume("a");
    assert.ok((await outcomeOf(limiter.consume("a"))).msBeforeNext > 50_000);
    assert.is(store.rows.get("rate-limits/rlflx:a")?.expiresMs, 60_000);
    await limiter.set("b", 1, 0);
    assert.equal([(await limiter.get("b"))?.msBeforeNext, await limiter.get("c")], [-1, null]);
  }));

test("a limiter counts each concurrent call once", () =>
  withStore(async (kv) => {
    const limiter = rateLimiter(limits, kv, { points: 3, duration: 60 });
    const results = await Promise.all(["a", "b", "a", "b", "a"].map((key) => limiter.consume(key)));
    assert.equal(
      results.map(({ remainingPoints }) => remainingPoints).sort((a, b) => a - b),
      [0, 1, 1, 2, 2],
    );
  }));

test.run();
