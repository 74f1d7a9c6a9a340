/** `npm run sim -- deadlines …`: runs `simulation.ts` with the seeds that the flags name. */

import { runChosenSeeds } from "../../sim/seed-flags.ts";
import { describeDeadlineRun, simulateDeadlines } from "./simulation.ts";

await runChosenSeeds("deadlines", { simulate: simulateDeadlines, describe: describeDeadlineRun });
