/** `npm run sim -- recovery …`: like `run.ts`, with nodes that are removed by force, and shards that are restored. */

import { runChosenSeeds } from "../seed-flags.ts";
import { describeGroupRun } from "./group-simulation.ts";
import { simulateRecovery } from "./recovery-simulation.ts";

await runChosenSeeds("recovery", { simulate: simulateRecovery, describe: describeGroupRun });
