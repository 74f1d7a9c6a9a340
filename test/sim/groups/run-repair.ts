/** `npm run sim -- repair …`: simulates clusters that repair themselves, with the seeds that the flags name, and says what held. */

import { runChosenSeeds } from "../seed-flags.ts";
import { describeGroupRun } from "./group-simulation.ts";
import { simulateRepair } from "./repair-simulation.ts";

await runChosenSeeds("repair", { simulate: simulateRepair, describe: describeGroupRun });
