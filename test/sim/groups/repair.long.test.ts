/** Self-repair stays linearizable, and comes to rest. `npm run sim -- repair` runs more seeds. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Coverage } from "../../../lab/world/trace.ts";
import { describeGroupRun } from "./group-simulation.ts";
import { simulateRepair } from "./repair-simulation.ts";

const coverage = new Coverage();

for (let seed = 1; seed <= 24; seed++) {
  test(`seed ${seed} holds`, async () => {
    const run = await simulateRepair(seed);
    coverage.merge(run.coverage);
    assert.is(run.failure, null, describeGroupRun(run, 40));
  });
}

test("these seeds reach the situations that matter", () => {
  const wanted = [
    "replicas are repaired",
    "a vote is handed over",
    "a node is lost for good",
    "fault: lost zone",
    "fault: long partition",
    "fault: full disk",
    "fault: flapping",
    "operator: cancel",
  ];
  assert.equal(
    wanted.filter((name) => !coverage.counts.has(name)),
    [],
  );
});

test.run();
