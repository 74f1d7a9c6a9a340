/**
 * `npm run sim -- examples …`: runs each story of `stories.ts` with the seeds that the flags name, and prints what the stories
 * saw. `KV_STORY` selects the stories whose names contain it.
 */

import { runStories } from "../story-seeds.ts";
import { exampleStories } from "./stories.ts";

const chosen = exampleStories.filter(({ name }) => name.includes(process.env["KV_STORY"] ?? ""));
if (chosen.length === 0) {
  const names = exampleStories.map(({ name }) => name).join(", ");
  console.error(`KV_STORY selects no story; use a part of one of these names: ${names}`);
  process.exit(2);
}

await runStories("examples", chosen);
