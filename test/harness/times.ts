/**
 * The wall time and the processor time of each test file. Every npm script of the tests adds its times to `test-times.tsv`.
 * `times.tsv` beside this file has the recorded times (`record-times.ts`). They only decide the order of the files, and
 * whether a budget holds (`budget.test.ts`). A file needs no recorded time.
 */

import { existsSync, readFileSync, writeFileSync } from "node:fs";

export interface FileTimes {
  readonly durationMs: number;
  /** Includes the processes that the file has started. */
  readonly processorMs: number;
}

/** By runtime and path, such as `bun test/raft/log.test.ts`. */
export type TimesTable = ReadonlyMap<string, FileTimes>;

export const timesKey = (runtime: string, path: string): string => `${runtime} ${path}`;

export function readTimes(file: string | URL): TimesTable {
  const lines = existsSync(file) ? readFileSync(file, "utf8").trim().split(/\r?\n/).slice(1) : [];
  return new Map(
    lines.map((line) => {
      const [key = "", wall, processor] = line.split("\t");
      return [key, { durationMs: Number(wall) * 1_000, processorMs: Number(processor) * 1_000 }];
    }),
  );
}

export const measuredFile = "test-times.tsv";
export const recordedFile = new URL("times.tsv", import.meta.url);
export const recordedTimes = (): TimesTable => readTimes(recordedFile);

/** The other files keep their rows. */
export function addTimes(file: string, times: TimesTable): void {
  writeTimes(file, new Map([...readTimes(file), ...times]));
}

export function writeTimes(file: string | URL, times: TimesTable): void {
  const rows = Array.from(times, ([key, each]) => {
    const seconds = [each.durationMs, each.processorMs].map((ms) => (ms / 1_000).toFixed(1));
    return `${key}\t${seconds.join("\t")}\n`;
  });
  writeFileSync(file, `file\tseconds\tprocessor seconds\n${rows.sort().join("")}`);
}

/** The processor time of this process. On Linux, it includes the child processes that have ended. */
export function usedProcessorMs(): number {
  if (process.platform !== "linux") {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000;
  }
  // proc_pid_stat(5): the fields 14 to 17, in hundredths of a second. Field 2 is a name in parentheses.
  const stat = readFileSync("/proc/self/stat", "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return 10 * fields.slice(11, 15).reduce((sum, each) => sum + Number(each), 0);
}
