/** Runs stories with the seeds that the flags name, and prints what the stories saw. */

import { simulate, StoryFailure } from "kv/testing";
import { Coverage } from "../../lab/world/trace.ts";
import { describeSeed, runChosenSeeds } from "../sim/seed-flags.ts";
import type { ExampleStory } from "./examples/stories.ts";

type Stories = readonly Omit<ExampleStory, "needs">[];

async function runSeed(stories: Stories, seed: number) {
  process.env["KV_SEED"] = String(seed);
  const run = { seed, simulatedMs: 0, coverage: new Coverage(), failure: null as string | null };
  for (const { name, options, tell } of stories) {
    try {
      await simulate(options, async (lab) => {
        await tell(lab, (event) => run.coverage.add(`${name}: ${event}`));
        run.simulatedMs += lab.now;
      });
      run.coverage.add(`${name}: seeds that pass`);
    } catch (error) {
      const cause = error instanceof StoryFailure ? error.cause : error;
      run.failure ??= `${name}: ${cause instanceof Error ? `${cause.message}\n${cause.stack}` : String(cause)}`;
    }
  }
  return run;
}

/** `simulator` is the name in `npm run sim`. */
export const runStories = (simulator: string, stories: Stories): Promise<void> =>
  runChosenSeeds(simulator, {
    simulate: (seed: number) => runSeed(stories, seed),
    describe: describeSeed,
  });
