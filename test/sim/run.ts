/** `npm run sim -- nodes …`: simulates the seeds that the flags name, and says what held. */

import { aimedOptions, aimNames } from "./aims.ts";
import {
  describeFailure,
  describeTotals,
  emptyTotals,
  runSeed,
  shrink,
  type RunTotals,
} from "./runs.ts";
import { countLines, describeCoverage, seedChoice } from "./seed-flags.ts";

const choice = seedChoice("nodes", { canShrink: true, aims: aimNames });
const { aim } = choice;

async function replay(seed: number): Promise<RunTotals> {
  const totals = emptyTotals();
  const result = await runSeed({ seed, aim }, totals);
  console.log(describeFailure(result, 60));
  console.log(`trace hash ${result.hash}`);
  return totals;
}

async function shrunk(seed: number): Promise<RunTotals> {
  const totals = emptyTotals();
  const { failure } = await runSeed({ seed, aim }, totals);
  if (!failure) {
    console.log(`seed ${seed} holds`);
    return totals;
  }
  const { without, result } = await shrink({ seed, aim });
  console.log(describeFailure(result, 60));
  console.log(`it fails without: ${without.join(", ") || "nothing can be left out"}`);
  console.log(`it needs: ${[...result.options.faults].join(", ") || "no fault at all"}`);
  return totals;
}

/** `npm run sim -- leases` skips the seeds without a read lease. */
const needsLease = process.env["KV_SIM_LEASES"] === "1";

async function many(seeds: Iterable<number>, endsWithFirst: boolean): Promise<RunTotals> {
  const totals = emptyTotals();
  for (const seed of seeds) {
    if (needsLease && aimedOptions({ seed, aim }).limits.readLeaseMs === 0) continue;
    const result = await runSeed({ seed, aim }, totals);
    if (!result.failure) continue;
    console.log(describeFailure(result, 20));
    if (endsWithFirst) break;
  }
  return totals;
}

function report(totals: RunTotals): void {
  console.log(`faults:\n${countLines(totals.faults)}`);
  console.log(describeCoverage(totals.coverage));
}

function run(): Promise<RunTotals> {
  if ("seeds" in choice) return many(choice.seeds, choice.endsWithFirst);
  return choice.isShrinking ? shrunk(choice.seed) : replay(choice.seed);
}

const totals = await run();
if (totals.seeds > 1) report(totals);
console.log(describeTotals(totals));
process.exitCode = totals.failures.length === 0 ? 0 : 1;
