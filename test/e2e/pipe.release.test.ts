/** Commands in pipes, run from the source on each runtime. */

import { test } from "uvu";
import { assertClosedOutput } from "./closed-output.ts";
import { Cluster } from "./cluster.ts";
import { scenario } from "./scope.ts";

scenario(
  "an answer that cannot be written is a failure, a reader that left is none",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    await assertClosedOutput(scope, cluster.node(1), ["bun", "deno", "node"]);
  },
);

test.run();
