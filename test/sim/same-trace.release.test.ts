/** Equal seeds give equal runs of the simulator. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { drawOptions } from "./options.ts";
import { runSimulation } from "./simulation.ts";

/** Parts of the simulation that only some seeds have. */
const parts = [
  "sessions",
  "waitingReaders",
  "callers",
  "upgradeEveryMs",
  "backgroundSyncShare",
] as const;

for (const part of parts) {
  test(`the first seed with ${part} gives the same trace again`, async () => {
    let seed = 1;
    while (drawOptions(seed)[part] === 0) seed++;
    const hashOfRun = async () => (await runSimulation(drawOptions(seed))).hash;
    assert.is(await hashOfRun(), await hashOfRun());
  });
}

test.run();
