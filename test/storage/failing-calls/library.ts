/** Builds `failing-calls.c`. */

import { execFileSync } from "node:child_process";
import { join } from "node:path";

/** Returns the value for `LD_PRELOAD`. */
export function buildFailingCalls(directory: string): string {
  const library = join(directory, "failing-calls.so");
  const source = join(import.meta.dirname, "failing-calls.c");
  execFileSync("cc", ["-shared", "-fPIC", "-o", library, source]);
  return library;
}
