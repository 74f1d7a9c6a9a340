/** A cluster recovers from lost nodes with one group for the shard, and with its newest copy. `npm run sim -- recovery` runs more seeds. */

import { test } from "uvu";
import { describeGroupRun } from "./group-simulation.ts";
import { simulateRecovery } from "./recovery-simulation.ts";
import { searchSeeds } from "../seed-search.ts";

const states = [
  "a shard is restored from a replica",
  "a shard is restored from a backup",
  "a restore fails: loseWritesOn",
  "a restore fails: oldNodesStopped",
  "a removed node answers",
  "a call goes to the old group after the restore",
  "a standby keeps the copy of a restored shard",
];

test("the seeds pass, reach every state, and can be repeated", async () => {
  await searchSeeds({
    simulate: simulateRecovery,
    describe: describeGroupRun,
    hashOf: ({ trace }) => trace.hash,
    states,
    seedsMin: 16,
    seedsMax: 200,
  });
});

test.run();
