/** Many drawn handlers, cut at every boundary (`cuts.ts`). `KV_FIRST_SEED` chooses other seeds. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { faultsOfSeed, type PlantedBug } from "./cuts.ts";

const [first, count] = [Number(process.env["KV_FIRST_SEED"] ?? 6), 60];

test("handlers that are cut at any boundary commit only what one uninterrupted run can", async () => {
  for (let seed = first; seed < first + count; seed++) assert.equal(await faultsOfSeed(seed), []);
});

test("parallel steps are stored once, in the order that each run sees", async () => {
  for (let seed = first; seed < first + count / 5; seed++)
    assert.equal(await faultsOfSeed(seed, { isParallel: true }), []);
});

const bugs: Record<string, PlantedBug> = {
  "ends in another order": (records) => records.toSorted((a, b) => a.name.localeCompare(b.name)),
  "a compensated step that runs again": (records) =>
    records.filter(({ kind, untilMs }) => kind !== "try" || untilMs !== undefined),
};

for (const [name, bug] of Object.entries(bugs)) {
  test(`the judge finds a planted bug: ${name}`, async () => {
    for (let seed = 1; seed <= 10; seed++)
      if ((await faultsOfSeed(seed, { bug })).length > 0) return;
    assert.unreachable("no seed has found it");
  });
}

test.run();
