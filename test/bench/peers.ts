/** Other programs that benchmarks run. */

import { spawnSync } from "node:child_process";

/** The first line that `executable --version` prints. Null if the program cannot be run. */
export function versionOf(executable: string): string | null {
  const { status, stdout } = spawnSync(executable, ["--version"], { encoding: "utf8" });
  return status === 0 ? (stdout.split("\n")[0] ?? "") : null;
}

export const isInstalled = (executable: string): boolean => versionOf(executable) !== null;
