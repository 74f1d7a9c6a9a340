/** Proves that a scripted test finds its bug: the test passes in a copy of the source, and fails there with the bug. */

import { spawnSync } from "node:child_process";
import { runtimeCommand } from "../harness/run-file.ts";
import type { SourceChange } from "./planted-bugs.ts";
import type { Regression } from "./planted-regressions.ts";
import { changesOf, wallMsMax, withChanges } from "./planting.ts";

/** Makes the file register only the named test, because uvu has no filter. */
const selectionOf = ({ testFile, testName }: Regression): SourceChange => ({
  file: testFile,
  find: `import { test } from "uvu";`,
  replace: `import { test as anyTest } from "uvu";
    const test = Object.assign((name, run) => name === ${JSON.stringify(testName)} && anyTest(name, run), anyTest);`,
});

function outputOfTest(bug: Regression, changes: readonly SourceChange[]): string {
  return withChanges([selectionOf(bug), ...changes], (cwd) => {
    const [program, ...args] = runtimeCommand("bun");
    const { stdout, stderr } = spawnSync(program, [...args, bug.testFile], {
      cwd,
      encoding: "utf8",
      timeout: wallMsMax,
      env: { ...process.env, NO_COLOR: "1", FORCE_COLOR: "0" },
    });
    return stdout + stderr;
  });
}

/** `message` is the error of the test if it finds the bug. Otherwise it says what happened instead. */
export function proveRegression(bug: Regression): { isFound: boolean; message: string } {
  const control = outputOfTest(bug, []);
  if (!control.includes("(1 / 1)")) {
    return { isFound: false, message: `the test does not pass without the bug: ${control}` };
  }
  // A file that cannot be loaded prints no such line, and proves nothing.
  const output = outputOfTest(bug, changesOf(bug));
  const error = /^ +FAIL .*\n\s*(.*)/m.exec(output)?.[1];
  return error === undefined
    ? { isFound: false, message: `the test does not fail with the bug: ${output}` }
    : { isFound: true, message: error };
}
