/** The first seeds of every aim hold. `KV_SIM_AIMED_SEEDS=100` runs more. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { aimNames } from "./aims.ts";
import { describeFailure, emptyTotals, runSeed } from "./runs.ts";

const seedCount = Number(process.env["KV_SIM_AIMED_SEEDS"] ?? 2);
const totals = emptyTotals();

for (const aim of aimNames) {
  test(`the seeds from 1 to ${seedCount} hold with the aim ${aim}`, async () => {
    for (let seed = 1; seed <= seedCount; seed++) {
      const result = await runSeed({ seed, aim }, totals);
      assert.is(result.failure, null, describeFailure(result, 100));
    }
  });
}

/** The checks know these two failures by their texts, and would check nothing after a change of the wording. */
test("reads have waited in vain for a revision, and for a recent state", () => {
  for (const what of ["a revision", "a recent state"]) {
    assert.ok(totals.coverage.counts.has(`a read waited in vain for ${what}`), what);
  }
});

test.run();
