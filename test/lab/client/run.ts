/** `npm run sim -- client …`: simulates the client library with the seeds that the flags name, and says what held. */

import { describeClientRun, simulateClients } from "./simulation.ts";
import { clientAimNames } from "./aims.ts";
import { runChosenSeeds } from "../../sim/seed-flags.ts";

await runChosenSeeds("client", {
  simulate: simulateClients,
  describe: describeClientRun,
  aims: clientAimNames,
});
