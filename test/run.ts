/**
 * Runs the npm script that the argument names. `harness/selection.ts` says which files each has.
 *
 *   lint          types, lint, format
 *   check         types, lint, format, unit tests
 *   test          the build, the cheap unit tests, a simulation, the main end-to-end tests
 *   test:medium   the build, and the other files `NAME.test.ts`
 *   test:long     the build, types, lint, format, the other runtimes, the long tests
 *   test:release  the build, and the files `NAME.release.test.ts`
 *   test:rest     `test:medium`, `test:long` and `test:release` in one run: every file that `test` leaves out
 *   test:gate     the builds, and the files of `test:rest` that are in no deep part
 *   test:deep P   the builds, and the files of the deep part P, or of `all` parts
 *
 * The builds come first. `harness/schedule.ts` says what runs at the same time after them.
 * `--part K/N` runs one of N parts of the files and checks. A file without a result is a failure.
 * With `KV_CHECK_SKIPS=1`, a skip is a failure unless `harness/allowed-skips.ts` has it.
 * The last line is `N passed, N failed`. Each check and each build count as one.
 */

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { endChildrenOnSignals, testFiles, testTasks } from "./harness.ts";
import { deepPartNames } from "./harness/deep-parts.ts";
import { itemsOfPart, parsePart } from "./harness/parts.ts";
import { closingLine, findTests, seconds, TestRun, timesText } from "./harness/run-files.ts";
import { jobsFor, runTasks } from "./harness/schedule.ts";
import { testScripts, testStages } from "./harness/selection.ts";
import { startWitness } from "./harness/stalls.ts";
import { addTimes, measuredFile, recordedTimes, usedProcessorMs } from "./harness/times.ts";

/** The longest election timeout. The load of the tests themselves causes shorter delays. */
const stallMs = 2_000;

const packageDirectory = fileURLToPath(
  new URL("../node_modules/.cache/test-package", import.meta.url),
);

/** Not in `node_modules`, where Node.js does not strip types. */
const releasedDirectory = mkdtempSync(join(tmpdir(), "kv-released-"));
process.once("exit", () => rmSync(releasedDirectory, { recursive: true, force: true }));

const commands = {
  // Several checkers repeat each other's work, and the tests use the other cores.
  types: ["node_modules/.bin/tsc", "--project", "tsconfig.json", "--checkers", "1"],
  lint: ["node_modules/.bin/oxlint", "--type-aware", "--deny-warnings"],
  format: ["node_modules/.bin/oxfmt", "--check"],
  build: [process.execPath, "scripts/executable.ts"],
  package: [process.execPath, "test/harness/shared-builds.ts", "package", packageDirectory],
  releases: [process.execPath, "test/harness/shared-builds.ts", "releases", releasedDirectory],
} as const;
type CommandName = keyof typeof commands;

const checks = ["types", "lint", "format"] as const;

const witness = await startWitness(stallMs);
const checksSkips = process.env["KV_CHECK_SKIPS"] === "1";
const run = new TestRun({ stalls: witness.stalls, checksSkips, print: console.log });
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

function leftOutText(scripts: ReturnType<typeof testStages>): string {
  const files = (script: keyof typeof scripts): string =>
    `${new Set(scripts[script].flat().flatMap(({ paths }) => paths)).size} files`;
  return [
    "--- left out; `npm run test:rest` runs all of it:",
    `  npm run test:medium   ${files("test:medium")}: slower and new unit tests, each feature on real processes`,
    `  npm run test:long     ${files("test:long")}: Node.js and Deno, faults, released versions; also types, lint and format`,
    `  npm run test:release  ${files("test:release")}: the package, the browser, generated clients, more variants`,
  ].join("\n");
}

async function main(): Promise<void> {
  const script = testScripts.find((name) => name === process.argv[2]);
  const args = process.argv.slice(3);
  const deepPart = script === "test:deep" ? (args.shift() ?? "") : "all";
  const part = parsePart(args);
  const deepChoices = [...deepPartNames, "all"];
  if (script === undefined || part === null || !deepChoices.includes(deepPart)) {
    const words =
      script === "test:deep" ? `${script} ${deepChoices.join("|")}` : testScripts.join("|");
    console.error(`use: test/run.ts ${words} [--part K/N], with 1 <= K <= N <= 999`);
    process.exit(2);
  }
  process.chdir(fileURLToPath(new URL("..", import.meta.url)));
  endChildrenOnSignals();
  // The compiler and the linter are Go programs, and tests start the compiler too. Fewer collections make them faster.
  process.env["GOGC"] ??= "300";
  if (script.startsWith("test")) await runCommand("build");
  if (script.startsWith("test:") && script !== "test:medium") {
    await Promise.all([runCommand("package"), runCommand("releases")]);
    process.env["PACKED_DIRECTORY"] = packageDirectory;
    process.env["RELEASED_DIRECTORY"] = releasedDirectory;
  }
  const scripts = testStages(findTests("test"), recordedTimes(), deepPart);
  const stages = scripts[script].map((groups) => testFiles(groups, part));
  const hasChecks = ["lint", "check", "test:long", "test:rest"].includes(script);
  for (const files of stages) {
    const tests = testTasks(files, run);
    const names = hasChecks && files === stages.at(-1) ? itemsOfPart(checks, part) : [];
    const computing = [...names.map((name) => () => runCommand(name)), ...tests.computing];
    await runTasks({ ...tests, computing }, jobsFor(availableParallelism()));
  }
  await run.repeatLateFiles();
  await witness.stop();
  // A whole run is compared with the selection itself, so a mistake in the division cannot drop a file.
  const selected = scripts[script].flat().flatMap(({ paths }) => paths);
  const expected = part.count === 1 ? selected : stages.flat().map(({ path }) => path);
  run.requireResults([...new Set(expected)]);
  if (expected.length > 0) console.log(`--- slowest files:\n${run.slowestFiles(10)}`);
  addTimes(measuredFile, run.times);
  const total = { durationMs: performance.now(), processorMs: usedProcessorMs() };
  console.log(`--- time: ${timesText(total)}`);
  if (script === "test") console.log(leftOutText(scripts));
  for (const line of run.summary) console.log(line);
  console.log(closingLine(tally));
  process.exitCode = tally.failed === 0 ? 0 : 1;
}

await main();
