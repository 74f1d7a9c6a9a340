/** The shell commands of the manual print what stands below them. */

import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { Numbers, stepsIn } from "./console.ts";
import { assertCommandsPrint, pagesWithCommands } from "./manual-commands.ts";
import { scenario, shared } from "./scope.ts";

test("steps are cut into commands and outputs", () => {
  const text = "```console\n$ a '{\n>  b}'\nc\nd\n$ e\n```\n```sh\n$ f\n```\n";
  assert.equal(stepsIn(text), [
    { command: "a '{\n b}'", prints: "c\nd" },
    { command: "e", prints: "" },
  ]);
});

test("a revision in the manual stands for one of the run, and always for the same", () => {
  const numbers = new Numbers();
  assert.is(numbers.inOutput('{"id":7,"ttlMs":9}', '{"id":41,"ttlMs":9}'), '{"id":41,"ttlMs":9}');
  assert.is(numbers.inCommand("put x/7 --lease 7"), "put x/7 --lease 41");
  assert.is(
    numbers.inOutput("created, revision 7", "created, revision 42"),
    "created, revision 41",
  );
});

const cluster = shared((scope) => Cluster.start(scope));

for (const { path, steps } of pagesWithCommands()) {
  scenario(`the shell commands of ${path} print what it says`, async (scope) => {
    if (spawnSync("curl", ["--version"]).status !== 0) return lacksProgram("there is no curl");
    await assertCommandsPrint(scope, cluster().nodes, steps);
  });
}

test.run();
