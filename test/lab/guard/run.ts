/** `npm run sim -- guard …`: runs the stories of `stories.ts` with the seeds that the flags name. */

import { describeSeed, runChosenSeeds } from "../../sim/seed-flags.ts";
import { runGuardSeed } from "./stories.ts";

await runChosenSeeds("guard", { simulate: runGuardSeed, describe: describeSeed });
