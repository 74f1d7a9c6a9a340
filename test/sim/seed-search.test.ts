/** The search for seeds, and the random streams of a seed. */

import { rejects } from "node:assert/strict";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../lab/world/random.ts";
import { Coverage } from "../../lab/world/trace.ts";
import { searchSeeds, type SeedSearch } from "./seed-search.ts";

/** Each seed reaches a state of its own. Seed 9 fails. */
function simulate(seed: number) {
  const coverage = new Coverage();
  coverage.add(`state ${seed}`);
  return { seed, coverage, failure: seed === 9 ? "wrong" : null };
}

const search = (changes: Partial<SeedSearch<ReturnType<typeof simulate>>>) =>
  searchSeeds({
    simulate,
    describe: ({ seed }) => `seed ${seed} fails`,
    hashOf: ({ seed }) => String(seed),
    states: [],
    seedsMin: 3,
    seedsMax: 6,
    ...changes,
  });

test("a search runs its minimum of seeds, and continues until it has reached every state", async () => {
  assert.is((await search({ states: ["state 1"] })).length, 3);
  assert.is((await search({ states: ["state 5", "state 2"] })).length, 5);
});

test("a search names the states that its maximum of seeds does not reach", () =>
  rejects(search({ states: ["state 6", "state 7"] }), /1 to 6 do not reach: state 7$/));

test("a search skips no seed that fails", () =>
  rejects(search({ states: ["state 10"], seedsMax: 20 }), /seed 9 fails/));

test("a search fails unless the seed alone decides a run", async () => {
  let count = 0;
  await rejects(search({ hashOf: () => String(count++) }), /another run the second time/);
  await rejects(search({ hashOf: () => "equal" }), /two seeds give the same run/);
});

test("draws from one stream do not change another stream", () => {
  const [quiet, busy] = [new SeededRandom(1), new SeededRandom(1)];
  for (let cycle = 0; cycle < 3; cycle++) {
    busy.float();
    busy.stream("network").float();
    assert.is(busy.stream("clients").float(), quiet.stream("clients").float());
  }
});

test("each seed, name and draw gives another number", () => {
  const numbers = [0, 1, 2, 3].flatMap((seed) => {
    const random = new SeededRandom(seed);
    return ["node 1", "node 2", "node 1"].map((name) => random.stream(name).float());
  });
  assert.is(new Set(numbers).size, numbers.length);
});

test.run();
