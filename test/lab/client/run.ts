/** `npm run sim -- client …`: simulates the client library with the seeds that the flags name, and says what held. */

import { describeClientRun, simulateClients } from "./simulation.ts";
import { Coverage } from "../../../lab/world/trace.ts";
import { countLines, seedChoice } from "../../sim/seed-flags.ts";

const choice = seedChoice("client", { canShrink: false });
const isReplay = "seed" in choice;
const coverage = new Coverage();
let [seeds, failed, simulatedMs] = [0, 0, 0];
for (const seed of isReplay ? [choice.seed] : choice.seeds) {
  const run = await simulateClients(seed);
  seeds++;
  simulatedMs += run.simulatedMs;
  coverage.merge(run.coverage);
  if (isReplay || run.failure) console.log(describeClientRun(run, isReplay ? 400 : 20));
  if (run.failure === null) continue;
  failed++;
  if (!isReplay && choice.endsWithFirst) break;
}
if (!isReplay) console.log(`reached:\n${countLines(coverage.counts)}`);
console.log(
  `${seeds} seeds, ${(simulatedMs / 3_600_000).toFixed(2)} simulated hours, ${failed} failed`,
);
process.exitCode = failed === 0 ? 0 : 1;
