/** Thousands of calls at once do not time out behind each other. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, KvError } from "../../client/client.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, written } from "./fake-server.ts";

simulateTimeInEachTest();

const count = 300;
const each = <T>(call: (at: number) => Promise<T>): Promise<T>[] =>
  Array.from({ length: count }, (_, at) => call(at));

test("at most 128 writes with options are under way, and reads do not wait for them", async () => {
  let running = 0;
  let most = 0;
  const open = Promise.withResolvers<void>();
  const { kv, asked } = fakeClient(async ({ method }) => {
    if (method === "GET") return written(7);
    most = Math.max(most, ++running);
    await open.promise;
    running--;
    return written(7);
  });
  const puts = each((at) => kv.put(`k${at}`, "v", { ttl: "1h" }));
  await kv.get("a", { level: "local" });
  assert.is(asked.length, 129);
  open.resolve();
  await Promise.all(puts);
  assert.equal([most, asked.length], [128, count + 1]);
});

test("at most 8 MiB are under way, and all values arrive", async () => {
  let running = 0;
  let most = 0;
  const { kv, asked } = fakeClient(async () => {
    most = Math.max(most, ++running);
    await new Promise((resolve) => setImmediate(resolve));
    running--;
    return written(7);
  });
  const value = new Uint8Array(1 << 20);
  await Promise.all(Array.from({ length: 20 }, (_, at) => kv.put(`k${at}`, value)));
  assert.equal([most, asked.length], [8, 20]);
});

test("a call that is aborted or closed before it has a slot is not sent", async () => {
  const { kv, asked } = fakeClient(() => new Promise(() => {}));
  const stop = new AbortController();
  const first = each((at) => kvErrorOf(kv.put(`k${at}`, "v", { ttl: "1h" })));
  const aborted = kvErrorOf(kv.put("a", "v", { ttl: "1h", signal: stop.signal }));
  stop.abort();
  assert.equal([(await aborted).code, (await aborted).outcome], ["aborted", "not_applied"]);
  kv.close();
  const outcomes = (await Promise.all(first)).map(({ code, outcome }) => `${code} ${outcome}`);
  assert.is(outcomes.filter((outcome) => outcome === "aborted unknown").length, 128);
  assert.is(outcomes.filter((outcome) => outcome === "aborted not_applied").length, count - 128);
  assert.is(asked.length, 128);
});

test("if no node answers, calls do not wait for a slot longer than for an answer", async () => {
  let asked = 0;
  const kv = connect("one:1", {
    timeout: 200,
    fetch: (_, { signal }) =>
      new Promise((_resolve, reject) => {
        asked++;
        signal?.addEventListener("abort", () => reject(new Error("aborted")));
      }),
  });
  const errors = await Promise.all(each((at) => kvErrorOf(kv.put(`k${at}`, "v", { ttl: "1h" }))));
  assert.ok(errors.every((error) => KvError.is(error, "timeout")));
  assert.is(errors.filter(({ outcome }) => outcome === "not_applied").length, count - asked);
  assert.ok(asked <= 2 * 128, `${asked}`);
});

test.run();
