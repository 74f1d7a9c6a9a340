/** The relay on a faulty network, with many seeds. */

import { inspect } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Coverage } from "../../../../lab/world/trace.ts";
import { Random } from "../../../raft/random.ts";
import { searchSeeds } from "../../../sim/seed-search.ts";
import { RelayTrial } from "../../relay-trial.ts";

async function simulateRelay(seed: number, hasFaults: boolean) {
  const random = new Random(seed);
  const trial = new RelayTrial(seed, (part) => (limit) => random.stream(part).below(limit));
  const run = { seed, coverage: new Coverage(), course: "", failure: null as unknown };
  trial.disturb(hasFaults);
  for (let step = 0; step < 40; step++) {
    if (hasFaults && random.below(8) === 0) trial.strike();
    else trial.send();
    await trial.run(random.pick([0, 3, 30, 300]));
    run.course += `${trial.pair.sent.length} `;
  }
  try {
    await trial.settle();
    for (const result of trial.check()) run.coverage.add(result);
  } catch (error) {
    run.failure = error;
  }
  return run;
}

const search = (seedsMin: number, hasFaults: boolean, states: readonly string[]) =>
  searchSeeds({
    simulate: (seed) => simulateRelay(seed, hasFaults),
    describe: ({ seed, failure }) => `seed ${seed}: ${inspect(failure)}`,
    hashOf: ({ course }) => course,
    states,
    seedsMin,
    seedsMax: 300,
  });

test("repeated and reordered messages break nothing", async () => {
  const results = ["answered", "rejected", "stream complete"];
  const runs = await search(20, false, results);
  assert.equal(
    new Set(runs.flatMap(({ coverage }) => [...coverage.counts.keys()])),
    new Set(results),
  );
});

test("under all faults, no request is executed twice, or after its rejection, and all end", async () => {
  await search(100, true, ["answered", "broken", "rejected", "stream broken", "stream complete"]);
});

test.run();
