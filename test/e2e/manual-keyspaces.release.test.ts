/** The page about keyspaces, from its first line to its last, on the clusters that it starts. */

import { spawnSync } from "node:child_process";
import { test } from "uvu";
import { lacksProgram } from "../harness/skipped.ts";
import { assertKeyspacesPage } from "./manual-commands.ts";
import { scenario } from "./scope.ts";

scenario("the commands of docs/operate/keyspaces.md print what it says", async (scope) => {
  if (spawnSync("curl", ["--version"]).status !== 0) return lacksProgram("there is no curl");
  await assertKeyspacesPage(scope);
});

test.run();
