/**
 * `npm run sim -- bugs`: plants one bug after the other in a copy of the source and lets the simulator look for it. It
 * tries the seed of the table in `planted-bugs.md` first. If that seed passes, it searches from seed 1. Then it plants the
 * bugs of `planted-regressions.ts` and runs their scripted tests. Their names begin with `regression:`.
 *
 * - `--only TEXT`, as often as wanted, takes the bugs whose names contain the text.
 * - `--seeds N` ends each search after seed N. Default: 3000.
 * - `--write` renews the row of each bug as soon as its search ends.
 */

import { parseArgs } from "node:util";
import { plantedBugs } from "./planted-bugs.ts";
import { regressions } from "./planted-regressions.ts";
import { findBug } from "./planting.ts";
import { recordSeed } from "./recorded-seeds.ts";
import { proveRegression } from "./regression-proof.ts";

function given(): { only: string[]; seedsMax: number; write: boolean } {
  try {
    const { only, seeds, write } = parseArgs({
      options: {
        only: { type: "string", multiple: true, default: [""] },
        seeds: { type: "string", default: "3000" },
        write: { type: "boolean", default: false },
      },
    }).values;
    if (!/^[1-9]\d*$/.test(seeds)) throw new Error(`--seeds "${seeds}" is no whole number`);
    return { only, seedsMax: Number(seeds), write };
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error);
    console.error(`${problem}; use: npm run sim -- bugs [--only TEXT …] [--seeds N] [--write]`);
    process.exit(2);
  }
}

const { only, seedsMax, write } = given();
const isChosen = (name: string): boolean => only.some((text) => name.includes(text));
const chosen = plantedBugs.filter(({ name }) => isChosen(name));
let foundCount = 0;
for (const bug of chosen) {
  const { seed, message } = findBug(bug, seedsMax);
  console.log(`${bug.name}\n  ${seed === null ? "not found" : `seed ${seed}`}: ${message}`);
  if (write) recordSeed(bug, seed);
  if (seed !== null) foundCount++;
}
const scripted = regressions.filter(({ name }) => isChosen(`regression: ${name}`));
for (const bug of scripted) {
  const { isFound, message } = proveRegression(bug);
  console.log(`regression: ${bug.name}\n  ${bug.testFile}: ${message}`);
  if (isFound) foundCount++;
}
const total = chosen.length + scripted.length;
console.log(`${foundCount} of ${total} planted bugs found`);
process.exitCode = foundCount === total ? 0 : 1;
