/** A seed of the simulator that once failed does not fail again. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { sharedNumbers } from "../harness/share.ts";
import { failedSeeds } from "./failed-seeds.ts";
import { drawOptions } from "./options.ts";
import { describeFailure } from "./runs.ts";
import { runSimulation } from "./simulation.ts";

const share = new Set(sharedNumbers(failedSeeds.length));

for (const { seed, found } of failedSeeds.filter((_, at) => share.has(at))) {
  test(`seed ${seed} holds (${found})`, async () => {
    const result = await runSimulation(drawOptions(seed));
    assert.is(result.failure, null, describeFailure(result, 40));
  });
}

test.run();
