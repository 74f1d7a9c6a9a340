/** Locks of the client: how they are kept, how their loss is told, and how a place is not lost. */

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../client/client.ts";
import { promised } from "../../faults/form.ts";
import { currentRuntime, runtimeCommand } from "../../harness/run-file.ts";
import { simulateTimeInEachTest } from "../../fake-time.ts";
import { until } from "../../e2e/wait.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { fakeClient, problem, type FakeRequest, type Handler } from "../../client/fake-server.ts";

simulateTimeInEachTest();

const json = (value: object, status = 200): Response =>
  new Response(JSON.stringify(value), { status });
const entered = (): Response => json({ name: "a", token: 7, lease: 7 });

const isEntering = ({ method, path }: FakeRequest): boolean =>
  method === "POST" && path === "/v1/locks/a";
const isRenewal = ({ path }: FakeRequest): boolean => path === "/v1/leases/7/keepalive";

/** A server that gives the lock, and whose other answers are `others`. */
const giving =
  (others: Handler): Handler =>
  (asked, nth) =>
    isEntering(asked) ? entered() : others(asked, nth);

test("a lock is kept alive until it is released by its token, and then no more", async () => {
  const { kv, asked } = fakeClient(giving(() => json({ released: true })));
  const lock = await kv.lock("a", { ttl: 300 });
  assert.equal([lock.name, lock.token, lock.lease], ["a", 7, 7]);
  await until("it is renewed", 5_000, async () => asked.filter(isRenewal).length >= 3);
  assert.is(lock.signal.aborted, false);
  await lock.release();
  assert.equal([asked.at(-1)?.method, asked.at(-1)?.path], ["DELETE", "/v1/locks/a?token=7"]);
  const count = asked.length;
  await new Promise((resolve) => setTimeout(resolve, 250));
  assert.is(asked.length, count);
  assert.is(lock.signal.aborted, false);
});

test("the end of a block gives the lock back, whatever the server says", async () => {
  for (const answer of [() => json({}), () => problem(409, "conflict"), () => "refused" as const]) {
    const { kv, asked } = fakeClient(giving(answer), { timeout: 100 });
    {
      await using lock = await kv.lock("a");
      assert.is(lock.token, 7);
    }
    assert.ok(asked.some(({ method }) => method === "DELETE"));
  }
});

test("a lock whose lease is gone is lost at once", async () => {
  const { kv } = fakeClient(giving(() => problem(404, "not_found", { field: "lease" })));
  const lock = await kv.lock("a", { ttl: 300 });
  await until("it is lost", promised(1_000), async () => lock.signal.aborted);
  assert.ok(KvError.is(lock.signal.reason, "not_found"));
});

test("a lock that nobody can renew is lost when its time is over, and not before", async () => {
  const { kv } = fakeClient(giving(() => "refused"));
  const lock = await kv.lock("a", { ttl: 500 });
  await new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
  assert.is(performance.now(), 500);
});

