/** Keyspaces stay linearizable while their replicas move under faults. `npm run sim -- keyspaces` runs more seeds. */

import { test } from "uvu";
import { describeGroupRun, simulateGroups } from "./group-simulation.ts";
import { searchSeeds } from "../seed-search.ts";

const states = [
  ...["lost power during a background sync", "a directory is lost", "a replica joins"],
  ...["a keyspace is deleted", "a call ends: answered", "a call ends: unknown"],
];

test("the seeds pass, reach every state, and can be repeated", async () => {
  await searchSeeds({
    simulate: simulateGroups,
    describe: describeGroupRun,
    hashOf: ({ trace }) => trace.hash,
    states,
    seedsMin: 12,
    seedsMax: 150,
  });
});

test("the seeds with a standby pass, copy a shard, and can be repeated", async () => {
  await searchSeeds({
    simulate: (seed) => simulateGroups(seed, true),
    describe: describeGroupRun,
    hashOf: ({ trace }) => trace.hash,
    states: ["a standby has copied a shard"],
    seedsMin: 3,
    seedsMax: 50,
  });
});

test.run();
