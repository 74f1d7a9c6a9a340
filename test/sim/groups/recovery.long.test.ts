/** A cluster recovers from lost nodes with one group for the shard, and with its newest copy. `npm run sim -- recovery` runs more seeds. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Coverage } from "../../../lab/world/trace.ts";
import { describeGroupRun } from "./group-simulation.ts";
import { simulateRecovery } from "./recovery-simulation.ts";

const coverage = new Coverage();

for (let seed = 11; seed <= 26; seed++) {
  test(`seed ${seed} holds`, async () => {
    const run = await simulateRecovery(seed);
    coverage.merge(run.coverage);
    assert.is(run.failure, null, describeGroupRun(run, 40));
  });
}

test("these seeds reach the situations that matter", () => {
  const wanted = [
    "a shard is restored from a replica",
    "a shard is restored from a backup",
    "a restore fails: acceptLoss",
    "a restore fails: oldNodesStopped",
    "a removed node answers",
    "a call goes to the old group after the restore",
  ];
  assert.equal(
    wanted.filter((name) => !coverage.counts.has(name)),
    [],
  );
});

test("equal seeds give equal runs", async () => {
  assert.is((await simulateRecovery(16)).trace.hash, (await simulateRecovery(16)).trace.hash);
});

test.run();
