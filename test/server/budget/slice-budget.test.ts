/** The order of waves in the budget of a node. `../domains/indexes/index-slices.test.ts` has whole replicas. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ResponseBudget } from "../../../server/budget/response-budget.ts";
import { SliceBudget } from "../../../server/budget/slice-budget.ts";
import { defaultLimits } from "../../../server/limits.ts";
import { TestTime } from "../../test-time.ts";

const [first, second, third] = [{}, {}, {}];

test("waves begin one at a time, after the pause, in the order of their requests", () => {
  const budget = new SliceBudget();
  assert.equal([budget.tryBegin(first, 0), budget.tryBegin(second, 0)], [true, false]);
  budget.spend(100, 100);
  budget.end(first, 100);
  assert.equal([budget.tryBegin(first, 199), budget.tryBegin(second, 199)], [false, false]);
  assert.equal([budget.tryBegin(first, 200), budget.tryBegin(second, 200)], [false, true]);
});

test("a replica that stops in a wave, or while it waits, holds up the others for a second", () => {
  const budget = new SliceBudget();
  budget.tryBegin(first, 0);
  budget.tryBegin(second, 0);
  assert.equal([budget.tryBegin(third, 999), budget.tryBegin(third, 1_001)], [false, true]);
});

test("waves yield to scans, and still get a tenth of the time", () => {
  const time = new TestTime();
  const { scanTime, slices } = new ResponseBudget(defaultLimits, time.clock());
  let waveMs = 0;
  while (time.nowMs < 100_000) {
    if (slices.tryBegin(first, time.nowMs)) {
      slices.spend(10, (time.nowMs += 10));
      slices.end(first, time.nowMs);
      waveMs += 10;
    }
    time.nowMs += 5;
    scanTime.spend(5);
    time.nowMs += 5;
  }
  assert.ok(waveMs >= 9_000 && waveMs <= 11_000, `${waveMs} ms`);
});

test.run();
