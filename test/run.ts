/**
 * Runs the npm script that the argument names. `harness/selection.ts` says which files each has.
 *
 *   lint          types, lint, format
 *   check         types, lint, format, unit tests
 *   test          the build, the main unit tests, a simulation, the main end-to-end tests
 *   test:gate     the builds, and the rest of the gate
 *   test:deep P   the builds, and the files of the deep part P, or of `all` parts
 *   test:rest     the builds, types, lint, format, and every file that `test` leaves out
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
import { itemsOfPart, parsePart } from "./harness/parts.ts";
import { closingLine, findTests, seconds, TestRun, timesText } from "./harness/run-files.ts";
import { jobsFor, runTasks } from "./harness/schedule.ts";
import { deepPartNames, testScripts, testStages } from "./harness/selection.ts";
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
  if (script.startsWith("test:")) {
    await Promise.all([runCommand("package"), runCommand("releases")]);
    process.env["PACKED_DIRECTORY"] = packageDirectory;
    process.env["RELEASED_DIRECTORY"] = releasedDirectory;
  }
  const selected = testStages(script, findTests("test"), deepPart);
  const stages = selected.map((runs) => testFiles(runs, part));
  const hasChecks = ["lint", "check", "test:rest"].includes(script);
  for (const files of stages) {
    const tests = testTasks(files, run);
    const names = hasChecks && files === stages.at(-1) ? itemsOfPart(checks, part) : [];
    const computing = [...names.map((name) => () => runCommand(name)), ...tests.computing];
    await runTasks({ ...tests, computing }, jobsFor(availableParallelism()));
  }
  await run.repeatLateFiles();
  await witness.stop();
  // A whole run is compared with the selection itself, so a mistake in the division cannot drop a file.
  const expected = (part.count === 1 ? selected : stages).flat().map(({ path }) => path);
  run.requireResults([...new Set(expected)]);
  if (expected.length > 0) console.log(`--- slowest files:\n${run.slowestFiles(10)}`);
  addTimes(measuredFile, run.times);
  const recorded = recordedTimes();
  if ([...run.times.keys()].some((key) => !recorded.has(key)))
    console.log("--- the budgets do not count new files yet; `npm run test:times` adds them");
  const total = { durationMs: performance.now(), processorMs: usedProcessorMs() };
  console.log(`--- time: ${timesText(total)}`);
  if (script === "test") console.log("--- the other tests: see docs/internals/development.md");
  for (const line of run.summary) console.log(line);
  console.log(closingLine(tally));
  process.exitCode = tally.failed === 0 ? 0 : 1;
}

await main();
