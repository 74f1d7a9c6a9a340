/** Errors of a replaced `fetch`: a signal of a framework passes unchanged, and any other error counts as a failed network. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../client/client.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, written } from "./fake-server.ts";

simulateTimeInEachTest();

const marked = (fields: object): Error => Object.assign(new Error("failed"), fields);
const dynamicPage = marked({ digest: "DYNAMIC_SERVER_USAGE" });
const redirect = marked({ digest: "NEXT_REDIRECT;replace;/login;307;" });

/** Its first requests fail with these errors. */
const failingWith = (...errors: readonly Error[]) =>
  fakeClient((_, nth) => (nth > errors.length ? written(7) : Promise.reject(errors[nth - 1])));

test("the signal by which Next.js marks a page as dynamic ends a call unchanged", async () => {
  const calls: ((kv: Client) => Promise<unknown>)[] = [
    (kv) => kv.get("k"),
    (kv) => kv.count(),
    (kv) => kv.incr("k"),
    (kv) => kv.update("k", () => "v"),
    (kv) => kv.open({ method: "GET", path: "/v1/backup" }),
  ];
  for (const signal of [dynamicPage, marked({ code: "NEXT_STATIC_GEN_BAILOUT" })]) {
    for (const call of calls) {
      const { kv, asked } = failingWith(signal);
      assert.is(await call(kv).catch((error: unknown) => error), signal);
      await kv.put("k", "v");
      assert.equal(
        asked.map(({ origin }) => origin),
        ["http://one:1", "http://one:1"],
        "the node is not blamed",
      );
    }
  }
});

test("a write that may have been executed keeps its outcome, and has the signal as its cause", async () => {
  for (const errors of [[redirect], [new TypeError("fetch failed"), dynamicPage]]) {
    const error = await kvErrorOf(failingWith(...errors).kv.put("k", "v"));
    assert.is(error.outcome, "unknown");
    assert.is(error.cause, errors.at(-1));
  }
  assert.is(
    await failingWith(redirect)
      .kv.get("k")
      .catch((error: unknown) => error),
    redirect,
  );
});

test("calls are retried after the errors of node-fetch, undici, Workers and mocks", async () => {
  for (const error of [
    marked({ name: "FetchError", type: "system", code: "ECONNRESET" }),
    new TypeError("fetch failed", { cause: marked({ code: "UND_ERR_SOCKET" }) }),
    new Error("Network connection lost."),
    new DOMException("too slow", "TimeoutError"),
    new Error("boom"),
  ]) {
    assert.equal(await failingWith(error).kv.put("k", "v"), { revision: 7 });
    assert.is((await failingWith(error).kv.get("k"))?.revision, 7);
  }
});

test.run();
