/**
 * Finds test files, runs them, and prints a line for each and every failure in full.
 *
 * A file that only ran out of time is marked `LATE`, and is repeated once at the end, while no other file runs. Its second
 * result counts. This applies to the deadline of the file, and to those of `test/e2e/wait.ts` and Playwright. A file with a
 * failed assertion is never repeated, and `npm run unit` repeats nothing.
 */

import { readdirSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { type FileOptions, type FileRun, runFile } from "./run-file.ts";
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
  /** Whether a file that only ran out of time gets a second run, in `repeatLateFiles`. */
  readonly repeats: boolean;
  readonly print: (text: string) => void;
}

interface TestFile {
  readonly path: string;
  readonly options: FileOptions;
}

const nameOf = ({ path, options }: TestFile): string => `${options.runtime.padEnd(4)} ${path}`;

/** The files of one command, and the sum of their results. */
export class TestRun {
  readonly tally: TestTally = { passed: 0, failed: 0, skipped: 0 };
  readonly #options: TestRunOptions;
  readonly #counted: (TestFile & FileTimes)[] = [];
  /** The files that only ran out of time. Their first run is not in the tally. */
  readonly #late: TestFile[] = [];

  constructor(options: TestRunOptions) {
    this.#options = options;
  }

  /** Runs the file and prints its result. */
  async run(path: string, options: FileOptions): Promise<void> {
    const file = { path, options };
    const run = await runFile(resolve(path), options);
    if (!run.ranOutOfTime || !this.#options.repeats) return this.#count(file, run);
    this.#late.push(file);
    this.#options.print(describe(`LATE ${nameOf(file)}`, run));
  }

  /** Call it once, when nothing else runs. The second result of a file is final. */
  async repeatLateFiles(): Promise<void> {
    for (const file of this.#late) {
      this.#options.print(`--- ${file.path} only ran out of time, and is repeated once, alone`);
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

  get times(): TimesTable {
    return new Map(this.#counted.map((file) => [timesKey(file.options.runtime, file.path), file]));
  }

  /** The files that took longest, as lines. */
  slowestFiles(count: number): string {
    const slowest = this.#counted.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, count);
    return slowest.map((file) => `  ${timesText(file)} ${nameOf(file)}`).join("\n");
  }

  #count(file: TestFile, run: FileRun): void {
    this.#options.print(describe(`${run.failed > 0 ? "FAIL" : "ok  "} ${nameOf(file)}`, run));
    this.#counted.push({ ...file, durationMs: run.durationMs, processorMs: run.processorMs });
    add(this.tally, run);
  }
}
