/** The share of the thread that long scans get. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ResponseBudget } from "../../../server/budget/response-budget.ts";
import { defaultLimits } from "../../../server/limits.ts";
import { TestTime } from "../../test-time.ts";

const [sliceCount, sliceMs] = [500, 10];

async function percentOfScan(hasOtherReads: boolean): Promise<number> {
  const time = new TestTime();
  const budget = new ResponseBudget(defaultLimits, time.clock());
  const read = () => budget.read(() => null);
  const startMs = time.nowMs;
  using share = budget.scans.open();
  for (let slice = 0; slice < sliceCount; slice++) {
    if (hasOtherReads) await read();
    const next = share.nextSlice();
    while (time.step(time.nowMs + 1_000) && !(await isSettled(next)));
    const spend = budget.scans.time();
    await read();
    time.run(sliceMs);
    spend(Infinity);
  }
  return Math.floor((100 * sliceCount * sliceMs) / (time.nowMs - startMs));
}

async function isSettled(promise: Promise<unknown>): Promise<boolean> {
  const pending = Symbol("pending");
  await new Promise((resolve) => setImmediate(resolve));
  return (await Promise.race([promise, Promise.resolve(pending)])) !== pending;
}

test("scans get 40% of the thread, and 25% beside other reads", async () => {
  assert.equal([await percentOfScan(false), await percentOfScan(true)], [40, 25]);
});

test.run();
