/** Many waits on one signal share one listener. */

import { getEventListeners } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { onAbort } from "../../client/values/abort-listeners.ts";
import { pause } from "../../client/values/time.ts";
import { withStore } from "./store.ts";

test("many pauses share one listener, and an abort ends them all", async () => {
  const closing = new AbortController();
  const pauses = Array.from({ length: 20 }, () => pause(3_600_000, closing.signal));
  const count = getEventListeners(closing.signal, "abort").length;
  closing.abort();
  await Promise.all(pauses);
  assert.equal([count, getEventListeners(closing.signal, "abort").length], [1, 0]);
});

test("concurrent calls share one listener of their signal", async () => {
  await withStore(async (kv) => {
    const { signal } = new AbortController();
    const add = signal.addEventListener.bind(signal);
    let most = 0;
    signal.addEventListener = (...args: Parameters<typeof add>) => {
      add(...args);
      most = Math.max(most, getEventListeners(signal, "abort").length);
    };
    await Promise.all(Array.from({ length: 40 }, (_, at) => kv.put(`k${at % 20}`, "", { signal })));
    assert.equal([most, getEventListeners(signal, "abort").length], [1, 0]);
  });
});

test("a removed callback is not called, and a second removal concerns no other callback", () => {
  const closing = new AbortController();
  const called: string[] = [];
  const remove = onAbort(closing.signal, () => called.push("removed"));
  remove();
  onAbort(closing.signal, () => called.push("kept"));
  remove();
  closing.abort();
  assert.equal(called, ["kept"]);
});

test.run();
