/** Equal seeds give equal runs of the simulator. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { drawOptions } from "./options.ts";
import { runSimulation } from "./simulation.ts";

test("the same seed gives the same trace", async () => {
  for (const seed of [2, 9, 11, 12, 13]) {
    const [one, other] = [
      await runSimulation(drawOptions(seed)),
      await runSimulation(drawOptions(seed)),
    ];
    assert.is(one.hash, other.hash);
  }
});

test.run();
