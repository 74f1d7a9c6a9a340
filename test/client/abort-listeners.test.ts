/** Node.js 20 warns if one signal has more than ten listeners. */

import { getEventListeners } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { onAbort } from "../../client/values/abort-listeners.ts";
import { pause } from "../../client/values/time.ts";

test("many pauses share one listener, and an abort ends them all", async () => {
  const closing = new AbortController();
  const pauses = Array.from({ length: 20 }, () => pause(3_600_000, closing.signal));
  const count = getEventListeners(closing.signal, "abort").length;
  closing.abort();
  await Promise.all(pauses);
  assert.equal([count, getEventListeners(closing.signal, "abort").length], [1, 0]);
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
