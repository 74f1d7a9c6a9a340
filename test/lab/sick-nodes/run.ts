/** `npm run sim -- sick-nodes …`: runs the cells of `cells.ts` with the seeds that the flags name. */

import { runChosenSeeds } from "../../sim/seed-flags.ts";
import { runCell } from "./cells.ts";

await runChosenSeeds("sick-nodes", {
  aims: ["client"],
  simulate: runCell,
  describe: ({ line }) => line,
});
