/** `npm run sim -- keyspaces …`: simulates clusters with keyspaces, with the seeds that the flags name, and says what held. */

import { runChosenSeeds } from "../seed-flags.ts";
import { describeGroupRun, simulateGroups } from "./group-simulation.ts";

await runChosenSeeds("keyspaces", {
  simulate: (seed) => simulateGroups(seed),
  describe: describeGroupRun,
});
