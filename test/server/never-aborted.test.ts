/** The shared signal of work that is never aborted. */

import { getEventListeners } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { neverAborted } from "../../server/base/never-aborted.ts";

test("it keeps no listener, and can be combined with other signals", () => {
  neverAborted.addEventListener("abort", () => {});
  assert.equal(getEventListeners(neverAborted, "abort"), []);
  const other = new AbortController();
  const both = AbortSignal.any([neverAborted, other.signal]);
  other.abort();
  assert.equal([neverAborted.aborted, both.aborted], [false, true]);
});

test.run();
