/** Finds test files, runs them, and prints a line for each and every failure in full. */

import { readdirSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { type FileOptions, type FileRun, runFile, type Runtime } from "./run-file.ts";

export interface TestTally {
  passed: number;
  failed: number;
  skipped: number;
}

/** Each file that has run in this process. */
const runs: { readonly name: string; readonly durationMs: number }[] = [];

/** The files that took longest, as lines. */
export function slowestFiles(count: number): string {
  const slowest = runs.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, count);
  return slowest.map(({ name, durationMs }) => `  ${seconds(durationMs)} ${name}`).join("\n");
}

/** All `*.test.ts` below `directory`, sorted, as paths from the current directory. */
export function findTests(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  return names
    .filter((name) => name.endsWith(".test.ts"))
    .map((name) => relative(".", join(directory, name)))
    .sort();
}

export function add(tally: TestTally, more: TestTally): void {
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

function indent(text: string): string {
  return text.trimEnd().replaceAll(/^/gm, "    ");
}

function describe(path: string, runtime: Runtime, run: FileRun): string {
  const mark = run.failed > 0 ? "FAIL" : "ok  ";
  const counts = closingLine(run);
  const lines = [`${mark} ${runtime.padEnd(4)} ${path}: ${counts}, ${seconds(run.durationMs)}`];
  for (const why of run.skips) lines.push(indent(`skipped: ${why}`));
  for (const failure of run.failures) lines.push(indent(failure));
  if (run.failed > 0 && run.output.trim() !== "") {
    lines.push("  its output:", indent(run.output));
  }
  return lines.join("\n");
}

/** Runs the file and prints its result. */
export async function runAndPrint(path: string, options: FileOptions): Promise<TestTally> {
  const run = await runFile(resolve(path), options);
  console.log(describe(path, options.runtime, run));
  runs.push({ name: `${options.runtime} ${path}`, durationMs: run.durationMs });
  return run;
}
