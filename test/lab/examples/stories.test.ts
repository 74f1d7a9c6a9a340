/** A few seeds of the stories of the examples. `npm run sim -- examples --seeds 1-2000` runs more. */

import { inspect } from "node:util";
import { test } from "uvu";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { runStory } from "../../../lab/story-run.ts";
import { Coverage } from "../../../lab/world/trace.ts";
import { searchSeeds } from "../../sim/seed-search.ts";
import { exampleStories, type ExampleStory } from "./stories.ts";

async function play({ options, tell }: ExampleStory, seed: number) {
  const { nodes: nodeCount = 3, keyspace } = options;
  const kinds = options.objects as readonly AnyKind[];
  const coverage = new Coverage();
  const saw = (event: string): void => {
    coverage.add(event);
    if (coverage.counts.get(event) === 4) coverage.add(`four ${event}`);
  };
  const result = await runStory({ seed, nodeCount, kinds, keyspace }, (lab) => tell(lab, saw));
  return { ...result, seed, coverage };
}

for (const story of exampleStories) {
  test(`the promises of ${story.name} hold under faults, and a seed can be repeated`, async () => {
    await searchSeeds({
      simulate: (seed) => play(story, seed),
      describe: ({ seed, failure }) => `seed ${seed} fails: ${inspect(failure?.error)}`,
      hashOf: ({ hash }) => hash,
      states: [`four ${story.needs}`],
      seedsMin: 2,
      seedsMax: 30,
    });
  });
}

test.run();
