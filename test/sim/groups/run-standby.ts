/** `npm run sim -- standby-keyspaces …`: like `run.ts`, with a standby that follows all keyspaces. */

import { runChosenSeeds } from "../seed-flags.ts";
import { describeGroupRun, simulateGroups } from "./group-simulation.ts";

await runChosenSeeds("standby-keyspaces", {
  simulate: (seed) => simulateGroups(seed, true),
  describe: describeGroupRun,
});
