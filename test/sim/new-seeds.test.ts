/** The command for new seeds reaches every simulator, and reports failures. These tests draw no seed. */

import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "../e2e/scope.ts";
import { runtimeCommand } from "../harness/run-file.ts";
import { projectFiles } from "../style/source.ts";
import { drawSeeds, seededPrograms } from "./new-seeds.ts";

test("the command runs the fuzzer, and exactly the programs that take the flags of seeds", () => {
  const seeded = projectFiles()
    .filter(({ text }) => /(?:runChosenSeeds|seedChoice|runStories)\(\s*"/.test(text))
    .map(({ path }) => path);
  const started = new Set(seededPrograms.map(({ command }) => String(command.at(-1))));
  assert.equal([...started].sort(), [...seeded, "test/fuzz/fuzz.ts"].sort());
});

scenario("a simulator gets its minutes, and its failure is printed in full", async (scope) => {
  const file = join(scope.temporaryDirectory(), "simulator.js");
  const program = { name: "one", summary: "", command: ["bun", file], seedShares: 1 } as const;
  const prints = `console.log("first\\nseed 7\\n" + process.argv.slice(2).join(" "));`;
  writeFileSync(file, prints);
  assert.equal(await drawSeeds(program, 2), {
    hasPassed: true,
    text: "ok   one: first: --minutes 2",
  });
  writeFileSync(file, `${prints} process.exitCode = 1;`);
  assert.equal(await drawSeeds(program, 2), {
    hasPassed: false,
    text: "FAIL one\nfirst\nseed 7\n--minutes 2\n",
  });
});

test("wrong flags are rejected with the usage", () => {
  for (const flags of [[], ["--minutes", "x"], ["--minutes=1", "--jobs=0"], ["--seed=1"]]) {
    const args = ["test/sim/new-seeds.ts", ...flags];
    const { status, stderr } = spawnSync(runtimeCommand("bun")[0], args, { encoding: "utf8" });
    assert.is(status, 2);
    assert.match(stderr, "use: npm run sim -- all --minutes M");
  }
});

test.run();
