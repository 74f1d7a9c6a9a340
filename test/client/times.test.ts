/** Long times, which no single timer can wait for, and machines that were suspended. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError, type Client } from "../../client/client.ts";
import { until } from "../e2e/wait.ts";
import { simulateTimeInEachTest, suspendMachine } from "../fake-time.ts";
import { promised } from "../faults/form.ts";
import { fakeClient, written, type FakeRequest } from "./fake-server.ts";

simulateTimeInEachTest();

/** A runtime fires a longer timer at once. */
const timerMsMax = 2 ** 31 - 1;

/** The longest time that a timer was set to while `run` ran. */
async function longestTimer(run: () => Promise<void>): Promise<number> {
  const { setTimeout: real } = globalThis;
  let longestMs = 0;
  const noting = (call: () => void, ms = 0): unknown => {
    longestMs = Math.max(longestMs, ms);
    return real(call, ms);
  };
  globalThis.setTimeout = noting as unknown as typeof real;
  try {
    await run();
  } finally {
    globalThis.setTimeout = real;
  }
  return longestMs;
}

const isLeaseOrLock = ({ path }: FakeRequest): boolean =>
  /^\/v1\/(leases|locks|elections)/.test(path);
const given = (): Response => new Response('{"id":7,"name":"a","token":7,"lease":7}');

const longTimes: [what: string, ask: (kv: Client) => Promise<unknown>][] = [
  ["a call's time", (kv) => kv.put("k", "v")],
  ["a lease", (kv) => kv.lease("100d")],
  ["a lock's time and wait", (kv) => kv.lock("a", { ttl: "100d", wait: "1000d" })],
  ["a leader's", (kv) => kv.campaign("a", "v", { ttl: "3650d" })],
  ["a read's wait", (kv) => kv.get("k", { wait: "100d" })],
];

for (const [what, ask] of longTimes) {
  test(`${what} may be longer than a timer`, async () => {
    const { kv } = fakeClient((asked) => (isLeaseOrLock(asked) ? given() : written(7)), {
      timeout: "60d",
    });
    const longestMs = await longestTimer(async () => {
      await ask(kv);
      kv.close();
    });
    assert.ok(longestMs > 0 && longestMs <= timerMsMax, `${longestMs} ms`);
  });
}

async function suspendedFor(ms: number, run: () => Promise<unknown>): Promise<void> {
  using _suspension = suspendMachine(ms);
  await run();
}

const silent = (): Promise<never> => new Promise(() => {});

test("after a suspend that was longer than its time, a lock is lost at once", async () => {
  const { kv } = fakeClient((asked) => (asked.path === "/v1/locks/a" ? given() : silent()));
  const lock = await kv.lock("a", { ttl: "60s" });
  const lease = await kv.lock("a", { ttl: "60s" });
  assert.is(lock.signal.aborted, false);
  await suspendedFor(61_000, async () => {
    assert.is(lock.signal.aborted, true);
    assert.ok(KvError.is(lock.signal.reason, "not_found"));
  });
  assert.is(lease.signal.aborted, false);
  kv.close();
});

test("a program that only listens hears soon that its lock was lost in a suspend", async () => {
  const { kv } = fakeClient((asked) => (asked.path === "/v1/locks/a" ? given() : silent()));
  const { signal } = await kv.lock("a", { ttl: "60s" });
  await suspendedFor(61_000, () =>
    until("it is lost", promised(5_000), async () => signal.aborted),
  );
  kv.close();
});

test("after a suspend that was shorter, a lock is renewed without delay", async () => {
  const { kv, asked } = fakeClient(given);
  const { signal } = await kv.lock("a", { ttl: "60s" });
  await suspendedFor(40_000, () =>
    until("it is renewed", promised(5_000), async () =>
      asked.some(({ path }) => path.endsWith("/keepalive")),
    ),
  );
  assert.is(signal.aborted, false);
  kv.close();
});

test.run();
