/** The first seeds of every aim pass, and the search reaches the states of the aim. `KV_SIM_AIMED_SEEDS=100` runs more. */

import { test } from "uvu";
import { aimedOptions, aimNames } from "./aims.ts";
import { aimedStates } from "./required-states.ts";
import { describeFailure } from "./runs.ts";
import { searchSeeds } from "./seed-search.ts";
import { runSimulation } from "./simulation.ts";

for (const aim of aimNames) {
  test(`the seeds with the aim ${aim} pass, and reach its states`, async () => {
    await searchSeeds({
      simulate: (seed) => runSimulation(aimedOptions({ seed, aim })),
      describe: describeFailure,
      hashOf: null,
      states: aimedStates[aim] ?? [],
      seedsMin: Number(process.env["KV_SIM_AIMED_SEEDS"] ?? 2),
      seedsMax: 100,
    });
  });
}

test.run();
