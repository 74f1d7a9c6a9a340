/** The shell commands of the manual print what stands below them. */

import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { manualPages } from "../style/manual.ts";
import { Cluster } from "./cluster.ts";
import { Numbers, stepsIn } from "./console.ts";
import { ManualShell } from "./manual-shell.ts";
import { scenario, shared } from "./scope.ts";
import { until } from "./wait.ts";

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
// These pages start clusters of their own: `manual-keyspaces.release.test.ts`, `tutorial.long.test.ts`.
const pages = manualPages()
  .filter(({ path }) => path !== "docs/operate/keyspaces.md" && path !== "docs/start/tutorial.md")
  .map(({ path, text }) => ({ path, steps: stepsIn(text) }));

for (const { path, steps } of pages.filter((page) => page.steps.length > 0)) {
  scenario(`the shell commands of ${path} print what it says`, async (scope) => {
    if (spawnSync("curl", ["--version"]).status !== 0) return lacksProgram("there is no curl");
    const { nodes } = cluster();
    const emptied = await nodes[0]?.ask("DELETE", "/v1/kv?prefix=");
    assert.is(emptied?.status, 200, emptied?.text);
    const shell = new ManualShell(scope, nodes);
    const numbers = new Numbers();
    for (const { command, prints } of steps) {
      const check = async (): Promise<true> => {
        const actual = await shell.run(numbers.inCommand(command));
        assert.is(actual, numbers.inOutput(prints, actual), command);
        return true;
      };
      // The keys of a shard are counted in the background, and reported only while it has a leader.
      await (command.startsWith("./kv keyspace show ") ? until(command, 10_000, check) : check());
    }
  });
}

test.run();
