/** `npm run sim -- shards …`: simulates clients of a sharded keyspace with the seeds that the flags name, and says what held. */

import { describeShardRun, simulateShards } from "./simulation.ts";
import { runChosenSeeds } from "../../sim/seed-flags.ts";

await runChosenSeeds("shards", { simulate: simulateShards, describe: describeShardRun });
