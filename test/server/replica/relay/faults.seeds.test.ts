/** The relay on a faulty network, with many seeds. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Random } from "../../../raft/random.ts";
import { RelayTrial } from "../../relay-trial.ts";

async function resultsOf(seeds: number, hasFaults: boolean): Promise<string[]> {
  const results = new Set<string>();
  for (let seed = 1; seed <= seeds; seed++) {
    const random = new Random(seed);
    const trial = new RelayTrial(seed, (limit) => random.below(limit));
    trial.disturb(hasFaults);
    for (let step = 0; step < 40; step++) {
      if (hasFaults && random.below(8) === 0) trial.strike();
      else trial.send();
      await trial.run(random.pick([0, 3, 30, 300]));
    }
    try {
      await trial.settle();
      for (const result of trial.check()) results.add(result);
    } catch (error) {
      throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
    }
  }
  return [...results].sort();
}

test("repeated and reordered messages break nothing", async () => {
  assert.equal(await resultsOf(20, false), ["answered", "rejected", "stream complete"]);
});

test("under all faults, no request is executed twice, or after its rejection, and all end", async () => {
  const results = await resultsOf(100, true);
  for (const result of ["answered", "broken", "rejected", "stream broken", "stream complete"]) {
    assert.ok(results.includes(result), `some request ends as "${result}"`);
  }
});

test.run();
