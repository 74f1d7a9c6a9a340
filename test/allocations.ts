/** Counts the objects that a program allocates. The program runs on Bun, without its collector and its optimizer. */

import type * as Jsc from "bun:jsc";
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { installedBun } from "../scripts/build-inputs.js";

/** Runs the program, and parses the JSON that it prints. */
export function countedBy(program: URL): unknown {
  const env = { ...process.env, BUN_JSC_useGC: "0", BUN_JSC_useDFGJIT: "0" };
  return JSON.parse(
    execFileSync(installedBun, [fileURLToPath(program)], { env, encoding: "utf8" }),
  );
}

/** For the program: its objects so far. */
export function objectCount(): number {
  const { heapStats } = import.meta.require("bun:jsc") as typeof Jsc;
  return Object.values(heapStats().objectTypeCounts).reduce((sum, count) => sum + count, 0);
}