test("a program ends, although it has a lease that no node renews", () => {
  const directory = mkdtempSync(join(tmpdir(), "kv-lease-"));
  const file = join(directory, "program.mjs");
  const program = `
    import process from "node:process";
    import { connect } from ${JSON.stringify(new URL("../../../client/client.ts", import.meta.url).href)};
    const work = setInterval(() => {}, 1_000);
    const fetch = async (url) => {
      if (url.endsWith("/v1/leases")) return new Response('{"id":7,"ttlMs":30000}');
      clearInterval(work);
      return Response.json({ code: "forbidden" }, { status: 403 });
    };
    const lease = await connect("one:1", { fetch, discover: false }).lease("30s");
    // The machine was suspended, so the lease has to be renewed at once.
    const { now } = Date;
    Date.now = () => now() + 11_000;
    process.on("exit", () => console.log("lost", lease.isLost));`;
  try {
    writeFileSync(file, program);
    const [runtime, ...options] = runtimeCommand(currentRuntime());
    assert.match(execFileSync(runtime, [...options, file], { encoding: "utf8" }), "lost false");
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("closing the client loses its locks", async () => {
  const { kv } = fakeClient(giving(() => json({})));
  const lock = await kv.lock("a");
  kv.close();
  assert.is(lock.signal.aborted, true);
});

test("a lost answer is asked for again under the same key, a lost place under another", async () => {
  const { kv, asked } = fakeClient((question, nth) => {
    if (!isEntering(question)) return json({});
    if (nth === 1) return Promise.reject(new TypeError("the connection was reset"));
    return nth === 2 ? problem(409, "conflict") : entered();
  });
  await (await kv.lock("a")).release();
  const keys = asked.filter(isEntering).map(({ headers }) => headers.get("idempotency-key"));
  assert.is(keys.length, 3);
  assert.is(keys[0], keys[1]);
  assert.is.not(keys[1], keys[2]);
});

const bodyOf = ({ body }: FakeRequest): unknown => JSON.parse(body);

test("a wait that is longer than a request goes on with the same place", async () => {
  const kept = (): Response => json({ name: "a", token: 7, lease: 7 }, 202);
  const { kv, asked } = fakeClient((question, nth) => {
    if (!isEntering(question)) return json({});
    return nth < 3 ? kept() : entered();
  });
  const lock = await kv.lock("a", { ttl: "9s" });
  assert.equal([lock.token, lock.lease], [7, 7]);
  const wait = "10000ms";
  assert.equal(asked.map(bodyOf), [
    { ttl: "9000ms", wait, keepPlace: true },
    { lease: 7, wait, keepPlace: true },
    { lease: 7, wait, keepPlace: true },
  ]);
  await lock.release();
});

test("a place that was kept is given up with the wait, and taken anew where its lease has ended", async () => {
  const given = new AbortController();
  const { kv, asked } = fakeClient((question, nth) => {
    if (!isEntering(question)) return json({});
    if (nth === 2) return problem(404, "not_found", { field: "lease" });
    if (nth === 4) given.abort();
    return json({ name: "a", token: nth, lease: nth }, 202);
  });
  const error: unknown = await kv
    .lock("a", { signal: given.signal })
    .catch((reason: unknown) => reason);
  assert.ok(KvError.is(error, "aborted"));
  const leases = asked.filter(isEntering).map((each) => (bodyOf(each) as { lease?: number }).lease);
  assert.equal(leases, [undefined, 1, undefined, 3]);
  await until("it is given up", 1_000, async () => asked.at(-1)?.path === "/v1/leases/4");
});

test("who does not want to wait, or no longer, hears that it is taken", async () => {
  for (const wait of [0, "0s", 250]) {
    const { kv, asked } = fakeClient(() => problem(409, "conflict", { outcome: "not_applied" }));
    const error: unknown = await kv.lock("a", { wait }).catch((reason: unknown) => reason);
    assert.ok(KvError.is(error, "conflict"));
    assert.is(asked.length > 1, wait === 250);
  }
});

test("a lock that was waited for longer than its time is renewed before it is given", async () => {
  let renewals = 0;
  const { kv } = fakeClient(async (question) => {
    if (isRenewal(question)) {
      renewals++;
      return renewals === 1 ? problem(404, "not_found") : json({});
    }
    if (isEntering(question)) await new Promise((resolve) => setTimeout(resolve, 150));
    return isEntering(question) ? entered() : json({});
  });
  const lock = await kv.lock("a", { ttl: 300 });
  assert.is(renewals, 2);
  await lock.release();
});

test("a limit of the cluster ends the wait at once", async () => {
  const { kv, asked } = fakeClient(() => problem(409, "conflict", { field: "ttl" }));
  const error = await kvErrorOf(kv.lock("a", { signal: AbortSignal.timeout(5_000) }));
  assert.equal([error.code, error.field, asked.length], ["conflict", "ttl", 1]);
});

test("a lock that is given while the wait is aborted is released", async () => {
  const stop = new AbortController();
  const { kv, asked } = fakeClient((question, nth) => {
    if (nth > 1) return isEntering(question) ? entered() : json({});
    queueMicrotask(() => stop.abort());
    return new Promise(() => {});
  });
  assert.is((await kvErrorOf(kv.lock("a", { signal: stop.signal }))).code, "aborted");
  await until("it is released", 5_000, async () => asked.at(-1)?.path === "/v1/leases/7");
  const keys = asked.filter(isEntering).map(({ headers }) => headers.get("idempotency-key"));
  assert.equal(keys, [keys[0], keys[0]]);
});

test.run();
