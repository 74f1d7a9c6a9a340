/** What comes again and again is logged once, and then as a count. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { RepeatedWarnings } from "../../../../server/replica/peers/repeated-warnings.ts";

const minuteMs = 60_000;

test("a warning that repeats is logged once, and its count ten minutes later", () => {
  let nowMs = 0;
  const logged: string[] = [];
  const warnings = new RepeatedWarnings({ monotonicMs: () => nowMs }, (text) => logged.push(text));
  for (nowMs = 0; nowMs <= 10 * minuteMs; nowMs += 200) warnings.warn("node 3 is refused");
  warnings.warn("node 4 is refused");
  assert.equal(logged, [
    "node 3 is refused",
    "node 3 is refused (3000 times in 10 minutes)",
    "node 4 is refused",
  ]);
});

test("a warning that comes again much later is news", () => {
  let nowMs = 0;
  const logged: string[] = [];
  const warnings = new RepeatedWarnings({ monotonicMs: () => nowMs }, (text) => logged.push(text));
  warnings.warn("node 3 is refused");
  nowMs = 60 * minuteMs;
  warnings.warn("node 3 is refused");
  assert.equal(logged, ["node 3 is refused", "node 3 is refused"]);
});

test.run();
