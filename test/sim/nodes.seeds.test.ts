/** The simulator of the nodes, on every runtime. `many-seeds.long.test.ts` runs more seeds. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { sharedNumbers } from "../harness/share.ts";
import { drawOptions } from "./options.ts";
import { describeFailure } from "./runs.ts";
import { runSimulation } from "./simulation.ts";

/** Ordinary seeds: none stands for a bug. A bug gets a scripted test and a row in `planted-regressions.ts`. */
const seeds = [
  94, 126, 1405, 5049, 145083502, 196647686, 231044303, 259473307, 259475890, 267698536, 267699891,
  389525406, 513796378, 513799310, 1224389387, 1254953791, 1254954127, 1264637337, 1264639063,
  1264640090, 1369147378, 1369148223, 1369148684, 1369149076, 1438303859, 1467186940, 1475385039,
  1780641943, 1982926072, 2026113948, 2059849302,
];
const share = new Set(sharedNumbers(seeds.length));

for (const seed of seeds.filter((_, at) => share.has(at))) {
  test(`seed ${seed} holds`, async () => {
    const result = await runSimulation(drawOptions(seed));
    assert.is(result.failure, null, describeFailure(result, 40));
  });
}

test.run();
