/**
 * Runs the npm script that the argument names. `harness/selection.ts` says which files each has.
 *
 *   check      types, lint, format, unit tests
 *   test       the same, then the build and the end-to-end tests
 *   test:long  the build, the other runtimes, the long tests
 *
 * The last line is `N passed, N failed`. Each check and the build count as one.
 */

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { endChildrenOnSignals, runSelected } from "./harness.ts";
import {
  add,
  closingLine,
  findTests,
  seconds,
  slowestFiles,
  type TestTally,
} from "./harness/run-files.ts";
import { isEndToEnd, testGroups } from "./harness/selection.ts";

/** Test files that two cores can run at once. Some unit tests wait, so that there is time for a third file. */
const unitJobs = 3;
/** `runSelected` adds two where the files mostly wait. */
const endToEndJobs = 2;

const commands = {
  types: ["node_modules/.bin/tsc", "--project", "tsconfig.json"],
  lint: ["node_modules/.bin/oxlint", "--type-aware", "--deny-warnings"],
  format: ["node_modules/.bin/oxfmt", "--check"],
  build: [process.execPath, "scripts/executable.ts"],
} as const;
type CommandName = keyof typeof commands;

/** What each script runs before its tests. */
const commandsOf = {
  check: ["types", "lint", "format"],
  test: ["types", "lint", "format", "build"],
  "test:long": ["build"],
} as const;

const tally: TestTally = { passed: 0, failed: 0, skipped: 0 };
const times: string[] = [];

/** Runs one part of the plan and notes how long it took. */
async function part(name: string, run: () => TestTally | Promise<TestTally>): Promise<void> {
  console.log(`--- ${name}`);
  const started = performance.now();
  add(tally, await run());
  times.push(`${name} ${seconds(performance.now() - started)}`);
}

function command(name: CommandName): TestTally {
  const [program, ...args] = commands[name];
  const result = spawnSync(program, args, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });
  const passed = result.status === 0;
  console.log(passed ? `ok   ${name}` : `FAIL ${name}`);
  if (!passed) console.log(result.stdout + result.stderr + (result.error?.message ?? ""));
  return { passed: passed ? 1 : 0, failed: passed ? 0 : 1, skipped: 0 };
}

async function main(): Promise<void> {
  const script = process.argv[2];
  if (script !== "check" && script !== "test" && script !== "test:long") {
    console.error("use: test/run.ts check|test|test:long");
    process.exit(2);
  }
  process.chdir(fileURLToPath(new URL("..", import.meta.url)));
  endChildrenOnSignals();
  for (const name of commandsOf[script]) await part(name, () => command(name));
  for (const { name, paths, ...options } of testGroups(findTests("test"))[script]) {
    const jobs = paths.some(isEndToEnd) ? endToEndJobs : unitJobs;
    await part(name, () => runSelected(paths, { ...options, jobs }));
  }
  console.log(`--- slowest files:\n${slowestFiles(10)}`);
  console.log(`--- times: ${times.join(", ")}`);
  console.log(closingLine(tally));
  process.exitCode = tally.failed === 0 ? 0 : 1;
}

await main();
