/** The client library on a sharded keyspace. `npm run sim -- shards` runs more seeds. */

import { describeShardRun, simulateShards } from "./simulation.ts";
import { test } from "uvu";
import { searchSeeds } from "../../sim/seed-search.ts";

const states = [
  ...["a shard has moved", "a keyspace is replaced by one with other shards"],
  ...["a list is answered", "a write is answered"],
  ...["a watch yields a change", "a program leaves a watch", "a watch begins without a revision"],
  ...["fault: the connections of the clients break", "fault: kill"],
];

test("the seeds pass, reach every state, and can be repeated", async () => {
  await searchSeeds({
    simulate: simulateShards,
    describe: describeShardRun,
    hashOf: ({ trace }) => trace.hash,
    states,
    seedsMin: 7,
    seedsMax: 80,
  });
});

test.run();
