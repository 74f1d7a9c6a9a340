/** The manual's programs do what their comments say on Node.js and Deno. */

import { test } from "uvu";
import { Cluster } from "./cluster.ts";
import { assertPrograms, readmePrograms } from "./readme-programs.ts";
import { scenario } from "./scope.ts";

for (const runtime of ["node", "deno"] as const) {
  scenario(`the manual's programs print on ${runtime} what they say`, async (scope) => {
    const { nodes } = await Cluster.start(scope);
    await assertPrograms(scope, readmePrograms("ts"), { runtime, nodes });
  });
}

test.run();
