/** The arguments of `.ci/run`, the skips that it allows, and its summary. */

import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../e2e/executable.ts";
import { scenario, type Scope } from "../e2e/scope.ts";
import { allowedSkips, skipFailure } from "./allowed-skips.ts";
import { parsePart } from "./parts.ts";
import { deepPartNames } from "./selection.ts";

/** Runs `.ci/suites` with an `npm` that is the given shell script. */
function suitesWith(scope: Scope, script: string, ...args: string[]) {
  const directory = scope.temporaryDirectory();
  writeFileSync(join(directory, "npm"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const { status, stdout } = spawnSync("bash", [join(root, ".ci/suites"), ...args], {
    cwd: directory,
    env: { PATH: `${directory}:${process.env["PATH"]}` },
    encoding: "utf8",
  });
  return { status, lines: stdout.trimEnd().split("\n") };
}

scenario(
  "the summary has the skips and repeats of all suites before its last line",
  async (scope) => {
    const script = `echo "SKIPPED $1"; echo "REPEATED $*"; echo "5 passed, 0 failed, 3 skipped"`;
    const { status, lines } = suitesWith(scope, script, "--part", "2/3");
    assert.is(status, 0);
    assert.equal(lines.slice(-8), [
      "SKIPPED run",
      "REPEATED run lint -- --part 2/3",
      "SKIPPED test",
      "REPEATED test -- --part 2/3",
      "SKIPPED run",
      "REPEATED run test:gate -- --part 2/3",
      "9 skipped, 3 repeated",
      "15 passed, 0 failed",
    ]);
  },
);

scenario("a suite that fails, or ends without its counts, fails the run", async (scope) => {
  for (const first of [`echo "0 passed, 1 failed"; exit 1`, "exit 0"]) {
    const script = `if [ $1 = test ]; then ${first}; fi; echo "5 passed, 0 failed"`;
    const { status, lines } = suitesWith(scope, script);
    assert.equal([status, ...lines.slice(-2)], [1, "0 skipped, 0 repeated", "10 passed, 1 failed"]);
  }
});

scenario("no test runs after a failure of types, lint or format", async (scope) => {
  const { status, lines } = suitesWith(scope, `echo "2 passed, 1 failed"; exit 1`);
  assert.equal([status, lines.at(-1)], [1, "2 passed, 1 failed"]);
});

scenario("--deep runs only the deep part", async (scope) => {
  const script = `echo "$*"; echo "5 passed, 0 failed"`;
  const { status, lines } = suitesWith(scope, script, "--deep", "nodes", "--part", "1/2");
  const expected = [0, "run test:deep -- nodes --part 1/2", "5 passed, 0 failed"];
  assert.equal([status, lines[0], lines.at(-1)], expected);
});

test("wrong arguments are rejected before any install, with the names of the parts", () => {
  for (const words of ["--deep", "--deep node", "nodes", "--deep all --part 3/2", "--part 1"]) {
    const { status, stderr } = spawnSync("bash", [join(root, ".ci/run"), ...words.split(" ")]);
    assert.is(status, 2, words);
    assert.match(String(stderr), `[--deep ${deepPartNames.join("|")}|all]`);
  }
});

test("the hosted workflow runs the gate and every deep part", () => {
  const workflow = readFileSync(join(root, ".github/workflows/ci.yml"), "utf8");
  const listed = workflow.match(/(?<=^ +- )(?:""|--deep .*)/gm);
  assert.equal(listed, ['""', ...deepPartNames.map((part) => `--deep ${part}`)]);
});

test("a part is K/N, with K from 1 to N", () => {
  assert.equal(parsePart([]), { number: 1, count: 1 });
  assert.equal(parsePart(["--part", "2/10"]), { number: 2, count: 10 });
  for (const text of ["", "0/2", "3/2", "1/0", "1", "-1/2", "1.5/2", "1/2 more", "1/1000"]) {
    assert.is(parsePart(["--part", text]), null, text);
  }
  assert.is(parsePart(["raft"]), null);
});

test("a skip that the machine's owner can prevent is a failure with a remedy", () => {
  for (const [why, remedy] of [
    ["the history here does not go back to 5eab9d2", "git fetch --unshallow"],
    ["not root: no file systems can be mounted", "as root"],
    ["no strace", "install the Debian package strace"],
    ["no file system with a power switch: spawnSync mkfs.ext4 ENOENT", "e2fsprogs"],
    ["a new reason", "allowed-skips.ts"],
  ] as const) {
    assert.match(String(skipFailure("test/a.test.ts", "node", why)), remedy);
  }
});

test("a skip is allowed only in its file and on its runtime", () => {
  const [path, why] = ["test/runtime/codecs/v8-values.test.ts", "this runtime has no V8"];
  assert.is(skipFailure(path, "bun", why), null);
  assert.ok(skipFailure(path, "node", why));
  assert.ok(skipFailure("test/a.test.ts", "bun", why));
});

test("the files of the allowed skips exist", () => {
  for (const { path = "" } of allowedSkips) assert.ok(existsSync(join(root, path)), path);
});

test.run();
