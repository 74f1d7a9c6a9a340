/** Tells whether this process still has its POSIX lock on a file. Linux lists the locks of each descriptor. */

import { readdirSync, readFileSync } from "node:fs";
import { fileAt } from "./held-files.ts";

/** Call it while `path` is locked. Returns a function that tells whether the lock is lost, or null if the system does not tell. */
export function lossOfLock(path: string): (() => boolean) | null {
  // Deno would ask the user for the right to read `/proc`.
  if (process.platform !== "linux" || "Deno" in globalThis) return null;
  try {
    const identity = fileAt(path)?.identity;
    const descriptor = readdirSync("/proc/self/fd").find(
      (each) => hasLock(each) === true && fileAt(`/proc/self/fd/${each}`)?.identity === identity,
    );
    return descriptor === undefined ? null : () => hasLock(descriptor) === false;
  } catch {
    return null;
  }
}

/** Null if that is unknown, for example because the process has no descriptor left. */
function hasLock(descriptor: string): boolean | null {
  try {
    return readFileSync(`/proc/self/fdinfo/${descriptor}`, "latin1").includes("\nlock:");
  } catch {
    return null;
  }
}
