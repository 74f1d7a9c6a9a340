/** Some seeds of the simulated standby. `npm run sim -- standby` runs many. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulateStandby } from "./simulation.ts";

test("a standby equals its source after every entry, whatever fails on both sides", () => {
  let copies = 0;
  const faults = new Set<string>();
  // With the seed 12, a disk is full from the start, so there are few writes.
  for (const seed of [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 13]) {
    const run = simulateStandby(seed);
    if (run.failure !== null) throw run.failure;
    assert.ok(run.entries > 100, `seed ${seed}: ${run.entries} entries`);
    copies += run.copies;
    for (const name of run.faults.keys()) faults.add(name);
  }
  assert.ok(copies > 0, "some standbys need a copy");
  assert.ok(faults.size > 10, [...faults].join());
});

test.run();
