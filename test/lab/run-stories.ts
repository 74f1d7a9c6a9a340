/** `npm run sim -- services …`: runs the stories of the example services. A number N means `--seeds 1-N`. */

import { kinds, stories } from "./service-stories.ts";
import { runStories } from "./story-seeds.ts";

const [count = "100"] = process.argv.slice(2);
if (!count.startsWith("-"))
  process.argv.splice(2, 1, "--seeds", process.env["KV_SEED"] ?? `1-${count}`);

await runStories(
  "services",
  Object.entries(stories).map(([name, story]) => ({
    name,
    options: { objects: kinds },
    tell: async (lab) => story(lab),
  })),
);
