/** A few drawn handlers, cut at every boundary (`cuts.ts`). `generated.long.test.ts` has more seeds, and planted bugs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { faultsOfSeed } from "./cuts.ts";

test("a handler that is cut at any boundary commits only what one uninterrupted run can", async () => {
  for (const seed of [2, 4, 5]) assert.equal(await faultsOfSeed(seed), []);
});

test("parallel steps are stored once, in the order that each run sees", async () => {
  assert.equal(await faultsOfSeed(3, { isParallel: true }), []);
});

test.run();
