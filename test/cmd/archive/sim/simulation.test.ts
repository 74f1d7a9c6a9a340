/** Each restore gives a state that the cluster had, and the reported lag is never below the true one. */

import { test } from "uvu";
import { searchSeeds } from "../../../sim/seed-search.ts";
import { describeArchiveRun, reachedLines, simulateArchive } from "./simulation.ts";

test("both rules hold under the faults of each theme", async () => {
  await searchSeeds({
    simulate: simulateArchive,
    describe: describeArchiveRun,
    hashOf: ({ trace }) => trace.hash,
    states: [...Object.keys(reachedLines), "old objects were deleted", "a forgery was named"],
    seedsMin: 18,
    seedsMax: 1_000,
  });
});

test.run();
