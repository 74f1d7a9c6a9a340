/** Self-repair stays linearizable, and comes to rest. `npm run sim -- repair` runs more seeds. */

import { test } from "uvu";
import { describeGroupRun } from "./group-simulation.ts";
import { simulateRepair } from "./repair-simulation.ts";
import { searchSeeds } from "../seed-search.ts";

const states = [
  "replicas are repaired",
  "a vote is handed over",
  "a node is lost for good",
  "fault: lost zone",
  "fault: long partition",
  "fault: full disk",
  "fault: flapping",
  "operator: cancel",
];

test("the seeds pass, reach every state, and can be repeated", async () => {
  await searchSeeds({
    simulate: simulateRepair,
    describe: describeGroupRun,
    hashOf: ({ trace }) => trace.hash,
    states,
    seedsMin: 24,
    seedsMax: 150,
  });
});

test.run();
