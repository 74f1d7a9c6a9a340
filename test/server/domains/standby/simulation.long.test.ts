/** Some seeds of the simulated standby. `npm run sim -- standby` runs many. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { searchSeeds } from "../../../sim/seed-search.ts";
import { describeStandbyRun, simulateStandby, standbyFaults } from "./simulation.ts";

const states = [...standbyFaults.map((fault) => `fault: ${fault}`), "a standby needs a copy"];

test("a standby equals its source after every entry, whatever fails on both sides, and a seed can be repeated", async () => {
  const runs = await searchSeeds({
    simulate: simulateStandby,
    describe: describeStandbyRun,
    hashOf: ({ trace }) => trace.hash,
    states,
    seedsMin: 12,
    seedsMax: 100,
  });
  // If a disk is full from the start, a run has few writes.
  const busy = runs.filter(({ coverage }) => coverage.counts.has("more than 100 entries"));
  assert.ok(2 * busy.length >= runs.length, `${busy.length} of ${runs.length} runs have load`);
});

test.run();
