/** `npm run sim -- archive …`: runs `simulation.ts` with the seeds that the flags name. */

import { runChosenSeeds } from "../../../sim/seed-flags.ts";
import { describeArchiveRun, simulateArchive } from "./simulation.ts";

await runChosenSeeds("archive", { simulate: simulateArchive, describe: describeArchiveRun });
