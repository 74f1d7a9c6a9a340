/** Some seeds of the simulated standby. `npm run sim -- standby` runs many. */

import { test } from "uvu";
import { searchSeeds } from "../../../sim/seed-search.ts";
import { describeStandbyRun, simulateStandby, standbyFaults } from "./simulation.ts";

const states = [
  ...standbyFaults.map((fault) => `fault: ${fault}`),
  "a standby needs a copy",
  "more than 100 entries",
];

test("a standby equals its source after every entry, whatever fails on both sides, and a seed can be repeated", async () => {
  await searchSeeds({
    simulate: simulateStandby,
    describe: describeStandbyRun,
    hashOf: ({ trace }) => trace.hash,
    states,
    seedsMin: 12,
    seedsMax: 100,
  });
});

test.run();
