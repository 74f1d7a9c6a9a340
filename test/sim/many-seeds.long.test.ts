/** The first 100 seeds pass, and the search reaches every state of plain runs. `KV_SIM_SEEDS=400` runs more. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { plainStates } from "./required-states.ts";
import { describeFailure, describeTotals, emptyTotals, runSeed } from "./runs.ts";
import { searchSeeds } from "./seed-search.ts";

const totals = emptyTotals();

test("the seeds pass, and reach every message in every role, and every branch of recovery", async () => {
  await searchSeeds({
    simulate: (seed) => runSeed({ seed }, totals),
    describe: describeFailure,
    hashOf: ({ hash }) => hash,
    states: plainStates,
    seedsMin: Number(process.env["KV_SIM_SEEDS"] ?? 100),
    seedsMax: 400,
  });
  console.log(describeTotals(totals));
});

test("no history was too hard for the checker more than rarely", () => {
  const undecided = totals.coverage.counts.get("an undecided history") ?? 0;
  assert.ok(undecided * 50 <= totals.seeds, `${undecided} of ${totals.seeds}`);
});

test.run();
