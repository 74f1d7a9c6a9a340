/** `npm run sim -- services SEEDS`: runs the stories of the example services with many seeds. */

import { simulate } from "../../lab/simulate.ts";
import { kinds, stories } from "./service-stories.ts";

const seeds = Number(process.argv[2] ?? 100);
for (const [name, story] of Object.entries(stories)) {
  const startMs = performance.now();
  await simulate({ objects: kinds, seeds }, story);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  console.log(
    `${name}: ${process.env["KV_SEED"] ? "the seed passes" : `${seeds} seeds pass`}, ${seconds} s`,
  );
}
