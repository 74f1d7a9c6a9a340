/** When the clients of rejected requests are served again. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { RejectionPace } from "../../../server/api/http/admission.ts";

/** The pace of a node that answers 8,000 requests a second. */
function busy(): RejectionPace {
  const pace = new RejectionPace(0);
  for (let ms = 0; ms <= 1_000; ms++) for (let i = 0; i < 8; i++) pace.answered(ms);
  return pace;
}

test("the client of a single rejected request may retry at once", () => {
  assert.is(busy().rejected(5_000), 5_000);
});

test("the clients of many rejected requests rest in turn, an eighth of the rate of answers", () => {
  const pace = busy();
  const rests = Array.from({ length: 2_000 }, () => pace.rejected(1_000) - 1_000);
  assert.ok(rests.every((rest, i) => i === 0 || rest > (rests[i - 1] ?? 0)));
  const last = rests[rests.length - 1] ?? 0;
  assert.ok(last > 1_900 && last < 2_100, `${last} ms`);
});

test("a rest has a maximum, which does not shorten later rests", () => {
  const pace = busy();
  let last = 0;
  for (let i = 0; i < 100_000; i++) last = pace.rejected(1_000);
  assert.is(last, 11_000);
  assert.is(pace.rejected(2_000), 11_001);
});

test("a node that answers nothing lets a hundred clients a second retry", () => {
  const pace = new RejectionPace(0);
  for (let i = 0; i < 100; i++) pace.rejected(0);
  assert.is(pace.rejected(0), 1_000);
});

test.run();
