/** Keyspaces stay linearizable while their replicas move under faults. `npm run sim -- keyspaces` runs more seeds. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Coverage } from "../../../lab/world/trace.ts";
import { describeGroupRun, simulateGroups } from "./group-simulation.ts";

const coverage = new Coverage();

for (let seed = 11; seed <= 22; seed++) {
  test(`seed ${seed} holds`, async () => {
    const run = await simulateGroups(seed);
    coverage.merge(run.coverage);
    assert.is(run.failure, null, describeGroupRun(run, 40));
  });
}

for (let seed = 1; seed <= 3; seed++) {
  test(`seed ${seed} holds with a standby`, async () => {
    const run = await simulateGroups(seed, true);
    coverage.merge(run.coverage);
    assert.is(run.failure, null, describeGroupRun(run, 40));
  });
}

test("these seeds reach the situations that matter", () => {
  const wanted = [
    ...["lost power during a background sync", "a directory is lost", "a replica joins"],
    ...["a keyspace is deleted", "a call ends: answered", "a call ends: unknown"],
    "a standby has copied a shard",
  ];
  assert.equal(
    wanted.filter((name) => !coverage.counts.has(name)),
    [],
  );
});

test("equal seeds give equal runs", async () => {
  assert.is((await simulateGroups(3)).trace.hash, (await simulateGroups(3)).trace.hash);
});

test.run();
