/** The first seeds of every aim hold. `KV_SIM_AIMED_SEEDS=100` runs more. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { aimNames } from "./aims.ts";
import { describeFailure, emptyTotals, runSeed } from "./runs.ts";

const seedCount = Number(process.env["KV_SIM_AIMED_SEEDS"] ?? 6);

for (const aim of aimNames) {
  test(`the seeds from 1 to ${seedCount} hold with the aim ${aim}`, async () => {
    for (let seed = 1; seed <= seedCount; seed++) {
      const result = await runSeed({ seed, aim }, emptyTotals());
      assert.is(result.failure, null, describeFailure(result, 100));
    }
  });
}

test.run();
