/** The simulator of the nodes, on every runtime. `many-seeds.long.test.ts` runs more seeds. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { sharedNumbers } from "../harness/share.ts";
import { drawOptions } from "./options.ts";
import { describeFailure } from "./runs.ts";
import { runSimulation } from "./simulation.ts";

// These seeds follow the last one that `many-seeds.long.test.ts` may run.
for (const seed of sharedNumbers(31, 401)) {
  test(`seed ${seed} holds`, async () => {
    const result = await runSimulation(drawOptions(seed));
    assert.is(result.failure, null, describeFailure(result, 40));
  });
}

test.run();
