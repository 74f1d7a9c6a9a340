/** The guards of methods and jobs, in the simulator. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { runGuardSeed, storyCount } from "./stories.ts";

test("each story passes with two seeds", async () => {
  for (let seed = 1; seed <= 2 * storyCount; seed++)
    assert.is((await runGuardSeed(seed)).failure, null, `seed ${seed}`);
});

test("equal seeds give equal runs", async () => {
  for (const seed of [2, storyCount])
    assert.is((await runGuardSeed(seed)).hash, (await runGuardSeed(seed)).hash);
});

test.run();
