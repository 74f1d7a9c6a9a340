/** Prefetches that end at drawn times, among the faults of a seed, change no result and stop no replica. */

import { test } from "uvu";
import { drawOptions } from "./options.ts";
import { runSimulation } from "./simulation.ts";

for (let seed = 1; seed <= 3; seed++) {
  test(`seed ${seed} passes while machines lose their caches`, async () => {
    const { failure } = await runSimulation({ ...drawOptions(seed), dropsCaches: true });
    if (failure !== null) throw failure.error;
  });
}

test.run();
