/** A few seeds of the simulation of deadlines. `npm run sim -- deadlines --minutes 5` runs more. */

import { test } from "uvu";
import { searchSeeds } from "../../sim/seed-search.ts";
import { describeDeadlineRun, simulateDeadlines } from "./simulation.ts";

test("deadlines obey their rules under faults and one wrong clock, and a seed can be repeated", async () => {
  await searchSeeds({
    simulate: simulateDeadlines,
    describe: describeDeadlineRun,
    hashOf: ({ hash }) => hash,
    states: [
      ...["a crash", "a long outage", "a partition", "a backlog lasts for seconds"],
      ...["ttl", "date", "lease"].map((kind) => `a ${kind} has ended`),
      ...["ahead", "behind", "corrected"].map((how) => `the clock of a leader is ${how}`),
      ...["ahead", "behind"].map((how) => `the clock of a follower is ${how}`),
    ],
    seedsMin: 4,
    seedsMax: 150,
  });
});

test.run();
