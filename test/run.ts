/**
 * Runs the npm script that the argument names. `harness/selection.ts` says which files each has.
 *
 *   check         types, lint, format, unit tests
 *   test          the build, unit tests, end-to-end tests
 *   test:long     the build, types, lint, format, the other runtimes, the long tests
 *   test:release  the build, and the files `NAME.release.test.ts`
 *   test:rest     `test:long` and `test:release` in one run: every file that `test` leaves out
 *
 * The builds come first. `harness/schedule.ts` says what runs at the same time after them.
 * A file that only ran out of time is repeated once at the end, alone. A file without a result is a failure.
 * The last line is `N passed, N failed`. Each check and each build count as one.
 */

import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { endChildrenOnSignals, testTasks } from "./harness.ts";
import { closingLine, findTests, seconds, TestRun, timesText } from "./harness/run-files.ts";
import { runTasks } from "./harness/schedule.ts";
import { testGroups, testScripts } from "./harness/selection.ts";
import { addTimes, usedProcessorMs } from "./harness/times.ts";

/** Tasks that keep two cores busy. More would slow down the tests that have deadlines. */
const jobs = 4;

const packageDirectory = fileURLToPath(
  new URL("../node_modules/.cache/test-package", import.meta.url),
);

const commands = {
  // Several checkers repeat each other's work, and the tests use the other cores.
  types: ["node_modules/.bin/tsc", "--project", "tsconfig.json", "--checkers", "1"],
  lint: ["node_modules/.bin/oxlint", "--type-aware", "--deny-warnings"],
  format: ["node_modules/.bin/oxfmt", "--check"],
  build: [process.execPath, "scripts/executable.ts"],
  package: [process.execPath, "test/harness/shared-builds.ts", "package", packageDirectory],
  releases: [process.execPath, "test/harness/shared-builds.ts", "releases"],
} as const;
type CommandName = keyof typeof commands;

const checks = ["types", "lint", "format"] as const;

const run = new TestRun({ repeats: true, print: console.log });
const { tally } = run;

function runCommand(name: CommandName): Promise<void> {
  const [program, ...args] = commands[name];
  const started = performance.now();
  return new Promise((resolve) => {
    execFile(program, args, { maxBuffer: Infinity }, (error, stdout) => {
      const line = `${name}, ${seconds(performance.now() - started)}`;
      // The message of the error has what the command wrote to standard error.
      console.log(error === null ? `ok   ${line}` : `FAIL ${line}\n${stdout}${error.message}`);
      tally[error === null ? "passed" : "failed"] += 1;
      resolve();
    });
  });
}

async function main(): Promise<void> {
  const script = testScripts.find((name) => name === process.argv[2]);
  if (script === undefined) {
    console.error(`use: test/run.ts ${testScripts.join("|")}`);
    process.exit(2);
  }
  process.chdir(fileURLToPath(new URL("..", import.meta.url)));
  endChildrenOnSignals();
  // The compiler and the linter are Go programs, and tests start the compiler too. Fewer collections make them faster.
  process.env["GOGC"] ??= "300";
  if (script !== "check") await runCommand("build");
  if (script.startsWith("test:")) {
    await Promise.all([runCommand("package"), runCommand("releases")]);
    process.env["PACKED_DIRECTORY"] = packageDirectory;
  }
  const groups = testGroups(findTests("test"))[script];
  const tests = testTasks(groups, run);
  const hasChecks = script !== "test" && script !== "test:release";
  const checkTasks = hasChecks ? checks.map((name) => () => runCommand(name)) : [];
  await runTasks({ ...tests, computing: [...checkTasks, ...tests.computing] }, jobs);
  await run.repeatLateFiles();
  run.requireResults([...new Set(groups.flatMap(({ paths }) => paths))]);
  console.log(`--- slowest files:\n${run.slowestFiles(10)}`);
  addTimes("test-times.tsv", run.times);
  const total = { durationMs: performance.now(), processorMs: usedProcessorMs() };
  console.log(`--- time: ${timesText(total)}`);
  console.log(closingLine(tally));
  process.exitCode = tally.failed === 0 ? 0 : 1;
}

await main();
