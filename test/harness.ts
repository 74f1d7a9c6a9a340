/**
 * The test runner: `node test/harness.ts [--runtime node|bun|deno|all] [--jobs N] [path part …]` runs
 * the test files whose path contains one of the parts, or all but the end-to-end tests. It fails unless
 * every file registered tests, ran all of them, and all passed or said why they were skipped.
 *
 * The command of uvu is not used, because it lets a file pass that runs no test.
 */

import { existsSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { parseArgs } from "node:util";
import { isEndToEnd, isLong, kindPathOf } from "./harness/file-kinds.ts";
import { itemsOfPart, wholeRun } from "./harness/parts.ts";
import { killAll, type Runtime, runtimes } from "./harness/run-file.ts";
import { closingLine, findTests, type TestFile, TestRun } from "./harness/run-files.ts";
import { runTasks, type RunTask, type TaskQueues } from "./harness/schedule.ts";
import type { PlannedRun } from "./harness/selection.ts";
import {
  addTimes,
  measuredFile,
  recordedTimes,
  timesKey,
  type TimesTable,
} from "./harness/times.ts";

/** Against hangs alone: on a busy machine the longest file takes four times as long as on a free one. */
const unitTimeoutMs = 1_200_000;
/** A test of the executable may start and kill many processes. */
const longTimeoutMs = 1_800_000;

/**
 * These files run one after the other. They look at memory and at times under pressure, or they need more than a share of a core.
 * The ticks and heartbeats of 15 idle replicas take a quarter of a slow core. If a test gets little more, its calls stall.
 */
const alone =
  /^test\/(?:faults\/(?:outages|overload)|e2e\/archive\/lost-site|e2e\/consistent-copies|e2e\/machines|e2e\/rolling-deploys|e2e\/self-repair|e2e\/settings\/executables|e2e\/year|released\/upgrade-(?:keyspaces|latest))/;
/** Unit tests with real sockets, processes and timers. Like end-to-end tests, they mostly wait. */
const inRealTime = /^test\/(?:client|cmd|harness|node|runtime)\//;

/** Long tests in simulated time. A real cluster pays for its heartbeats while it waits for a core, and these do not. */
const canWait = (path: string): boolean =>
  isLong(path) && /^test\/(?:sim\/|lab\/(?!bullmq|redis|runtimes))/.test(kindPathOf(path));

/** 5 gives a third of the usual share of the processor. */
const nicenessOf = (path: string): number => (canWait(path) ? 5 : 0);

/** It keeps a core busy with its processes, so no simulation should run beside it. */
const busyEndToEnd = /^test\/released\/differential\/differential\.long/;

/**
 * The nodes of these tests share one thread, and each new replica syncs about 40 times. On a slow disk or a busy machine, that
 * stops all nodes until requests time out. So their files are in memory, if there is room. Other folders test the disk.
 */
function directoryFor(path: string): Record<string, string> {
  const memory = "/dev/shm";
  if (
    !/^test\/(?:node\/(?:service|shards)|storage\/failing-calls)\//.test(kindPathOf(path)) ||
    !existsSync(memory)
  )
    return {};
  const { bavail, bsize } = statfsSync(memory);
  return bavail * bsize > 3e9 ? { TMPDIR: memory, SHARED_TMPDIR: tmpdir() } : {};
}

/** For a file without a recorded time. */
function estimatedMs(path: string): number {
  if (isLong(path)) return 60_000;
  return isEndToEnd(path) ? 20_000 : 2_000;
}

/** A long file that began last would be left over, alone. */
export function longestFirst<T extends { readonly path: string; readonly runtime: Runtime }>(
  files: readonly T[],
  times: TimesTable,
): T[] {
  const msOf = ({ path, runtime }: T): number =>
    times.get(timesKey(runtime, path))?.durationMs ?? estimatedMs(path);
  return files.toSorted((a, b) => msOf(b) - msOf(a));
}

export function queueOf(path: string): keyof TaskQueues {
  if (alone.test(kindPathOf(path))) return "alone";
  if (busyEndToEnd.test(path)) return "computing";
  return isEndToEnd(path) || inRealTime.test(kindPathOf(path)) ? "waiting" : "computing";
}

/** The runs that belong to `part`, the longest first. */
export function testFiles(runs: readonly PlannedRun[], part = wholeRun): TestFile[] {
  const sorted = longestFirst(runs, recordedTimes());
  return itemsOfPart(sorted, part).map(({ path, runtime, environment: own }) => {
    const timeoutMs = isEndToEnd(path) ? longTimeoutMs : unitTimeoutMs;
    const environment = { ...directoryFor(path), ...own };
    return { path, options: { runtime, timeoutMs, environment, niceness: nicenessOf(path) } };
  });
}

/** A task for each file. */
export function testTasks(files: readonly TestFile[], run: TestRun): TaskQueues {
  const queues: Record<keyof TaskQueues, RunTask[]> = {
    waiting: [],
    computing: [],
    alone: [],
  };
  for (const { path, options } of files) queues[queueOf(path)].push(() => run.run(path, options));
  return queues;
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
  const run = new TestRun({ print: console.log });
  for (const runtime of chosenRuntimes(values.runtime)) {
    const tasks = testTasks(testFiles(chosen.map((path) => ({ runtime, path }))), run);
    // Two more for end-to-end tests, because they mostly wait.
    await runTasks(tasks, chosen.some(isEndToEnd) ? jobs + 2 : jobs);
  }
  addTimes(measuredFile, run.times);
  const { tally } = run;
  console.log(closingLine(tally));
  process.exitCode = tally.failed === 0 && tally.passed > 0 ? 0 : 1;
}

if (import.meta.main) await main();
