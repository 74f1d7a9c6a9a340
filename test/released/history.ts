/** The released versions, taken from the project's own history. */

import { spawnSync } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
} from "node:fs";
import { join } from "node:path";
import { lastRelease, type Release, releasedExecutable, root } from "../e2e/executable.ts";
import type { Scope } from "../e2e/scope.ts";

function run(program: string, args: readonly string[], directory = root): void {
  const { status, stderr, error } = spawnSync(program, args, { cwd: directory, encoding: "utf8" });
  if (status !== 0) throw new Error(`${program} ${args.join(" ")}: ${error?.message ?? stderr}`);
}

/** Why the released version is not to be had here; null if it is. */
export function whyNoHistory(release: string): string | null {
  const { status } = spawnSync("git", ["cat-file", "-e", `${release}^{commit}`], { cwd: root });
  return status === 0 ? null : `the history here does not go back to ${release}`;
}

/**
 * Returns a directory with the released source, which the caller must not change. `test/run.ts` shares the last release among
 * all files in `RELEASED_DIRECTORY`, because the compile caches find a module by its path.
 */
export function checkOutReleased(scope: Scope, release: Release): string {
  const shared = process.env["RELEASED_DIRECTORY"];
  if (shared !== undefined && release === lastRelease) return join(shared, release);
  return checkOutInto(scope.temporaryDirectory(), release);
}

/** Returns `directory`, which then has the released source, and the packages of this checkout. */
export function checkOutInto(directory: string, release: string): string {
  mkdirSync(directory, { recursive: true });
  const archive = join(directory, "released.tar");
  run("git", ["archive", "--output", archive, release]);
  run("tar", ["-xf", archive, "-C", directory]);
  rmSync(archive);
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
  // If the lock file looked newer than the packages, the build would install them again.
  utimesSync(join(directory, "package-lock.json"), 0, 0);
  return directory;
}

/** Builds the released executable, unless an earlier run has left it. */
export function buildReleased(scope: Scope, release: Release): void {
  const executable = releasedExecutable(release);
  if (existsSync(executable)) return;
  const source = checkOutInto(scope.temporaryDirectory(), release);
  run("npm", ["run", "--silent", "build"], source);
  // Another test may build it at the same time, so the name must never stand for half a file.
  const whole = `${executable}.${process.pid}`;
  copyFileSync(join(source, "kv"), whole);
  renameSync(whole, executable);
}
