/**
 * The test runner: `node test/harness.ts [--runtime node|bun|deno|all] [--jobs N] [path part …]` runs
 * the test files whose path contains one of the parts, or all but the end-to-end tests. It fails unless
 * every file registered tests, ran all of them, and all passed or said why they were skipped.
 */

import { parseArgs } from "node:util";
import { isLongForm } from "./faults/form.ts";
import { killAll, type Runtime, runtimes } from "./harness/run-file.ts";
import {
  add,
  closingLine,
  findTests,
  runFiles,
  type RunOptions,
  type TestTally,
} from "./harness/run-files.ts";
import { isEndToEnd } from "./harness/selection.ts";

/** Against hangs alone: on a busy machine the longest file takes four times as long as on a free one. */
const unitTimeoutMs = 300_000;
/** A test of the executable may start and kill many processes. */
const endToEndTimeoutMs = isLongForm ? 1_500_000 : 420_000;

/** Those that look at memory and at times under pressure: one after the other. */
const alone = /^test\/(?:faults\/overload|e2e\/hostile)/;
/** Take longest, so they begin first: begun last they would be left over, alone. */
const longest = [
  ...["e2e/package", "e2e/web-console", "e2e/damage.long", "e2e/members.long", "released/upgrade"],
  ...[
    "e2e/operator",
    "e2e/standby",
    "e2e/no-quorum",
    "e2e/wrong-use",
    "released/stored-data",
    "recorded/",
  ],
];
const isLongest = (path: string): boolean =>
  longest.some((start) => path.startsWith(`test/${start}`));

/** Runs what is selected on one runtime. */
export async function runSelected(
  selected: readonly string[],
  options: Omit<RunOptions, "timeoutMs">,
): Promise<TestTally> {
  const { jobs } = options;
  const unit = selected.filter((path) => !isEndToEnd(path));
  const waiting = selected
    .filter((path) => isEndToEnd(path) && !alone.test(path))
    .sort((a, b) => Number(isLongest(b)) - Number(isLongest(a)));
  const slow = selected.filter((path) => alone.test(path));
  const tally = await runFiles(unit, { ...options, timeoutMs: unitTimeoutMs });
  // Two more than there are cores, because they also wait.
  const patient = { ...options, timeoutMs: endToEndTimeoutMs };
  add(tally, await runFiles(waiting, { ...patient, jobs: jobs + 2 }));
  add(tally, await runFiles(slow, { ...patient, jobs: 1 }));
  return tally;
}

/** Children run in groups of their own, so a signal from the terminal does not reach them. */
export function endChildrenOnSignals(): void {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => {
      killAll();
      process.exit(1);
    });
  }
}

function usage(problem: string): never {
  console.error(`${problem}; use: test/harness.ts [--runtime NAME|all] [--jobs N] [path part …]`);
  process.exit(2);
}

function chosenRuntimes(name: string): readonly Runtime[] {
  if (name === "all") return runtimes;
  const found = runtimes.filter((runtime) => runtime === name);
  return found.length > 0 ? found : usage(`no runtime "${name}"`);
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      runtime: { type: "string", default: "node" },
      jobs: { type: "string", default: "2" },
    },
  });
  const jobs = Number(values.jobs);
  if (!Number.isInteger(jobs) || jobs < 1) usage(`--jobs ${values.jobs} is not a count`);
  const isChosen = (path: string): boolean =>
    positionals.length === 0 ? !isEndToEnd(path) : positionals.some((part) => path.includes(part));
  const chosen = findTests("test").filter(isChosen);
  if (chosen.length === 0) usage("no test file has such a path");
  endChildrenOnSignals();
  const tally: TestTally = { passed: 0, failed: 0, skipped: 0 };
  for (const runtime of chosenRuntimes(values.runtime)) {
    add(tally, await runSelected(chosen, { runtime, jobs }));
  }
  console.log(closingLine(tally));
  process.exitCode = tally.failed === 0 && tally.passed > 0 ? 0 : 1;
}

if (import.meta.main) await main();
