/**
 * `npm run sim -- examples …`: runs each story of `stories.ts` with the seeds that the flags name, and prints what the stories
 * saw. `KV_STORY` selects the stories whose names contain it.
 */

import { simulate, StoryFailure } from "kv/testing";
import { Coverage } from "../../../lab/world/trace.ts";
import { runChosenSeeds } from "../../sim/seed-flags.ts";
import { exampleStories } from "./stories.ts";

const chosen = exampleStories.filter(({ name }) => name.includes(process.env["KV_STORY"] ?? ""));
if (chosen.length === 0) {
  const names = exampleStories.map(({ name }) => name).join(", ");
  console.error(`KV_STORY selects no story; use a part of one of these names: ${names}`);
  process.exit(2);
}

async function runSeed(seed: number) {
  process.env["KV_SEED"] = String(seed);
  const run = { seed, simulatedMs: 0, coverage: new Coverage(), failure: null as string | null };
  for (const { name, options, tell } of chosen) {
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

await runChosenSeeds("examples", {
  simulate: runSeed,
  describe: ({ seed, failure }) =>
    `seed ${seed} ${failure === null ? "passes" : `fails: ${failure}`}`,
});
