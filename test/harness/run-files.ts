/**
 * Finds test files, runs them, and prints a line for each and every failure in full.
 *
 * A file is repeated only if it merely ran out of time, and the machine has stalled during each wait that failed (`stalls.ts`).
 * Without a stall, a missed deadline may be a hang, or a wrong value inside `until`. The file is marked `LATE`, and runs once more
 * at the end, alone. Its second result counts, and the summary lists it. This applies to the deadline of the file, and to the
 * deadlines of `test/e2e/wait.ts` and Playwright. `npm run unit` repeats nothing.
 */

import { readdirSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { skipFailure } from "./allowed-skips.ts";
import { type FileOptions, type FileRun, runFile } from "./run-file.ts";
import { isExcused, stalledMs, type StallWitness } from "./stalls.ts";
import { type FileTimes, timesKey, type TimesTable } from "./times.ts";

export interface TestTally {
  passed: number;
  failed: number;
  skipped: number;
}

/** All `*.test.ts` below `directory`, sorted, as paths from the current directory. */
export function findTests(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  return names
    .filter((name) => name.endsWith(".test.ts"))
    .map((name) => relative(".", join(directory, name)))
    .sort();
}

function add(tally: TestTally, more: TestTally): void {
  tally.passed += more.passed;
  tally.failed += more.failed;
  tally.skipped += more.skipped;
}

/** The line that ends every run: nothing may follow it. */
export function closingLine(tally: TestTally): string {
  const skipped = tally.skipped > 0 ? `, ${tally.skipped} skipped` : "";
  return `${tally.passed} passed, ${tally.failed} failed${skipped}`;
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

export const timesText = ({ durationMs, processorMs }: FileTimes): string =>
  `${seconds(durationMs)} (processor ${seconds(processorMs)})`;

function indent(text: string): string {
  return text.trimEnd().replaceAll(/^/gm, "    ");
}

function describe(heading: string, run: FileRun): string {
  const lines = [`${heading}: ${closingLine(run)}, ${timesText(run)}`];
  for (const why of run.skips) lines.push(indent(`skipped: ${why}`));
  for (const failure of run.failures) lines.push(indent(failure));
  if (run.failed > 0 && run.output.trim() !== "") {
    lines.push("  its output:", indent(run.output));
  }
  return lines.join("\n");
}

export interface TestRunOptions {
  /** Without it, no file is repeated. */
  readonly stalls?: StallWitness["stalls"];
  /** Whether a skip is a failure unless `allowed-skips.ts` has it. */
  readonly checksSkips?: boolean;
  readonly print: (text: string) => void;
}

export interface TestFile {
  readonly path: string;
  readonly options: FileOptions;
}

const nameOf = ({ path, options }: TestFile): string => `${options.runtime.padEnd(4)} ${path}`;

function withCheckedSkips({ path, options }: TestFile, run: FileRun): FileRun {
  const verdicts = run.skips.map((why) => skipFailure(path, options.runtime, why));
  const rejected = verdicts.filter((text) => text !== null);
  const skips = run.skips.filter((_, position) => verdicts[position] === null);
  const failures = [...run.failures, ...new Set(rejected)];
  return { ...run, skips, skipped: skips.length, failures, failed: run.failed + rejected.length };
}

/** The files of one command, and the sum of their results. */
export class TestRun {
  readonly tally: TestTally = { passed: 0, failed: 0, skipped: 0 };
  readonly #options: TestRunOptions;
  readonly #counted: (TestFile & FileTimes & { skips: string[] })[] = [];
  /** The files that ran out of time in a stall. Their first run is not in the tally. */
  readonly #late: (TestFile & { stalledMs: number })[] = [];

  constructor(options: TestRunOptions) {
    this.#options = options;
  }

  /** Runs the file and prints its result. */
  async run(path: string, options: FileOptions): Promise<void> {
    const file = { path, options };
    const run = await runFile(resolve(path), options);
    if (!run.ranOutOfTime) return this.#count(file, run);
    const stalls = (await this.#options.stalls?.()) ?? [];
    if (!run.missedWaits.every((wait) => isExcused(wait, stalls))) return this.#count(file, run);
    const totalMs = run.missedWaits.reduce((sum, wait) => sum + stalledMs(wait, stalls), 0);
    this.#late.push({ ...file, stalledMs: totalMs });
    this.#options.print(describe(`LATE ${nameOf(file)}`, run));
  }

  /** Call it once, when nothing else runs. The second result of a file is final. */
  async repeatLateFiles(): Promise<void> {
    for (const file of this.#late) {
      this.#options.print(
        `--- ${file.path} ran out of time in a stall, and is repeated once, alone`,
      );
      this.#count(file, await runFile(resolve(file.path), file.options));
    }
  }

  /** Counts each of `paths` that has no result as a failure. */
  requireResults(paths: readonly string[]): void {
    const counted = new Set(this.#counted.map(({ path }) => path));
    const leftOut = paths.filter((path) => !counted.has(path));
    for (const path of leftOut) this.#options.print(`FAIL ${path} did not run`);
    this.tally.failed += leftOut.length;
    this.#options.print(`--- ${paths.length - leftOut.length} of ${paths.length} test files ran`);
  }

  /** A line for each reason of a skip in each file, and for each repeat. `.ci/run` finds them by their first word. */
  get summary(): string[] {
    const skips = this.#counted.flatMap((file) =>
      Array.from(new Set(file.skips), (why) => `SKIPPED ${nameOf(file)}: ${why.split("\n")[0]}`),
    );
    const repeats = this.#late.map(
      (file) =>
        `REPEATED ${nameOf(file)}: the machine stalled for ${seconds(file.stalledMs)} of its waits`,
    );
    return [...skips, ...repeats];
  }

  get times(): TimesTable {
    return new Map(this.#counted.map((file) => [timesKey(file.options.runtime, file.path), file]));
  }

  /** The files that took longest, as lines. */
  slowestFiles(count: number): string {
    const slowest = this.#counted.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, count);
    return slowest.map((file) => `  ${timesText(file)} ${nameOf(file)}`).join("\n");
  }

  #count(file: TestFile, result: FileRun): void {
    const run = this.#options.checksSkips === true ? withCheckedSkips(file, result) : result;
    this.#options.print(describe(`${run.failed > 0 ? "FAIL" : "ok  "} ${nameOf(file)}`, run));
    const { durationMs, processorMs, skips } = run;
    this.#counted.push({ ...file, durationMs, processorMs, skips });
    add(this.tally, run);
  }
}
