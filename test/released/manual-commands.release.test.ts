/** The commands in the manual of 2.0.0 work with the executable of this version. */

import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { unknownFlagsIn } from "../cmd/manual-flags.ts";
import { Cluster } from "../e2e/cluster.ts";
import {
  assertCommandsPrint,
  assertKeyspacesPage,
  pagesWithCommands,
} from "../e2e/manual-commands.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { assertPromptExamples } from "../repl/manual-prompt.ts";
import { manualPages } from "../style/manual.ts";
import { manualTest } from "./manual.ts";

const hasCurl = spawnSync("curl", ["--version"]).status === 0;

manualTest("the commands with an output print that output", async (scope, manual) => {
  if (!hasCurl) return lacksProgram("there is no curl");
  const { nodes } = await Cluster.start(scope);
  const pages = pagesWithCommands(manual);
  assert.ok(pages.length > 10);
  for (const { steps } of pages) await assertCommandsPrint(scope, nodes, steps);
});

manualTest("the commands of the page about keyspaces print what it says", (scope, manual) =>
  hasCurl ? assertKeyspacesPage(scope, manual) : lacksProgram("there is no curl"),
);

manualTest("the lines at the prompt get the answers that the manual shows", (_, manual) =>
  assertPromptExamples(manualPages(manual)),
);

// Most commands without an output need several machines, containers or a bucket.
manualTest("the flags of all commands exist", (_, manual) => {
  assert.equal(unknownFlagsIn(manualPages(manual)), []);
});

test.run();
